//! Chooses the clients' API keys for the Envoy configuration that `envoy-config` or `up` generates.
//! The example's keys are public, so only a gateway on loopback may use them.

use std::net::SocketAddr;
use std::path::Path;

use crate::environment;

const VARIABLE: &str = "LATCHKEY_API_KEYS";

/// The client of a key without a name.
const CLIENT: &str = "acme";

const KEY_BYTES_MIN: usize = 16;

/// Each client with its key, for a gateway at `listen`. Empty if the example's will do. If
/// other machines can connect and you have set no keys, the secrets' file in `folder` gets a random
/// key.
pub(crate) fn find(
    listen: SocketAddr,
    folder: Option<&Path>,
) -> Result<Vec<(String, String)>, String> {
    let keys = given()?;
    if !keys.is_empty() || listen.ip().is_loopback() {
        return Ok(keys);
    }

    let Some(file) = folder.map(|folder| folder.join(environment::FILE)) else {
        return Err(format!(
            "other machines can reach {listen}, and the example's API keys are public. Set \
             {VARIABLE} to CLIENT:KEY,CLIENT:KEY"
        ));
    };
    let kept = environment::keep(&file, &[VARIABLE.to_owned()]);
    let kept =
        kept.map_err(|error| format!("cannot write {}: {error}. Set {VARIABLE}", file.display()))?;

    crate::output::print_aside(&format!(
        "latchkey: other machines can reach {listen}, so clients need a key from {VARIABLE} in \
         {}\n",
        file.display()
    ));
    parse(&kept.concat())
}

/// The keys that you have set, if any.
pub(crate) fn given() -> Result<Vec<(String, String)>, String> {
    match std::env::var(VARIABLE) {
        Ok(text) if !text.trim().is_empty() => parse(&text),
        Ok(_) | Err(_) => Ok(Vec::new()),
    }
}

fn parse(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut keys = Vec::<(String, String)>::new();
    for (number, entry) in (1..).zip(text.split(',').map(str::trim)) {
        if entry.is_empty() {
            continue;
        }

        let (client, key) = entry.rsplit_once(':').unwrap_or((CLIENT, entry));
        if let Some(why) = why_invalid(client, key, &keys) {
            return Err(format!(
                "entry {number} of {VARIABLE} is invalid: {why}. Write CLIENT:KEY,CLIENT:KEY, and \
                 create each key with `openssl rand -hex 16`"
            ));
        }
        keys.push((client.to_owned(), key.to_owned()));
    }

    if keys.is_empty() { Err(format!("{VARIABLE} has no key. Write CLIENT:KEY")) } else { Ok(keys) }
}

fn why_invalid(client: &str, key: &str, earlier: &[(String, String)]) -> Option<&'static str> {
    if client.is_empty() || client.contains(char::is_whitespace) {
        return Some("the client's name is empty, or has a space");
    }
    if key.len() < KEY_BYTES_MIN || !key.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Some("a key needs 16 or more ASCII characters, and no space");
    }
    if earlier.iter().any(|(_, known)| known == key) {
        return Some("an earlier entry has this key");
    }
    None
}
