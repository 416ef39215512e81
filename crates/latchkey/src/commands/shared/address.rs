//! The server's address, and the token for it.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use ureq::http::Uri;

use super::failure::Failure;

/// The variable with the token.
const TOKEN_VARIABLE: &str = "LATCHKEY_ADMIN_TOKEN";

/// The longest file with a token, in bytes.
const TOKEN_FILE_BYTES_MAX: u64 = 4 << 10;

/// What the API's paths follow: scheme, authority and base path, without a `/` at the end.
pub(crate) fn base(server: &str) -> Result<String, Failure> {
    let wrong = |why: &str| {
        let example =
            "Example: http://127.0.0.1:7072, followed by the base path if the server has one";
        Failure::Usage(format!("--server or LATCHKEY_SERVER: {why}. {example}."))
    };

    let uri: Uri = server.trim().parse().map_err(|_| wrong("not a URL"))?;
    let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme));
    let scheme = scheme.ok_or_else(|| wrong("must start with http:// or https://"))?;
    let authority = uri.authority().map(|authority| authority.as_str()).unwrap_or_default();
    if authority.contains('@') {
        return Err(wrong("must not contain a user name or a password"));
    }
    if authority.is_empty() || uri.query().is_some() {
        return Err(wrong("must be a host and a path only"));
    }
    Ok(format!("{scheme}://{authority}{}", uri.path().trim_end_matches('/')))
}

/// The token. It is never an option itself, since others can read those.
pub(crate) fn token(file: Option<&Path>) -> Result<String, Failure> {
    let (origin, text) = match file {
        Some(path) => (format!("--token-file {}", path.display()), read(path)?),
        None => match std::env::var(TOKEN_VARIABLE) {
            Ok(text) if !text.trim().is_empty() => (TOKEN_VARIABLE.to_owned(), text),
            Ok(_) | Err(_) => {
                return Err(Failure::Usage(format!(
                    "No token. Create one on the server with `latchkey token create`, and set \
                     {TOKEN_VARIABLE} or --token-file."
                )));
            }
        },
    };

    let token = text.trim();
    // Do not show the content: it may be another secret.
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Failure::Usage(format!(
            "{origin}: not a valid token. Expected `lk_…`, as printed by `latchkey token create`."
        )));
    }
    Ok(token.to_owned())
}

fn read(path: &Path) -> Result<String, Failure> {
    let mut text = String::new();
    let read =
        File::open(path).and_then(|file| file.take(TOKEN_FILE_BYTES_MAX).read_to_string(&mut text));
    read.map_err(|why| Failure::Usage(format!("--token-file {}: {why}.", path.display())))?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_a_host_with_or_without_a_base_path() {
        for (server, wanted) in [
            ("http://127.0.0.1:7072", "http://127.0.0.1:7072"),
            ("http://localhost:7072/", "http://localhost:7072"),
            ("http://[::1]:7072/a/b/", "http://[::1]:7072/a/b"),
            ("https://latchkey.example/", "https://latchkey.example"),
        ] {
            assert_eq!(base(server).unwrap(), wanted);
        }
    }

    #[test]
    fn errors_for_invalid_addresses_say_what_to_write() {
        for (server, why) in [
            ("127.0.0.1:7072", "--server"),
            ("ftp://host", "must start with http:// or https://"),
            ("http://anna:secret@host", "a password"),
            ("http://host/?a=b", "a path only"),
            ("", "not a URL"),
        ] {
            let error = base(server).unwrap_err().to_string();
            assert!(error.contains(why) && !error.contains("secret"), "{server}: {error}");
        }
    }

    #[test]
    fn a_token_file_holds_a_token_alone() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let of = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            token(Some(file.path()))
        };
        assert_eq!(of(" lk_1\n").unwrap(), "lk_1");
        for wrong in ["", "two words", "lk_ü"] {
            assert!(!of(wrong).unwrap_err().to_string().contains("two"), "{wrong}");
        }
    }
}
