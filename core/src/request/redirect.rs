//! Recognises the request that follows a 307 or 308 (RFC 9110 §15.4.8 and §15.4.9).
//!
//! Such a response does not prove that nothing was done: it is the default of Starlette's
//! `RedirectResponse` (`FastAPI`, "Custom Response"), which handlers return after their work. So it is
//! stored like any outcome, and lets only one more request run: the same one, at its `Location`.

use crate::config::plain_host;
use crate::fingerprint::{Parts, Secret, decoded};
use crate::key::identity::framed_digest;
use crate::record::Redirect;

/// Every request pays for this hash, so the rest of a body counts only by its length. Replays still
/// need the whole fingerprint.
const BODY_BYTES_MAX: usize = 16 * 1024;

/// How much of its host and path an execution keeps, to resolve a relative `Location`.
const BASE_BYTES_MAX: usize = 1024;

/// What a request sends, and where to.
#[derive(Clone, Debug, Default)]
pub struct Delivery {
    content: [u8; 32],
    digest: [u8; 32],
    host: Vec<u8>,
    path: Vec<u8>,
}

impl Delivery {
    /// It needs no recipe, because a redirect can lead to another rule.
    #[must_use]
    pub fn of(request: &Parts<'_>) -> Self {
        let Parts { method, authority, path, query, body, .. } = *request;
        let mut hash = blake3::Hasher::new();
        hash.update(&(body.len() as u64).to_be_bytes());
        hash.update(body.get(..BODY_BYTES_MAX).unwrap_or(body)).update(method);
        let content = hash.finalize().into();
        let kept = |it: &[u8]| it.get(..BASE_BYTES_MAX).unwrap_or(it).to_vec();
        let digest = digest(&content, authority, path, query);
        Self { content, digest, host: kept(authority), path: kept(path) }
    }

    /// Its keyed digest, for a claim.
    #[must_use]
    pub fn signed(&self, secret: &Secret) -> [u8; 32] {
        secret.keyed(b"delivery", &self.digest)
    }

    /// The redirect in a response, if clients follow it with the same request.
    #[must_use]
    pub fn redirect(&self, status: u16, location: &[u8], secret: &Secret) -> Option<Redirect> {
        let (reference, _fragment) = split(location.trim_ascii(), b'#');
        if !matches!(status, 307 | 308) || reference.is_empty() {
            return None;
        }
        let (reference, query) = split(reference, b'?');
        let (host, path) = self.resolve(reference);
        let to = digest(&self.content, host, &without_dots(&path), query);
        Some(Redirect { from: self.signed(secret), to: secret.keyed(b"delivery", &to) })
    }

    /// The host and path of a reference (RFC 3986 §5.2).
    fn resolve<'a>(&'a self, reference: &'a [u8]) -> (&'a [u8], Vec<u8>) {
        let (scheme, rest) = split(reference, b':');
        let is_http = scheme.eq_ignore_ascii_case(b"http") || scheme.eq_ignore_ascii_case(b"https");
        match if is_http { rest } else { reference } {
            [b'/', b'/', rest @ ..] => {
                let (host, path) = split(rest, b'/');
                (host, [b"/", path].concat())
            }
            [] => (&self.host, self.path.clone()),
            path @ [b'/', ..] => (&self.host, path.to_vec()),
            path => (&self.host, [self.path.as_slice(), b"/../", path].concat()),
        }
    }
}

/// Clients differ in which characters of a `Location` they encode.
fn digest(content: &[u8; 32], authority: &[u8], path: &[u8], query: &[u8]) -> [u8; 32] {
    framed_digest([content.as_slice(), &plain_host(authority), &decoded(path), &decoded(query)])
}

fn split(text: &[u8], at: u8) -> (&[u8], &[u8]) {
    let mut halves = text.splitn(2, |byte| *byte == at);
    (halves.next().unwrap_or_default(), halves.next().unwrap_or_default())
}

fn without_dots(path: &[u8]) -> Vec<u8> {
    let mut segments: Vec<&[u8]> = Vec::new();
    for segment in path.split(|byte| *byte == b'/') {
        match segment {
            b".." if segments.len() > 1 => drop(segments.pop()),
            b"." | b".." => {}
            _ => segments.push(segment),
        }
    }
    if path.ends_with(b"/.") || path.ends_with(b"/..") {
        segments.push(b"");
    }
    segments.join(&b'/')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delivery(host: &str, target: &str, body: &[u8]) -> Delivery {
        let (path, query) = split(target.as_bytes(), b'?');
        Delivery::of(&Parts {
            method: b"POST",
            authority: host.as_bytes(),
            path,
            query,
            content_type: b"",
            content_encoding: b"",
            headers: &[],
            body,
        })
    }

    #[test]
    fn a_location_is_resolved_as_clients_do() {
        let secret = Secret::new("1".to_owned(), b"secret");
        let (here, there) = ("127.0.0.1:81", "127.0.0.2");
        let first = delivery(here, "/a/b/pay?q", b"1");
        for (location, host, target) in [
            ("/pay/", here, "/pay/"),
            ("pay/#top", here, "/a/b/pay/"),
            ("?a=b:c", here, "/a/b/pay?a=b:c"),
            ("..", here, "/a/"),
            ("../../../x/./y", here, "/x/y"),
            ("/a b/%7e", here, "/a%20b/~"),
            ("//127.0.0.2?q", there, "/?q"),
            ("HTTPS://127.0.0.2:443/pay", there, "/pay"),
        ] {
            let to = first.redirect(308, location.as_bytes(), &secret).unwrap().to;
            assert_eq!(to, delivery(host, target, b"1").signed(&secret), "{location}");
            assert_ne!(to, delivery(host, target, b"2").signed(&secret), "{location}");
            assert_ne!(to, first.signed(&secret), "{location}");
            assert_eq!(first.redirect(303, location.as_bytes(), &secret), None);
        }
    }
}
