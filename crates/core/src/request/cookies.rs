//! The keyed digests by which a server compares the cookies of a session's requests and responses.
//!
//! Under `one_at_a_time`, a customer's requests take turns. One that has waited is refused if the
//! response before it has changed a cookie that it carries. The server sees only digests, keyed
//! with the gateways' secrets, and never a cookie.

use std::borrow::Cow;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use percent_encoding::percent_decode;

use crate::bounds::COOKIES_MAX;
use crate::fingerprint::{Secret, cookie_pairs};
use crate::record::session::CookieDigest;
use crate::time::StoreTime;

/// Stands for the value of a cookie that a response deletes. No digest is 0.
const DELETED: u64 = 0;

/// The digests of all cookies in a request's `Cookie` header, in any order: one for each secret.
///
/// Guests all send the same session value, such as `JWT null`. These digests tell them apart.
#[must_use]
pub fn guest(header: &[u8], secrets: &[Secret]) -> Vec<u64> {
    secrets.iter().map(|secret| unordered_digest(header, secret)).collect()
}

/// Sums the cookies' digests, so that their order does not matter.
fn unordered_digest(header: &[u8], secret: &Secret) -> u64 {
    header
        .splitn(COOKIES_MAX, |byte| *byte == b';')
        .map(|cookie| secret.short_digest(cookie.trim_ascii()))
        .fold(0, u64::wrapping_add)
}

/// The cookies in a request's `Cookie` header, under each secret.
#[must_use]
pub fn carried(header: &[u8], secrets: &[Secret]) -> Vec<CookieDigest> {
    let mut cookies = Vec::new();
    for (name, value) in cookie_pairs(header).take(COOKIES_MAX) {
        cookies.extend(secrets.iter().map(|secret| digest(name, value, secret)));
    }
    cookies
}

/// The cookies that a response with these `headers` sets or deletes. Of two lines for one name, the
/// last counts.
#[must_use]
pub fn set_by(headers: &[(String, Vec<u8>)], secret: &Secret, now: StoreTime) -> Vec<CookieDigest> {
    let mut cookies = Vec::<CookieDigest>::new();
    for (_, line) in headers.iter().filter(|(name, _)| name == "set-cookie").take(COOKIES_MAX) {
        // The first pair is the cookie, and the others are its attributes.
        let mut pairs = cookie_pairs(line);
        let Some((name, value)) = pairs.next() else { continue };
        let mut cookie = digest(name, value, secret);
        if has_expired(pairs, now) {
            cookie.value = DELETED;
        }

        cookies.retain(|earlier| earlier.name != cookie.name);
        cookies.push(cookie);
    }
    cookies
}

fn digest(name: &[u8], value: &[u8], secret: &Secret) -> CookieDigest {
    CookieDigest {
        name: secret.short_digest(name),
        value: secret.short_digest(&Cow::from(percent_decode(value))),
    }
}

/// Whether these `attributes` delete their cookie: by a `Max-Age` of 0 or less, or by an `Expires`
/// in the past. `Max-Age` outranks `Expires` (RFC 6265 §5.3).
fn has_expired<'a>(attributes: impl Iterator<Item = (&'a [u8], &'a [u8])>, now: StoreTime) -> bool {
    let mut expires = None;
    for (name, value) in attributes {
        if name.eq_ignore_ascii_case(b"max-age") && !value.is_empty() {
            return value.starts_with(b"-") || value.iter().all(|digit| *digit == b'0');
        }
        if name.eq_ignore_ascii_case(b"expires") {
            expires = std::str::from_utf8(value).ok();
        }
    }

    let Some(expires_at) = expires.and_then(parse_date) else { return false };
    expires_at <= UNIX_EPOCH + Duration::from_micros(now.0)
}

/// Browsers accept more than HTTP's dates, such as `Thu, 1-Jan-70 00:00:01 UTC` (RFC 6265 §5.1.1).
fn parse_date(date: &str) -> Option<SystemTime> {
    if let Ok(time) = httpdate::parse_http_date(date) {
        return Some(time);
    }

    let words: Vec<_> =
        date.split([' ', ',', '-']).filter(|word| !word.is_empty()).take(5).collect();
    let [weekday, day, month, year, time] = words[..] else { return None };
    let year = match year.parse::<u16>().ok()? {
        // A year with two digits means 1970 to 2069 (RFC 6265, §5.1.1).
        year @ ..70 => year + 2000,
        year @ 70..100 => year + 1900,
        // An HTTP date cannot be before 1970, and any time in the past will do.
        100..1970 => return Some(UNIX_EPOCH),
        year => year,
    };

    let http_date = format!("{weekday:.3}, {day:0>2} {month:.3} {year} {time} GMT");
    httpdate::parse_http_date(&http_date).ok()
}
