//! The secrets that sign calls, and the signatures of Standard Webhooks:
//! <https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md>.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use data_encoding::{BASE64, BASE64_NOPAD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::Mutex;
use sha2::Sha256;

/// The specification asks for 24 to 64 bytes. A longer secret does no harm.
const SECRET_BYTES_MIN: usize = 24;

const HOW_TO_CREATE: &str = "Create one with `echo \"whsec_$(openssl rand -base64 32)\"`.";

type Key = Hmac<Sha256>;

/// Secrets of the form `whsec_BASE64`. Each of them signs every call, so a service can change its
/// secret at any time while the server has both.
#[derive(Clone, Default)]
pub struct WebhookSecrets {
    file: Option<PathBuf>,
    last: Arc<Mutex<LastRead>>,
}

#[derive(Default)]
struct LastRead {
    keys: Vec<Key>,
    has_warned: bool,
}

impl WebhookSecrets {
    /// Reads secrets that are separated by white space.
    ///
    /// # Errors
    /// If there is no secret, or an invalid one. The error does not quote `text`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let last = LastRead { keys: parse_keys(text)?, has_warned: false };
        Ok(Self { file: None, last: Arc::new(Mutex::new(last)) })
    }

    /// Reads the secrets from a file, now and before each call. While the file is missing or
    /// invalid, as in the middle of a replacement, its last secrets stay in use.
    ///
    /// # Errors
    /// If the file is unreadable or invalid now.
    pub fn open(file: &Path) -> Result<Self, String> {
        Ok(Self { file: Some(file.to_owned()), ..Self::parse(&read_file(file)?)? })
    }

    /// Whether calls are unsigned.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.last.lock().keys.is_empty()
    }

    /// The value of `webhook-signature`, or `None` without a secret. It blocks while it reads the
    /// file.
    pub(crate) fn sign(&self, id: &str, timestamp_s: u64, body: &[u8]) -> Option<String> {
        self.follow_file();
        let keys = self.last.lock().keys.clone();
        let mut signatures = Vec::new();
        for mut key in keys {
            key.update(format!("{id}.{timestamp_s}.").as_bytes());
            key.update(body);
            signatures.push(format!("v1,{}", BASE64.encode(&key.finalize().into_bytes())));
        }
        (!signatures.is_empty()).then(|| signatures.join(" "))
    }

    fn follow_file(&self) {
        let Some(file) = &self.file else { return };
        let keys = read_file(file).and_then(|text| parse_keys(&text));
        let mut last = self.last.lock();
        let file = file.display();
        match keys {
            Ok(keys) => {
                if last.has_warned {
                    tracing::info!(%file, "webhook_secret_file can be read again");
                }
                *last = LastRead { keys, has_warned: false };
            }
            Err(why) => {
                if !last.has_warned {
                    tracing::warn!(%file, %why, "cannot use webhook_secret_file, so its last \
                        secrets stay in use. Correct the file");
                }
                last.has_warned = true;
            }
        }
    }
}

impl std::fmt::Debug for WebhookSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.is_empty() { "no secrets" } else { "secrets" })
    }
}

fn read_file(file: &Path) -> Result<String, String> {
    std::fs::read_to_string(file)
        .map_err(|error| format!("cannot read {}: {error}. Check the path.", file.display()))
}

fn parse_keys(text: &str) -> Result<Vec<Key>, String> {
    if text.trim().is_empty() {
        return Err(format!("it contains no secret. {HOW_TO_CREATE}"));
    }
    text.split_whitespace().map(parse_key).collect()
}

fn parse_key(secret: &str) -> Result<Key, String> {
    let encoded = secret.strip_prefix("whsec_").map(|rest| rest.trim_end_matches('='));
    let bytes = encoded.and_then(|encoded| BASE64_NOPAD.decode(encoded.as_bytes()).ok());
    let bytes = bytes.filter(|bytes| bytes.len() >= SECRET_BYTES_MIN);
    bytes.and_then(|bytes| Key::new_from_slice(&bytes).ok()).ok_or_else(|| {
        format!(
            "invalid secret. A secret is `whsec_` and at least {SECRET_BYTES_MIN} bytes in base64. \
             {HOW_TO_CREATE}"
        )
    })
}
