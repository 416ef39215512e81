//! Recognises a credential by its name, such as `X-Api-Key`.

/// How the names of credentials end, in lower case and without punctuation.
const CREDENTIALS: [&str; 12] = [
    "authorization",
    "cookie",
    "apikey",
    "accesskey",
    "authkey",
    "subscriptionkey",
    "secret",
    "password",
    "accesstoken",
    "authtoken",
    "refreshtoken",
    "sessiontoken",
];

/// Name endings that mean a credential only in a header. In a body, `token` or `session_id` often
/// names a checkout.
const CREDENTIAL_HEADERS: [&str; 4] = ["token", "jwt", "session", "sessionid"];

/// Words in the names of tokens against forgery and bots.
const CHANGING_TOKENS: [&str; 5] = ["csrf", "xsrf", "verification", "captcha", "turnstile"];

/// Whether `name` looks like a credential's name, be it in a header, the query, the path or the
/// body.
pub(crate) fn is_credential_name(name: &str) -> bool {
    ends_with_any(name, &CREDENTIALS)
}

/// Whether the header `name` usually has a credential.
#[must_use]
pub fn is_credential_header(name: &str) -> bool {
    // `Idempotency-Token` and `X-Idempotent-Token` have a key, and no credential.
    is_credential_name(name)
        || (ends_with_any(name, &CREDENTIAL_HEADERS) && !name.contains("idempoten"))
}

/// Whether the header `name` is a credential that identifies the caller, and so is the same in both
/// requests of a double click. Tokens against forgery and bots can change.
#[must_use]
pub fn names_caller(name: &[u8]) -> bool {
    // This runs for each header of a request, so compare only the last two letters first.
    let may_be_credential = CREDENTIALS
        .iter()
        .chain(&CREDENTIAL_HEADERS)
        .any(|end| end.as_bytes().last_chunk::<2>() == name.last_chunk());
    if !may_be_credential {
        return false;
    }

    let Ok(name) = std::str::from_utf8(name) else { return false };
    is_credential_header(name) && !CHANGING_TOKENS.iter().any(|word| name.contains(word))
}

fn ends_with_any(name: &str, ends: &[&str]) -> bool {
    ends.iter().any(|end| ends_with_letters(name, end))
}

/// Whether `name` ends with `end`, if case and punctuation are ignored: `X-Api-Key` with `apikey`.
fn ends_with_letters(name: &str, end: &str) -> bool {
    let mut letters = name.bytes().rev().filter(u8::is_ascii_alphanumeric);
    end.bytes()
        .rev()
        .all(|wanted| letters.next().is_some_and(|letter| letter.to_ascii_lowercase() == wanted))
}
