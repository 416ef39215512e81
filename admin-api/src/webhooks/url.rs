//! Validates the URLs of outgoing webhooks, and keeps the secrets in them out of logs and errors.

use axum::http::Uri;
use data_encoding::BASE64;
use percent_encoding::percent_decode_str;

/// An `http` or `https` URL that can contain a secret. `Debug` shows only its host.
#[derive(Clone, PartialEq, Eq)]
pub struct WebhookUrl(String);

impl WebhookUrl {
    /// Checks that the server can call `text`.
    ///
    /// # Errors
    /// Why it cannot. The error does not quote `text`.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if !text.starts_with("http://") && !text.starts_with("https://") {
            return Err("the URL does not begin with http:// or https://");
        }
        let uri: Uri = text.parse().map_err(|_| "the URL is invalid")?;
        let host = uri.host().filter(|host| !host.is_empty()).ok_or("the URL has no host")?;
        // `Uri` ignores an invalid port, and the call would go to port 80 or 443.
        let has_port = uri.authority().is_some_and(|authority| !authority.as_str().ends_with(host));
        if has_port && uri.port_u16().is_none_or(|port| port == 0) {
            return Err("the URL has an invalid port");
        }
        Ok(Self(text.to_owned()))
    }

    /// The whole URL, for a call.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for WebhookUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&host_of(&self.0))
    }
}

/// The header `Authorization` for the user and password in `url`, which are percent-encoded (RFC
/// 3986, 3.2.1).
pub(super) fn basic_credentials(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    let (credentials, _) = uri.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let decoded: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
    Some(format!("Basic {}", BASE64.encode(&decoded)))
}

/// The host and port of `url`. Logs, errors and the admin API show nothing else of it.
#[must_use]
pub fn host_of(url: &str) -> String {
    let uri = url.parse::<Uri>().unwrap_or_default();
    match (uri.host(), uri.port_u16()) {
        (Some(host), Some(port)) => format!("{host}:{port}"),
        (Some(host), None) => host.to_owned(),
        (None, _) => "an invalid URL".to_owned(),
    }
}
