//! Reads and writes the admin API's cookies. They are `HttpOnly`, so scripts cannot read them.

use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::header::COOKIE;

use super::visitor::{Visitor, without_port};

/// A cookie.
pub(crate) struct Cookie {
    /// The name without the port.
    name: &'static str,
    same_site: &'static str,
}

/// The session. Other sites cannot send it.
pub(crate) const SESSION: Cookie = Cookie { name: "latchkey_session", same_site: "Strict" };

/// A sign-in with SSO that has begun. The provider's site sends the browser back with it.
pub(crate) const SSO: Cookie = Cookie { name: "latchkey_sso", same_site: "Lax" };

impl Cookie {
    /// The cookie's value in `headers`.
    pub(crate) fn read(&self, visitor: &Visitor, headers: &HeaderMap) -> Option<String> {
        let wanted = self.full_name(visitor);
        let lines = headers.get_all(COOKIE).into_iter().filter_map(|line| line.to_str().ok());
        let mut pairs =
            lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
        pairs.find(|(name, _)| *name == wanted).map(|(_, value)| value.to_owned())
    }

    /// The value of `Set-Cookie`.
    pub(crate) fn set(&self, visitor: &Visitor, value: &str, life: Duration) -> String {
        let name = self.full_name(visitor);
        let same_site = self.same_site;
        let base = &visitor.base_path;
        let path = if base.is_empty() { "/" } else { base };
        let secure = if visitor.is_secure { "; Secure" } else { "" };
        let life_s = life.as_secs();
        format!(
            "{name}={value}; Path={path}; Max-Age={life_s}; HttpOnly; SameSite={same_site}{secure}"
        )
    }

    /// Browsers send cookies to all ports of a host. With the port in its name, the cookie of one
    /// server does not replace that of another.
    fn full_name(&self, Visitor { host, is_secure, base_path, .. }: &Visitor) -> String {
        // Browsers accept both prefixes only over TLS, and `__Host-` only with the path `/`.
        let prefix = match (is_secure, base_path.is_empty()) {
            (false, _) => "",
            (true, true) => "__Host-",
            (true, false) => "__Secure-",
        };
        let port = host.strip_prefix(without_port(host)).unwrap_or_default().replace(':', "_");
        format!("{prefix}{}{port}", self.name)
    }
}
