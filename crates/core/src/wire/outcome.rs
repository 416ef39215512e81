//! Encodes and decodes an outcome, both encrypted (*sealed*) and as plaintext.
//!
//! An outcome is a whole response, or a *tombstone*, which has only its status and `Location`.

use super::checks::{Decoded, fixed, long_text, optional_fixed, status, text};
use super::final_kind::{decode_kind, encode_kind};
use super::{WireError, state_v1 as wire};
use crate::http::syntax::is_valid;
use crate::record::{LocationDigest, Outcome, Redirect, Response, Sealed};
use crate::time::StoreTime;

pub(super) fn encode_sealed(sealed: Sealed) -> wire::Sealed {
    let Sealed {
        status,
        version,
        secret,
        salt,
        text,
        redirect,
        location,
        shows_no_work,
        kind,
        yields_to_other_key,
        only_for,
        missing_condition,
        answered_by,
    } = sealed;

    let redirect =
        redirect.map(|redirect| [redirect.from, redirect.to].concat()).unwrap_or_default();
    let location = location.map(|digest| digest.0.to_vec()).unwrap_or_default();

    wire::Sealed {
        status: status.into(),
        version,
        secret,
        salt: salt.to_vec(),
        text,
        redirect,
        location,
        shows_no_work,
        is_said_declined: false,
        kind: encode_kind(kind).into(),
        yields_to_other_key,
        missing_condition: missing_condition.map(Into::into),
        only_for: only_for.map(|digest| digest.to_vec()).unwrap_or_default(),
        answered_by_us: answered_by.unwrap_or_default().0,
    }
}

pub(super) fn decode_sealed(sealed: wire::Sealed) -> Decoded<Sealed> {
    Ok(Sealed {
        kind: decode_kind(&sealed),
        status: status(sealed.status)?,
        version: sealed.version,
        secret: text(sealed.secret, "secret")?,
        salt: fixed(&sealed.salt, "salt")?,
        text: sealed.text,
        redirect: decode_redirect(&sealed.redirect)?,
        location: optional_fixed(&sealed.location, "location")?.map(LocationDigest).map(Box::new),
        shows_no_work: sealed.shows_no_work,
        missing_condition: long_text(sealed.missing_condition, "missing_condition")?,
        yields_to_other_key: sealed.yields_to_other_key,
        only_for: optional_fixed(&sealed.only_for, "only_for")?.map(Box::new),
        answered_by: (sealed.answered_by_us > 0).then_some(StoreTime(sealed.answered_by_us)),
    })
}

/// Splits the two digests of a redirect, which are stored one after the other: of the redirected
/// request, and of the request that may follow. `None` if there are none.
fn decode_redirect(digests: &[u8]) -> Decoded<Option<Box<Redirect>>> {
    let Some((from, to)) = digests.split_first_chunk() else { return Ok(None) };
    Ok(Some(Box::new(Redirect { from: *from, to: fixed(to, "redirect")? })))
}

pub(super) fn encode_outcome(outcome: Outcome) -> wire::Outcome {
    let kind = match outcome {
        Outcome::Response(response) => {
            let header = |(name, value)| wire::Header { name, value };
            wire::outcome::Kind::Response(wire::Response {
                status: response.status.into(),
                headers: response.headers.into_iter().map(header).collect(),
                body: response.body,
                made_for: response.made_for,
                has_route_headers: response.has_route_headers,
            })
        }
        Outcome::Tombstone { status, location } => {
            wire::outcome::Kind::Tombstone(wire::Tombstone {
                status: status.into(),
                location: location.unwrap_or_default(),
            })
        }
    };
    wire::Outcome { kind: Some(kind) }
}

/// Decodes a stored outcome from its protobuf message.
///
/// # Errors
/// If it is invalid.
pub(super) fn decode_outcome(outcome: wire::Outcome) -> Decoded<Outcome> {
    Ok(match outcome.kind.ok_or(WireError::Missing("outcome"))? {
        wire::outcome::Kind::Response(response) => {
            if !response.headers.iter().all(|header| is_valid(&header.name, &header.value)) {
                return Err(WireError::OutOfRange("headers"));
            }

            let headers = response.headers.into_iter().map(|header| (header.name, header.value));
            Outcome::Response(Response {
                status: status(response.status)?,
                headers: headers.collect(),
                body: response.body,
                made_for: response.made_for,
                has_route_headers: response.has_route_headers,
            })
        }
        wire::outcome::Kind::Tombstone(tombstone) => {
            let status = status(tombstone.status)?;
            let location = tombstone.location;
            let has_location = !location.is_empty() && is_valid("location", &location);
            Outcome::Tombstone { status, location: has_location.then_some(location) }
        }
    })
}
