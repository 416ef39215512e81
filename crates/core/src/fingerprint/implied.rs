//! The headers that a fingerprint compares although its rule does not list them.
//!
//! Say that a partner sends `invoice-7` with `Sudo: carol`, and then with `Sudo: dave`. Or that all
//! callers are one client, and Bob repeats Alice's key and body with his own token. Neither second
//! request is a retry, so neither may get the first one's response.

use latchkey_basics::sort::{sort, sort_by};

use super::{Format, Parts, Recipe, names_caller};

/// How the names of headers that choose an account end. `-id` may follow.
const ACCOUNT_WORDS: [&str; 13] = [
    "sudo",
    "account",
    "tenant",
    "organization",
    "organisation",
    "org",
    "merchant",
    "workspace",
    "project",
    "auth-assertion",
    "on-behalf-of",
    "on_behalf_of",
    "stripe-context",
];

/// How the names of headers end in which a login proxy says who calls, such as `X-Forwarded-User` or
/// `Cf-Access-Jwt-Assertion`. `-id` may follow.
const LOGIN_WORDS: [&str; 8] =
    ["user", "username", "email", "principal", "auth", "assertion", "oidc-data", "oidc-identity"];

/// Tokens that Google's and Amazon's proxies sign anew, each with the header in which that proxy also
/// names the caller. The token counts only in a request without that header.
const SIGNED_ANEW: [(&str, &str); 2] = [
    ("x-goog-iap-jwt-assertion", "x-goog-authenticated-user-id"),
    ("x-amzn-oidc-data", "x-amzn-oidc-identity"),
];

/// Which of a request's credentials its retry must repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// The client's name proves the caller, or the rule names its credential.
    None,
    /// Headers such as `Authorization` and `X-Api-Key`.
    Headers,
    /// Those headers, and all cookies.
    HeadersAndCookies,
}

/// What a fingerprint compares by default: preconditions, the choice of an account, and perhaps
/// credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Implied {
    /// Which credentials count.
    pub credentials: Credentials,
    /// Headers that do not count, because the key or the client's name has their value already.
    pub except: Vec<String>,
}

/// Whether the header `name`, in lower case, is a precondition or chooses an account.
#[must_use]
pub fn is_compared_by_default(name: &str) -> bool {
    chooses_account(name) || name == "if" || name.starts_with("if-")
}

pub(crate) fn chooses_account(name: &str) -> bool {
    ends_with_word(name, &ACCOUNT_WORDS)
}

/// Whether a login proxy usually names the caller in the header `name`, in lower case.
pub(crate) fn is_of_login(name: &str) -> bool {
    // A browser sends `Sec-Fetch-User` with a click, and not with every retry.
    ends_with_word(name, &LOGIN_WORDS) && name != "sec-fetch-user"
}

/// Whether `name` is one of [`SIGNED_ANEW`], and `headers` have the caller's name too.
fn is_token_beside_name(name: &str, headers: &[(String, String)]) -> bool {
    let has = |wanted| headers.iter().any(|(name, value)| name == wanted && !value.is_empty());
    SIGNED_ANEW.iter().any(|&(token, caller)| name == token && has(caller))
}

fn ends_with_word(name: &str, words: &[&str]) -> bool {
    let without_id = name.strip_suffix("id").map_or(name, |rest| rest.trim_end_matches(['-', '_']));
    // This runs for each header of a request, so compare the last letter first.
    let last = without_id.bytes().last();
    words.iter().any(|word| word.bytes().last() == last && without_id.ends_with(word))
}

impl Implied {
    /// The names and values of the `headers` that count, in an order that the client cannot change.
    pub(super) fn values<'a>(&self, headers: &'a [(String, String)]) -> Vec<(&'a str, &'a [u8])> {
        let mut values = Vec::new();
        let mut cookies = Vec::new();
        for (name, value) in headers {
            if name == "cookie" {
                if self.credentials == Credentials::HeadersAndCookies {
                    let pairs = value.split(';').map(|pair| pair.trim().as_bytes());
                    cookies.extend(pairs.filter(|pair| !pair.is_empty()));
                }
            } else if self.compares(name) && !is_token_beside_name(name, headers) {
                values.push((name.as_str(), value.as_bytes()));
            }
        }

        // The lines of one header keep their order.
        sort_by(&mut values, |(one, _), (other, _)| one.cmp(other));
        sort(&mut cookies);
        if self.credentials == Credentials::HeadersAndCookies {
            // A request without cookies differs from one whose cookies do not count.
            values.push(("cookie", &[]));
        }
        values.extend(cookies.into_iter().map(|pair| ("cookie", pair)));
        values
    }

    fn compares(&self, name: &str) -> bool {
        let is_credential = self.credentials != Credentials::None
            && (names_caller(name.as_bytes()) || is_of_login(name));
        (is_credential || is_compared_by_default(name))
            && !self.except.iter().any(|excepted| excepted == name)
    }
}

impl Recipe {
    /// The settings under which `request` is stored as a new key: these, with the default formats
    /// and the `implied` headers.
    #[must_use]
    pub fn with_implied(&self, implied: Implied, request: &Parts<'_>) -> Self {
        let preferred = self.with_default_formats().variants(request).into_iter().next();
        Self { implied: Some(implied), ..preferred.unwrap_or_default() }
    }

    /// These settings, as if the rule had written the default of `normalize`.
    #[must_use]
    pub fn with_default_formats(&self) -> Self {
        let mut recipe = Self { has_default_formats: false, ..self.clone() };
        if self.has_default_formats && !self.normalize.contains(&Format::Multipart) {
            recipe.normalize.push(Format::Multipart);
            sort(&mut recipe.normalize);
        }
        recipe
    }

    /// Whether `headers` has a header or a cookie that is named like a credential. Any other cookie
    /// can be a mere choice, such as `cookie:currency`.
    #[must_use]
    pub fn names_login(&self) -> bool {
        self.headers.iter().any(|name| names_caller(name.to_ascii_lowercase().as_bytes()))
    }

    /// Whether `headers` has a cookie, or a header that identifies the caller.
    #[must_use]
    pub fn names_credential(&self) -> bool {
        let is_credential =
            |name: &String| name.starts_with("cookie:") || names_caller(name.as_bytes());
        self.headers.iter().any(is_credential)
    }
}
