//! Tells in which parts a request differs from the first one with its key.
//!
//! A fingerprint only says that two requests differ. So a record also keeps a short keyed digest of
//! each part. These digests decide nothing, and only explain a 422.

use std::hash::Hasher as _;

use siphasher::sip::SipHasher24;

use super::{Framed, HostMode, Secret, is_credential_name, is_of_login, names_caller};

/// The most headers whose names a record keeps, and the longest such name.
pub(crate) const HEADERS_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 64;

/// Stands for all headers of a request that is over these limits.
const ALL_HEADERS: &str = "";

/// The digest of a body that the gateway no longer had.
const NO_BODY: u32 = 0;

/// The number of digests that each request has.
pub(crate) const DIGESTS: usize = 10;

/// The names of the last of those digests.
const NAMES: [&str; 7] =
    ["method", "host", "path", "query", "content type", "content encoding", "body"];

/// A short digest of each part of a request. Empty if the gateway has sent none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartDigests {
    /// The digests of the settings, the credentials, the headers that the rule lists, and then of
    /// [`NAMES`].
    pub(crate) digests: Vec<u32>,
    /// The compared headers that are no credentials.
    pub(crate) headers: Vec<(String, u32)>,
}

/// The fields of a [`Framed`], each of which follows its length.
struct Fields<'a>(&'a [u8]);

impl<'a> Iterator for Fields<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = self.0.split_first_chunk()?;
        let (field, rest) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        self.0 = rest;
        Some(field)
    }
}

#[derive(Clone, Copy)]
struct Digest(SipHasher24);

impl Digest {
    fn add(&mut self, field: &[u8]) {
        self.0.write(&(field.len() as u32).to_be_bytes());
        self.0.write(field);
    }

    fn of(mut self, field: &[u8]) -> u32 {
        self.add(field);
        self.value()
    }

    fn value(self) -> u32 {
        (self.0.finish() as u32).max(1)
    }
}

impl Framed {
    /// The digests of this request's parts, if its settings have the checksum `recipe`. They depend
    /// on the `identity` of the record, so that the store does not show which requests are alike.
    #[must_use]
    pub fn part_digests(
        &self,
        host: &[u8],
        recipe: u32,
        identity: &[u8],
        secret: &Secret,
    ) -> PartDigests {
        let mut salted = Digest(secret.short_hasher());
        salted.add(identity);
        let mut start = salted;
        start.add(&recipe.to_be_bytes());

        let (head, body) = self.bytes.split_at_checked(self.body_at).unwrap_or_default();
        let mut fields = Fields(head.get(1..).unwrap_or_default());
        let ignores_body = self.ignores_body();
        let mut next = || if ignores_body { &[][..] } else { fields.next().unwrap_or_default() };
        let [method, path, query, content_type, content_encoding] = [(); 5].map(|()| next());
        let host = if self.host == HostMode::Compare { host } else { &[] };

        let mut credentials = start;
        for pair in query.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()) {
            let name = pair.split(|byte| *byte == b'=').next().unwrap_or_default();
            if str::from_utf8(name).is_ok_and(is_credential_name) {
                credentials.add(pair);
            }
        }

        // The number of headers comes first. An empty name ends those that the rule lists.
        let mut fields = fields.skip(1);
        let (mut listed, mut is_listed) = (start, true);
        let mut headers: Vec<(&str, Digest)> = Vec::new();
        let (mut all_headers, mut is_over_limits) = (start, false);
        while let (Some(name), Some(value)) = (fields.next(), fields.next()) {
            let name = str::from_utf8(name).unwrap_or_default();
            if name.is_empty() {
                is_listed = false;
                continue;
            }
            let add_to =
                |digest: &mut Digest| [name.as_bytes(), value].map(|bytes| digest.add(bytes));
            if names_caller(name.as_bytes()) || is_of_login(name) || name.starts_with("cookie:") {
                add_to(&mut credentials);
                continue;
            }

            add_to(&mut all_headers);
            if is_listed {
                add_to(&mut listed);
            }
            let is_known = headers.iter().any(|(known, _)| *known == name);
            is_over_limits |=
                name.len() > NAME_BYTES_MAX || (!is_known && headers.len() == HEADERS_MAX);
            if !is_known && !is_over_limits {
                headers.push((name, start));
            }
            for (_, digest) in headers.iter_mut().filter(|(known, _)| *known == name) {
                add_to(digest);
            }
        }
        if is_over_limits {
            headers = vec![(ALL_HEADERS, all_headers)];
        }

        let mut digests = Vec::with_capacity(DIGESTS);
        digests.extend([start, credentials, listed].map(Digest::value));
        digests.extend(
            [method, host, path, query, content_type, content_encoding].map(|part| start.of(part)),
        );
        digests.push(if body.is_empty() && !ignores_body { NO_BODY } else { start.of(body) });
        let headers = headers.into_iter().map(|(name, digest)| (name.to_owned(), digest.value()));
        PartDigests { digests, headers: headers.collect() }
    }
}

impl PartDigests {
    /// The parts in which the request differs from the `first` one. Empty if that is unknown.
    ///
    /// A stranger must not learn whether a guess at the first request's body is right. So a
    /// credential hides all other parts. So does a header that the rule lists, which may be one.
    /// If callers share a client's name (`is_shared`), another URL hides the body, because the URL
    /// may have a credential too.
    #[must_use]
    pub fn differences(&self, first: &Self, is_shared: bool) -> Vec<String> {
        let (
            [settings, credentials, listed, own @ ..],
            [first_settings, first_credentials, first_listed, others @ ..],
        ) = (&self.digests[..], &first.digests[..])
        else {
            return Vec::new();
        };
        if settings != first_settings {
            return Vec::new();
        }
        if credentials != first_credentials {
            return vec!["credential".to_owned()];
        }

        let headers = self.differing_headers(first);
        if listed != first_listed {
            return headers;
        }

        let mut parts = Vec::new();
        for ((name, own), other) in NAMES.iter().zip(own).zip(others) {
            if own != other {
                parts.push((*name).to_owned());
            }
        }
        if is_shared && parts.iter().any(|part| ["host", "path", "query"].contains(&part.as_str()))
        {
            parts.retain(|part| part != "body");
        }
        parts.extend(headers);
        if parts.is_empty() && own.last() == Some(&NO_BODY) {
            parts.push("body".to_owned());
        }
        parts
    }

    fn differing_headers(&self, first: &Self) -> Vec<String> {
        let only_own = self.headers.iter().filter(|header| !first.headers.contains(header));
        let only_first = first.headers.iter().filter(|header| !self.headers.contains(header));

        let mut names = Vec::new();
        for (name, _) in only_own.chain(only_first) {
            if name == ALL_HEADERS {
                return vec!["headers".to_owned()];
            }
            let text = format!("header `{name}`");
            if !names.contains(&text) {
                names.push(text);
            }
        }
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fingerprint::{Credentials, Implied, Parts, Recipe};

    /// A request's method, path, query and body, and then its headers.
    fn digests(identity: &str, request: &[&str]) -> PartDigests {
        let headers = request[4..].iter().map(|line| line.split_once(": ").unwrap());
        let headers: Vec<_> = headers.map(|(name, value)| (name.into(), value.into())).collect();
        let [method, path, query, body] = [0, 1, 2, 3].map(|index| request[index].as_bytes());
        let parts = Parts {
            method,
            authority: b"",
            path,
            query,
            content_type: b"",
            content_encoding: b"",
            headers: &headers,
            body,
        };

        let implied = Implied { credentials: Credentials::HeadersAndCookies, except: Vec::new() };
        let recipe =
            Recipe { headers: vec!["x-login".into()], implied: Some(implied), ..Recipe::default() };
        let mut framed = Recipe::frame_all(&[recipe], &parts).remove(0);
        if body.len() > 10 {
            framed.drop_body();
        }
        framed.part_digests(b"", 1, identity.as_bytes(), &Secret::new("1".to_owned(), b"secret"))
    }

    fn differences(first: &[&str], second: &[&str]) -> String {
        digests("key", second).differences(&digests("key", first), true).join(", ")
    }

    const FIRST: [&str; 5] = ["POST", "/pay", "", "5", "sudo: carol"];

    #[test]
    fn each_part_that_differs_is_named() {
        assert_eq!(differences(&FIRST, &["POST", "/pay", "", "6", "sudo: carol"]), "body");
        assert_eq!(
            differences(&FIRST, &["PUT", "/a", "b", "5", "sudo: carol"]),
            "method, path, query"
        );
        assert_eq!(
            differences(&FIRST, &["POST", "/pay", "", "5", "if-match: 1"]),
            "header `if-match`, header `sudo`"
        );
        assert_eq!(
            differences(&["", "", "", "a large body"], &["", "", "", "another large body"]),
            "body"
        );
    }

    #[test]
    fn a_stranger_learns_nothing_about_the_first_request() {
        for body in ["5", "6"] {
            for credential in ["authorization: Bearer 2", "cookie: id=2", "x-forwarded-user: bob"] {
                assert_eq!(
                    differences(&FIRST, &["POST", "/a", "", body, credential]),
                    "credential"
                );
            }
            assert_eq!(differences(&FIRST, &["POST", "/pay", "api_key=2", body]), "credential");
            assert_eq!(differences(&FIRST, &["POST", "/pay/token", "", body, FIRST[4]]), "path");
            assert_eq!(
                differences(&FIRST, &["POST", "/a", "", body, FIRST[4], "x-login: 2"]),
                "header `x-login`"
            );
        }
    }

    #[test]
    fn a_record_keeps_few_names_of_headers() {
        let many: Vec<_> = (0..100).map(|number| format!("if-{number}: 1")).collect();
        let request: Vec<_> = FIRST.into_iter().chain(many.iter().map(String::as_str)).collect();
        assert_eq!(digests("key", &request).headers.len(), 1);
        assert_eq!(differences(&FIRST, &request), "headers");
    }

    #[test]
    fn digests_of_another_key_or_of_none_name_nothing() {
        let own = digests("key", &FIRST);
        let other = digests("other", &FIRST);
        assert!(own.digests.iter().all(|digest| !other.digests.contains(digest)));
        assert!(own.differences(&other, false).is_empty());
        assert!(own.differences(&PartDigests::default(), false).is_empty());
    }
}
