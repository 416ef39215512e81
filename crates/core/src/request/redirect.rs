//! Recognises the request that follows a 307 or 308 (RFC 9110 §15.4.8 and §15.4.9). It has the same
//! idempotency key but another URL, and must not be rejected as a reused key.
//!
//! Such a response does not prove that nothing was done: it is the default of Starlette's
//! `RedirectResponse` (`FastAPI`, "Custom Response"), which handlers return after their work. So it
//! is stored like any outcome, and lets only one more request run: the same one, at its `Location`.
//!
//! A redirect that changes only the scheme or the port is about the transport, as from `http` to
//! `https`:
//!
//! * With 301, 307 or 308, it is not a result. No handler sends it after its work: a 301 says that
//!   the address itself is wrong (§15.4.2), and after the other two the client would repeat the
//!   work forever.
//! * A 302 is also how a form shows its result, often at its own address, and a service behind a
//!   proxy can get the scheme wrong. So it is stored, and only a request that arrives by the new
//!   transport runs.
//! * A 303 always points to a result (§15.4.4).
//! * From `https` down to `http`, every status is a result. That is how a service behind a proxy
//!   gets its own address wrong, often after its work.

use crate::config::plain_host;
use crate::fingerprint::{Parts, Secret, decoded};
use crate::http::classify::AddressCorrection;
use crate::key::identity::framed_digest;
use crate::record::Redirect;

/// How much of a body is hashed, along with its length, to recognise a request after a redirect.
/// The limit is low because every request is hashed. Replays still need the whole fingerprint.
const BODY_BYTES_MAX: usize = 16 * 1024;

/// How much of a request's host, path and query is kept, to resolve a relative `Location` and to
/// hash the address later.
const BASE_BYTES_MAX: usize = 1024;

/// A request's method, body and address, by which the request that follows a redirect is
/// recognised.
#[derive(Clone, Debug, Default)]
pub struct Delivery {
    /// The digest of method and body.
    content: [u8; 32],
    /// The digest of method, body and address. Few requests need it, so it is computed in advance
    /// only if the address is too long to keep.
    digest: Option<[u8; 32]>,
    host: Vec<u8>,
    path: Vec<u8>,
    query: Vec<u8>,
    transport: Transport,
}

/// The scheme and the port of an address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Transport {
    is_https: bool,
    port: u16,
}

/// Where a `Location` leads a request.
struct Destination {
    digest: [u8; 32],
    /// The redirected request's digest if a trailing slash is added to its path, or removed from
    /// it.
    with_other_slash: [u8; 32],
    transport: Transport,
}

impl Transport {
    fn of(is_https: bool, authority: &[u8]) -> Self {
        let text = std::str::from_utf8(authority).unwrap_or_default();
        let port = text.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        Self { is_https, port: port.unwrap_or(if is_https { 443 } else { 80 }) }
    }

    /// A keyed digest that binds a request's `digest` to this scheme and port.
    fn signed(self, digest: &[u8; 32], secret: &Secret) -> [u8; 32] {
        let parts = [digest.as_slice(), &[u8::from(self.is_https)], &self.port.to_be_bytes()];
        secret.keyed(b"delivery", &framed_digest(parts))
    }
}

impl Delivery {
    /// Records the request's method, body and address. Ignores the rule's fingerprint settings,
    /// because a redirect can lead to another rule. `scheme` is the client's.
    #[must_use]
    pub fn of(request: &Parts<'_>, scheme: &[u8]) -> Self {
        let Parts { method, authority, path, query, body, .. } = *request;

        let mut hash = blake3::Hasher::new();
        hash.update(&(body.len() as u64).to_be_bytes());
        hash.update(truncated(body, BODY_BYTES_MAX));
        hash.update(method);
        let content = hash.finalize().into();

        let is_long = [authority, path, query].iter().any(|part| part.len() > BASE_BYTES_MAX);
        Self {
            content,
            digest: is_long.then(|| digest(&content, authority, path, query)),
            host: truncated(authority, BASE_BYTES_MAX).to_vec(),
            path: truncated(path, BASE_BYTES_MAX).to_vec(),
            query: if is_long { Vec::new() } else { query.to_vec() },
            transport: Transport::of(scheme.eq_ignore_ascii_case(b"https"), authority),
        }
    }

    fn digest(&self) -> [u8; 32] {
        self.digest.unwrap_or_else(|| digest(&self.content, &self.host, &self.path, &self.query))
    }

    /// The keyed digests by which the server recognises that this request follows a stored
    /// redirect. The first half has one digest per secret. So does the second half, whose digests
    /// also cover the scheme and port, for a 302.
    #[must_use]
    pub fn signed(&self, secrets: &[Secret]) -> Vec<[u8; 32]> {
        let digest = self.digest();
        let plain = secrets.iter().map(|secret| secret.keyed(b"delivery", &digest));
        let with_transport = secrets.iter().map(|secret| self.transport.signed(&digest, secret));
        plain.chain(with_transport).collect()
    }

    /// The digests to store for a redirect: of this request, and of the request that may follow it.
    /// `None` if the response lets no further request run.
    #[must_use]
    pub fn redirect(&self, status: u16, location: &[u8], secret: &Secret) -> Option<Redirect> {
        if !matches!(status, 302 | 307 | 308) {
            return None;
        }

        let destination = self.destination(location)?;
        // A 307 or 308 lets the request follow by any transport, and a 302 only by the new one.
        let to = if status != 302 {
            secret.keyed(b"delivery", &destination.digest)
        } else if self.asks_for_other_transport(&destination) {
            destination.transport.signed(&destination.digest, secret)
        } else {
            return None;
        };
        Some(Redirect { from: secret.keyed(b"delivery", &self.digest()), to })
    }

    /// What a redirect corrects in the request's URL: the scheme or port, or a trailing slash.
    /// `None` for any other response. A 302 is never a correction, because `POST /orders` can end
    /// with a 302 to the list `/orders/`.
    #[must_use]
    pub fn correction(&self, status: u16, location: &[u8]) -> Option<AddressCorrection> {
        if !matches!(status, 301 | 307 | 308) {
            return None;
        }

        let destination = self.destination(location)?;
        if self.asks_for_other_transport(&destination) {
            return Some(AddressCorrection::Transport);
        }
        (destination.with_other_slash == self.digest()).then_some(AddressCorrection::TrailingSlash)
    }

    /// Whether `destination` differs from this request's address only in scheme or port, and does
    /// not lead from `https` down to `http`.
    fn asks_for_other_transport(&self, destination: &Destination) -> bool {
        let is_downgrade = self.transport.is_https && !destination.transport.is_https;
        destination.digest == self.digest()
            && destination.transport != self.transport
            && !is_downgrade
    }

    /// Resolves `location` against this request's address. `None` if it is empty, or only a
    /// fragment.
    fn destination(&self, location: &[u8]) -> Option<Destination> {
        let (reference, _fragment) = split(location.trim_ascii(), b'#');
        if reference.is_empty() {
            return None;
        }

        let (reference, query) = split(reference, b'?');
        let (scheme, rest) = split(reference, b':');
        let (is_https, reference) = match scheme.to_ascii_lowercase().as_slice() {
            b"http" => (false, rest),
            b"https" => (true, rest),
            _ => (self.transport.is_https, reference),
        };

        let (host, path) = self.resolve(reference);
        let path = without_dot_segments(&path);
        let other_path = match path.strip_suffix(b"/") {
            Some(without_slash) => without_slash.to_vec(),
            None => [path.as_slice(), b"/"].concat(),
        };

        Some(Destination {
            digest: digest(&self.content, host, &path, query),
            with_other_slash: digest(&self.content, host, &other_path, query),
            transport: Transport::of(is_https, host),
        })
    }

    /// The host and path of a reference without a scheme (RFC 3986 §5.2).
    fn resolve<'a>(&'a self, reference: &'a [u8]) -> (&'a [u8], Vec<u8>) {
        match reference {
            [b'/', b'/', rest @ ..] => {
                let (host, path) = split(rest, b'/');
                (host, [b"/", path].concat())
            }
            [] => (&self.host, self.path.clone()),
            path @ [b'/', ..] => (&self.host, path.to_vec()),
            // `..` drops the last segment of our own path: `b` at `/x/a` leads to `/x/b`.
            path => (&self.host, [self.path.as_slice(), b"/../", path].concat()),
        }
    }
}

/// Hashes a request's `content` and decoded address. Clients differ in which characters of a
/// `Location` they encode.
fn digest(content: &[u8; 32], authority: &[u8], path: &[u8], query: &[u8]) -> [u8; 32] {
    framed_digest([content.as_slice(), &plain_host(authority), &decoded(path), &decoded(query)])
}

fn truncated(bytes: &[u8], length_max: usize) -> &[u8] {
    bytes.get(..length_max).unwrap_or(bytes)
}

/// The text before and after the first `separator`. Without a separator, the second half is empty.
fn split(text: &[u8], separator: u8) -> (&[u8], &[u8]) {
    let mut halves = text.splitn(2, |byte| *byte == separator);
    (halves.next().unwrap_or_default(), halves.next().unwrap_or_default())
}

fn without_dot_segments(path: &[u8]) -> Vec<u8> {
    let mut segments: Vec<&[u8]> = Vec::new();
    for segment in path.split(|byte| *byte == b'/') {
        match segment {
            // The first segment is the empty one before the leading slash, and stays.
            b".." if segments.len() > 1 => {
                segments.pop();
            }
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
    use std::slice::from_ref;

    use super::*;

    fn delivery(host: &str, target: &str, body: &[u8]) -> Delivery {
        delivery_by("http", host, target, body)
    }

    fn delivery_by(scheme: &str, host: &str, target: &str, body: &[u8]) -> Delivery {
        let (path, query) = split(target.as_bytes(), b'?');
        Delivery::of(
            &Parts {
                method: b"POST",
                authority: host.as_bytes(),
                path,
                query,
                content_type: b"",
                content_encoding: b"",
                headers: &[],
                body,
            },
            scheme.as_bytes(),
        )
    }

    #[test]
    fn a_301_307_or_308_that_changes_only_the_scheme_or_port_is_recognised_as_a_url_correction() {
        let first = delivery("127.0.0.1", "/pay?a=1", b"1");
        for (location, changes) in [
            ("https://127.0.0.1/pay?a=1", true),
            ("HTTPS://127.0.0.1:80/p%61y?a=1#top", true),
            ("//127.0.0.1:8080/pay?a=1", true),
            ("http://127.0.0.1:80/pay?a=1", false),
            ("/pay?a=1", false),
            ("https://127.0.0.1/pay", false),
            ("https://127.0.0.2/pay?a=1", false),
        ] {
            for status in [201, 301, 302, 303, 307, 308] {
                let wanted = changes && [301, 307, 308].contains(&status);
                let actual = first.correction(status, location.as_bytes())
                    == Some(AddressCorrection::Transport);
                assert_eq!(actual, wanted, "{status} {location}");
            }
        }
    }

    #[test]
    fn a_trailing_slash_redirect_is_recognised_only_if_host_and_query_stay_the_same() {
        for (target, location, changes) in [
            ("/pay?a=1", "/pay/?a=1", true),
            ("/pay/", "https://127.0.0.1:8443/pay", true),
            ("/pay?a=1", "/pay/", false),
            ("/pay", "/pay", false),
            ("/pay", "/pay/7", false),
            ("/pay", "//127.0.0.2/pay/", false),
        ] {
            for status in [301, 302, 303, 307, 308] {
                let actual = delivery("127.0.0.1", target, b"1")
                    .correction(status, location.as_bytes())
                    == Some(AddressCorrection::TrailingSlash);
                assert_eq!(actual, changes && !matches!(status, 302 | 303), "{status} {location}");
            }
        }
    }

    #[test]
    fn a_request_counts_as_following_a_302_only_if_it_uses_the_new_scheme_or_port() {
        let secret = Secret::new("1".to_owned(), b"secret");
        let first = delivery("127.0.0.1", "/pay", b"1");
        let to = first.redirect(302, b"https://127.0.0.1/pay", &secret).unwrap().to;
        let next = delivery_by("https", "127.0.0.1:443", "/pay", b"1");
        assert_eq!(to, next.signed(from_ref(&secret))[1]);
        assert!(!first.signed(from_ref(&secret)).contains(&to));
        for location in ["/pay", "https://127.0.0.1/receipt"] {
            assert_eq!(first.redirect(302, location.as_bytes(), &secret), None);
        }
    }

    #[test]
    fn a_redirects_location_is_resolved_as_http_clients_do() {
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
            assert_eq!(to, delivery(host, target, b"1").signed(from_ref(&secret))[0], "{location}");
            assert_ne!(to, delivery(host, target, b"2").signed(from_ref(&secret))[0], "{location}");
            assert_ne!(to, first.signed(from_ref(&secret))[0], "{location}");
            assert_eq!(first.redirect(303, location.as_bytes(), &secret), None);
        }
    }

    #[test]
    fn a_redirect_from_https_to_http_is_a_final_outcome_and_not_an_address_correction() {
        let secret = Secret::new("1".to_owned(), b"secret");
        let first = delivery_by("https", "127.0.0.1", "/pay", b"1");
        for location in ["http://127.0.0.1/pay", "HTTP://127.0.0.1:8080/pay"] {
            for status in [301, 302, 303, 307, 308] {
                assert_eq!(first.correction(status, location.as_bytes()), None, "{status}");
                let redirect = first.redirect(status, location.as_bytes(), &secret);
                assert!(redirect.is_none_or(|it| it.from == it.to), "{status} {location}");
            }
        }
        assert_eq!(
            first.correction(308, b"//127.0.0.1:8443/pay"),
            Some(AddressCorrection::Transport)
        );
    }

    #[test]
    fn a_redirect_is_matched_by_its_whole_url_even_if_the_url_is_long() {
        let secret = Secret::new("1".to_owned(), &[1; 32]);
        let target = |end| format!("/pay?note={}{end}", "x".repeat(BASE_BYTES_MAX));
        let signed = |end| delivery("shop", &target(end), b"1").signed(from_ref(&secret));
        let redirect = delivery("shop", "/", b"1").redirect(307, target(1).as_bytes(), &secret);
        assert_eq!(redirect.unwrap().to, signed(1)[0]);
        assert_ne!(signed(1), signed(2));
    }
}
