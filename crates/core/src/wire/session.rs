//! Encodes and decodes the cooldowns, cookies and earlier requests of sessions.
//!
//! Under `one_at_a_time`, a customer's session runs one request at a time. Its record keeps each
//! earlier request that may have paid, as an `Ended`. A *cooldown* is the time after such a request
//! in which the next one is refused. `guest` tells customers apart who share one session value.

use std::time::Duration;

use prost::Message as _;

use super::checks::{Decoded, decode_message, execution, fence};
use super::final_kind::{decode_kind, encode_kind};
use super::{WireError, record_v1, state_v1};
use crate::bounds::{CANDIDATES_MAX, COOKIES_MAX, COOLDOWN_MAX_S};
use crate::record::session::{CookieDigest, Ended, SessionRequest, Unknown};
use crate::record::{Fence, FinalKind};
use crate::time::{SECOND_US, StoreTime, micros};

/// `unstored` is what the response means, in the report of a response that is not stored.
pub(super) fn encode_session(request: SessionRequest, unstored: Option<FinalKind>) -> Vec<u8> {
    let message = state_v1::SessionRequest {
        cooldown_us: micros(request.cooldown),
        guest: request.guest,
        cookies: encode_cookies(&request.cookies),
        set_cookies: encode_cookies(&request.set_cookies),
        unstored: unstored.map(encode_kind).unwrap_or_default().into(),
        stranger_keys_max: request.stranger_keys_max.unwrap_or(0),
        names_success: request.names_success,
    };
    message.encode_to_vec()
}

pub(super) fn decode_session(bytes: &[u8]) -> Decoded<SessionRequest> {
    let message: state_v1::SessionRequest = decode_message(bytes)?;
    if message.cooldown_us > u64::from(COOLDOWN_MAX_S) * SECOND_US
        || message.guest.len() > CANDIDATES_MAX
    {
        return Err(WireError::OutOfRange("session"));
    }

    Ok(SessionRequest {
        cooldown: Duration::from_micros(message.cooldown_us),
        guest: message.guest,
        // A request's cookies come once for each secret, and `CANDIDATES_MAX` limits the secrets.
        cookies: decode_cookies(&message.cookies, COOKIES_MAX * CANDIDATES_MAX),
        set_cookies: decode_cookies(&message.set_cookies, COOKIES_MAX),
        stranger_keys_max: Some(message.stranger_keys_max).filter(|max| *max > 0),
        names_success: message.names_success,
    })
}

/// What the response means, if `subject` is from the report of a session's response that is not
/// stored.
pub(super) fn decode_unstored_kind(subject: &state_v1::Subject) -> Decoded<Option<FinalKind>> {
    let message: state_v1::SessionRequest = decode_message(&subject.session)?;
    if message.unstored == 0 {
        return Ok(None);
    }
    // `decode_kind` takes a whole outcome, but reads only a `kind` that is not 0.
    Ok(Some(decode_kind(&state_v1::Sealed { kind: message.unstored, ..Default::default() })))
}

pub(super) fn encode_ended(ended: Ended) -> record_v1::Ended {
    // An unknown result goes into one of two fields. `unseen`: nobody saw the request's end, so it
    // has a lock on the session. `unclear`: its response does not say whether it has paid.
    let is_unseen = ended.is_unseen();
    let unknown = ended.unknown.map(|unknown| record_v1::Unseen {
        request_id: unknown.request_id,
        locked_until_us: unknown.locked_until.unwrap_or_default().0,
        repeated_by: unknown.repeated_by.unwrap_or_default().0,
    });
    let (unseen, unclear) = if is_unseen { (unknown, None) } else { (None, unknown) };

    record_v1::Ended {
        execution: ended.execution.0.to_vec(),
        fence: ended.fence.0,
        at_us: ended.at.0,
        guest: ended.guest,
        set_cookies: encode_cookies(&ended.set_cookies),
        cooldown_until_us: ended.cooldown_until.0,
        unseen,
        unclear,
    }
}

pub(super) fn decode_ended(ended: record_v1::Ended) -> Decoded<Ended> {
    let locked_until = ended.unseen.as_ref().map(|unseen| StoreTime(unseen.locked_until_us));
    let unknown = match ended.unseen.or(ended.unclear) {
        Some(record_v1::Unseen { request_id, repeated_by, .. }) => {
            Some(Unknown { request_id, locked_until, repeated_by: fence(repeated_by)? })
        }
        None => None,
    };

    Ok(Ended {
        execution: execution(&ended.execution)?,
        fence: Fence(ended.fence),
        at: StoreTime(ended.at_us),
        guest: ended.guest,
        set_cookies: decode_cookies(&ended.set_cookies, COOKIES_MAX),
        cooldown_until: StoreTime(ended.cooldown_until_us),
        unknown,
    })
}

/// Flattens the cookies to the digests of name, value, name, value and so on.
fn encode_cookies(cookies: &[CookieDigest]) -> Vec<u64> {
    cookies.iter().flat_map(|cookie| [cookie.name, cookie.value]).collect()
}

fn decode_cookies(digests: &[u64], max: usize) -> Vec<CookieDigest> {
    let (pairs, _) = digests.as_chunks();
    pairs.iter().take(max).map(|&[name, value]| CookieDigest { name, value }).collect()
}
