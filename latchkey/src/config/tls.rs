//! TLS of the listeners.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use latchkey_state::stores::tls::{authorities, certificates, private_key, provider};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use webpki::{EndEntityCert, KeyUsage};

use super::table::{self, Row};
use super::{ConfigError, Settings, value};

/// The files with the server's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate, and those between it and its authority.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The authority of the callers' certificates. Without it, callers need none.
    pub caller_authority: Option<PathBuf>,
}

// === impl TlsFiles ===

impl TlsFiles {
    pub(super) fn resolve(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let path = |row| {
            let setting = settings.get(row);
            setting.is_set().then(|| setting.parse(value::path)).transpose()
        };
        let authority = path(table::GATEWAY_CA_FILE)?;
        match (path(table::TLS_CERT_FILE)?, path(table::TLS_KEY_FILE)?) {
            (Some(certificate), Some(key)) => {
                let files = Self { certificate, key, caller_authority: authority };
                files.read()?;
                Ok(Some(files))
            }
            (None, None) if authority.is_none() => Ok(None),
            (None, _) => Err(missing(table::TLS_CERT_FILE)),
            (Some(_), None) => Err(missing(table::TLS_KEY_FILE)),
        }
    }

    /// The same certificate for callers that need none.
    #[must_use]
    pub fn without_caller_authority(&self) -> Self {
        Self { caller_authority: None, ..self.clone() }
    }

    /// All files.
    #[must_use]
    pub fn paths(&self) -> Vec<PathBuf> {
        [&self.certificate, &self.key].into_iter().chain(&self.caller_authority).cloned().collect()
    }

    /// For each setting, the Unix time at which the first certificate in its file expires.
    #[must_use]
    pub fn expiries(&self) -> Vec<(&'static str, u64)> {
        let first = |setting: Row, path: &PathBuf| {
            let certificates = read(setting, path, certificates).ok()?;
            Some((setting.name, certificates.iter().filter_map(expiry).min()?))
        };
        let authority =
            self.caller_authority.as_ref().and_then(|it| first(table::GATEWAY_CA_FILE, it));
        first(table::TLS_CERT_FILE, &self.certificate).into_iter().chain(authority).collect()
    }

    /// Checks the callers' certificates, if they need one. The authority's file can have revocation lists.
    ///
    /// # Errors
    /// If that file is unreadable or invalid.
    pub fn verifier(&self) -> Result<Option<Arc<dyn ClientCertVerifier>>, ConfigError> {
        let parse = |pem: &[u8]| {
            let lists: Result<Vec<_>, _> =
                CertificateRevocationListDer::pem_slice_iter(pem).collect();
            let verifier = WebPkiClientVerifier::builder_with_provider(
                Arc::new(authorities(pem)?),
                provider(),
            );
            // Not every authority in the file needs a list.
            let verifier = verifier
                .with_crls(lists.map_err(|error| error.to_string())?)
                .allow_unknown_revocation_status();
            verifier.build().map_err(|error| error.to_string())
        };
        self.caller_authority
            .as_ref()
            .map(|path| read(table::GATEWAY_CA_FILE, path, parse))
            .transpose()
    }

    /// Reads the files.
    ///
    /// # Errors
    /// If one is unreadable or invalid, or the key belongs to another certificate.
    pub fn read(&self) -> Result<ServerConfig, ConfigError> {
        let chain = read(table::TLS_CERT_FILE, &self.certificate, certificates)?;
        let key = read(table::TLS_KEY_FILE, &self.key, private_key)?;
        let config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| ConfigError(format!("cannot use TLS: {error}")))?;
        let config = match self.verifier()? {
            None => config.with_no_client_auth(),
            Some(verifier) => config.with_client_cert_verifier(verifier),
        };
        let mut config = config.with_single_cert(chain, key).map_err(|error| {
            let (certificate, key) = (self.certificate.display(), self.key.display());
            ConfigError(format!(
                "tls_key_file: cannot use {key} with {certificate}: {error}. Check both \
                 files."
            ))
        })?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(config)
    }
}

/// webpki tells the date only in the error of its first check, which saves us a second parser:
/// `check_issuer_independent_properties` in its `verify_cert.rs`.
fn expiry(certificate: &CertificateDer<'_>) -> Option<u64> {
    let (usage, never) = (KeyUsage::server_auth(), UnixTime::since_unix_epoch(Duration::MAX));
    let certificate = EndEntityCert::try_from(certificate).ok()?;
    match certificate.verify_for_usage(&[], &[], &[], never, usage, None, None) {
        Err(webpki::Error::CertExpired { not_after, .. }) => Some(not_after.as_secs()),
        _ => None,
    }
}

fn missing(Row { name, .. }: Row) -> ConfigError {
    ConfigError(format!("{name}: not set. TLS needs both tls_cert_file and tls_key_file."))
}

fn read<T>(
    Row { name, .. }: Row,
    path: &Path,
    parse: impl Fn(&[u8]) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    bytes.and_then(|bytes| parse(&bytes)).map_err(|error| {
        ConfigError(format!("{name}: cannot use {}: {error}. Check the file.", path.display()))
    })
}
