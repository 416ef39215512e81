//! Finds a request's login session under a rule with `one_at_a_time`, which lets a customer's
//! requests run only one after the other. The rule names one *part* of the request for that, such
//! as a cookie.
//!
//! A *guest* is a customer who has not signed in. Pages often send one value for all guests, such
//! as `JWT null`, so such a session does not identify a customer.

use std::borrow::Cow;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use latchkey_basics::sort::sort;

use super::{Field, Found, Reading, Request, Spelling};
use crate::config::{KeyRule, Part, Rule};
use crate::fingerprint::Secret;
use crate::fingerprint::names_caller;
use crate::hex;
use crate::key::{KEY_LENGTH_MAX_BYTES, KeyError, checked, placeholder};
use crate::record::order::OrderDigest;
use crate::record::session::SessionRequest;
use crate::request::cookies;
use crate::retention::strangers::{KEYS_MAX_DEFAULT, KEYS_MAX_LIMIT};

/// The length from which a credential can be a secret. Shorter values count as a guest's, because
/// no list could have all that pages send for guests, such as `JWT null`.
const SECRET_CHARACTERS_MIN: usize = 16;

/// The length from which a cookie's number identifies a cart. Shorter values, such as `0` and `-1`,
/// stand for "no cart".
const NUMBER_CHARACTERS_MIN: usize = 3;

/// The longest `Basic` token that may be a guest's. Longer ones have a real name or password, and
/// are not worth decoding.
const GUEST_BASIC_BYTES_MAX: usize = 28;

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The key for the request's session cookie or token. It is a digest, so a cookie can have any
    /// length and any bytes. `None` if the request has no session.
    pub(super) fn session(&self, rule: &KeyRule) -> Result<Option<Found>, KeyError> {
        let Some(part) = rule.forms.iter().flatten().next() else { return Ok(None) };
        let values = self.session_values(part)?;
        if values.is_empty() {
            return Ok(None);
        }

        // Hash the values as an order's id is hashed, with "one at a time" as the name of the group
        // of orders. No real group can have a name with spaces, so the digest cannot equal an
        // order's.
        let OrderDigest(digest) = OrderDigest::new(Some("one at a time"), &values);
        let found = Found::alone(checked(hex::encode(&digest), KEY_LENGTH_MAX_BYTES)?);

        let is_of_guests =
            part.is_credential() && !values.iter().any(|value| has_one_owner(part, value));
        Ok(Some(Found { is_of_guests, ..found }))
    }

    /// Whether the request surely has no session in `part`.
    #[must_use]
    pub fn lacks_session(&self, part: &Part) -> bool {
        self.session_values(part).is_ok_and(|values| values.is_empty())
    }

    /// The request's values of `part`, without those that mean "no session". Fails if `part` is a
    /// field of a body that cannot be read.
    fn session_values(&self, part: &Part) -> Result<Vec<Vec<u8>>, KeyError> {
        let mut values: Vec<_> =
            self.head_values(part, Spelling::Plain).into_iter().map(Cow::into_owned).collect();
        if let Some(path) = part.path() {
            let (field, reading) = self.with_body(|body| {
                let mut fields = body.read(&[path]);
                (fields.values.pop().unwrap_or(Field::Missing), fields.reading)
            });
            if let Reading::Unreadable(error) = reading {
                return Err(error.into());
            }
            let value = self.value(part, &field, self.body, Spelling::Plain).transpose()?;
            values.extend(value.map(Vec::from));
        }

        values.retain(|value| !means_no_session(value));
        Ok(values)
    }

    /// What the server must know about this request of `session`.
    #[must_use]
    pub fn session_request(
        &self,
        rule: &Rule,
        session: &Found,
        secrets: &[Secret],
    ) -> SessionRequest {
        // Anybody can make up a session, so the server derives from this number how many suspected
        // duplicates it lists per day. A rule for authenticated callers gets the highest value.
        let keys_max = if rule.open_to_strangers == Some(false) {
            KEYS_MAX_LIMIT
        } else {
            rule.stranger_keys_max
        };
        let guest = if session.is_of_guests {
            cookies::guest(&self.cookies(), secrets)
        } else {
            Vec::new()
        };

        SessionRequest {
            cooldown: Duration::from_secs(rule.cooldown_s.into()),
            guest,
            stranger_keys_max: (keys_max != KEYS_MAX_DEFAULT).then_some(keys_max),
            names_success: rule.statuses.names_success(),
            ..SessionRequest::default()
        }
    }

    /// All lines of `Cookie`.
    #[must_use]
    pub fn cookies(&self) -> Vec<u8> {
        self.lines("cookie").collect::<Vec<_>>().join(&b"; "[..])
    }

    /// The names of the headers that must be equal for two requests to count as a double click,
    /// whatever the rule's fingerprint says. `part` has the session.
    ///
    /// Both requests then get one response. That response has cookies, and a caller who only knows
    /// a cart's id must not get them.
    #[must_use]
    pub fn identifying_headers(&self, part: &Part) -> Vec<&str> {
        let is_session_secret = part.is_credential()
            && self
                .session_values(part)
                .is_ok_and(|values| values.iter().any(|value| is_secret(value)));

        let mut names = Vec::new();
        for (name, _) in self.headers {
            let name = name.as_ref();
            // A secret session already proves the caller, so its other cookies may differ.
            let identifies =
                if name == b"cookie" { !is_session_secret } else { names_caller(name) };
            if identifies {
                names.extend(std::str::from_utf8(name));
            }
        }

        sort(&mut names);
        names.dedup();
        names
    }
}

/// `Bearer null` and PHP's `deleted` say that there is no session.
fn means_no_session(value: &[u8]) -> bool {
    let text = String::from_utf8_lossy(value);
    let token = text.strip_prefix("Bearer").unwrap_or(&text).trim();
    matches!(token, "" | "deleted") || placeholder(token).is_some()
}

/// Whether the `value` of the credential `part` belongs to one customer, and not to all guests.
fn has_one_owner(part: &Part, value: &[u8]) -> bool {
    let is_cookie = matches!(part, Part::Cookie(_));
    is_secret(value) || (is_cookie && is_number(value))
}

/// Whether a cookie has a cart's short number, such as `48213` or `c-17`.
fn is_number(cookie: &[u8]) -> bool {
    let characters = String::from_utf8_lossy(cookie).chars().count();
    (NUMBER_CHARACTERS_MIN..SECRET_CHARACTERS_MIN).contains(&characters)
        && cookie.iter().any(u8::is_ascii_digit)
}

/// Whether a credential is long enough to be a secret, and is not what a page sends for a guest.
fn is_secret(credential: &[u8]) -> bool {
    let text = String::from_utf8_lossy(credential);
    let token = without_scheme(text.trim());
    if !is_long(token) || is_basic_without_user(token) || placeholder(token).is_some() {
        return false;
    }

    // A cookie can have `+` for the space after its scheme, as in `Bearer+undefined`. A very short
    // rest, such as `nil`, can end a random Base64 token by chance.
    match token.split_once('+') {
        Some((_, after_plus)) if after_plus.len() > 3 => placeholder(after_plus).is_none(),
        Some(_) | None => true,
    }
}

/// `credential` without a leading scheme, such as `Bearer`.
fn without_scheme(credential: &str) -> &str {
    let Some((first_word, rest)) = credential.split_once([' ', '\t']) else { return credential };

    // A long first word with digits is no scheme, as in a cookie with a session's id and a user's
    // name.
    let is_id = is_long(first_word) && first_word.bytes().any(|byte| byte.is_ascii_digit());
    if is_id { credential } else { rest.trim() }
}

fn is_long(text: &str) -> bool {
    text.chars().nth(SECRET_CHARACTERS_MIN - 1).is_some()
}

/// Whether this is `Basic`'s encoding of what a page has for a guest, such as
/// `undefined:undefined`.
fn is_basic_without_user(token: &str) -> bool {
    if token.len() > GUEST_BASIC_BYTES_MAX {
        return false;
    }

    let Ok(decoded) = STANDARD_NO_PAD.decode(token.trim_end_matches('=')) else { return false };
    let Ok(text) = String::from_utf8(decoded) else { return false };
    text.contains(':') && text.split(':').all(|half| half.is_empty() || placeholder(half).is_some())
}
