//! Encodes and decodes the operations that a filter sends to the server.
//!
//! A *claim* asks for the right to run a request. Its *deliveries* are digests by which a stored
//! redirect recognises the request that follows it. A *ticket* is what a granted claim gives the
//! gateway, to renew its lease or complete the key. An operation that arrives after `void_after`
//! does nothing.

use std::time::Duration;

use prost::Message as _;

use super::budgets::{decode_budget, encode_budget};
use super::checks::{Decoded, decode_message, execution, fence, fixed, optional_status, text};
use super::outcome::{decode_sealed, encode_sealed};
use super::record_parts::{
    decode_candidate, decode_fingerprint, decode_subject, decode_terms_in_bounds, encode_candidate,
    encode_fingerprint, encode_subject, encode_terms,
};
use super::session::{decode_unstored_kind, encode_session};
use super::{CANDIDATES_MAX, PREVIOUS_MAX, PROTOCOL, WireError, state_v1 as wire};
use crate::bounds::{CLAIM_CANDIDATES_MAX, LISTEN_MAX_MS, RETRY_AFTER_MAX_S};
use crate::key::identity::Identity;
use crate::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, Ticket, Timing, Unstored,
};
use crate::time::{StoreTime, micros};

/// The first version of the protocol with cooldowns.
const PROTOCOL_OF_COOLDOWNS: u32 = 1;

/// Encodes a filter's operation as a protobuf message. `None` for an operator's operation.
#[must_use]
pub fn encode_operation(operation: Operation) -> Option<wire::Operation> {
    let Event::Filter { void_after, event } = operation.event else { return None };

    let needs_protocol = if event.subject().has_cooldown() { PROTOCOL_OF_COOLDOWNS } else { 0 };

    let kind = match event {
        FilterEvent::Claim(claim) => wire::operation::Kind::Claim(encode_claim(claim)),
        FilterEvent::Renew(ticket) => {
            wire::operation::Kind::Renew(wire::Renew { ticket: Some(encode_ticket(ticket)) })
        }
        FilterEvent::Complete { ticket, outcome } => {
            wire::operation::Kind::Complete(wire::Complete {
                ticket: Some(encode_ticket(ticket)),
                outcome: Some(encode_sealed(outcome)),
            })
        }
        FilterEvent::Fail(fail) => wire::operation::Kind::Fail(encode_fail(fail)),
        FilterEvent::Unstored(response) => wire::operation::Kind::Fail(encode_unstored(response)),
    };
    let message =
        wire::Operation { void_after_us: void_after.0, kind: Some(kind), ..Default::default() };

    if needs_protocol > 0 {
        let versioned = message.encode_to_vec();
        return Some(wire::Operation { needs_protocol, versioned, ..Default::default() });
    }
    Some(message)
}

/// Decodes a filter's operation from its protobuf message.
///
/// # Errors
/// If it is invalid.
pub fn decode_operation(mut message: wire::Operation) -> Decoded<Operation> {
    if message.needs_protocol > PROTOCOL {
        return Err(WireError::OldServer(message.needs_protocol));
    }

    let inner = [&message.versioned, &message.nested].into_iter().find(|inner| !inner.is_empty());
    if let Some(inner) = inner {
        message = decode_message(inner)?;
    }

    let mut event = match message.kind.ok_or(WireError::Missing("kind"))? {
        wire::operation::Kind::Claim(claim) => FilterEvent::Claim(decode_claim(claim)?),
        wire::operation::Kind::Renew(renew) => FilterEvent::Renew(decode_ticket(renew.ticket)?),
        wire::operation::Kind::Complete(complete) => {
            let ticket = decode_ticket(complete.ticket)?;
            let outcome = complete.outcome.ok_or(WireError::Missing("outcome"))?;
            FilterEvent::Complete { ticket, outcome: decode_sealed(outcome)? }
        }
        wire::operation::Kind::Fail(fail) => decode_fail_or_unstored(fail)?,
    };

    let void_after = StoreTime(message.void_after_us);
    event.apply_masks();
    let identity = Identity::of(event.subject());
    Ok(Operation { identity, event: Event::Filter { void_after, event } })
}

pub(super) fn encode_claim(claim: Claim) -> wire::Claim {
    // A single empty digest says that the claim omits its deliveries.
    let deliveries = if claim.is_brief {
        vec![Vec::new()]
    } else {
        claim.deliveries.into_iter().map(Vec::from).collect()
    };

    wire::Claim {
        execution: claim.execution.0.to_vec(),
        candidates: claim.candidates.into_iter().map(encode_candidate).collect(),
        terms: Some(encode_terms(claim.terms)),
        subject: Some(encode_subject(claim.subject)),
        previous: claim.previous.into_iter().map(encode_subject).collect(),
        gateway: claim.gateway,
        budget: encode_budget(claim.budget),
        waited: claim.waited,
        age_us: micros(claim.age),
        heeds_loss: claim.heeds_loss && !claim.has_default_loss,
        heeds_loss_by_default: claim.heeds_loss && claim.has_default_loss,
        only_looks: claim.only_looks,
        deliveries,
    }
}

pub(super) fn decode_claim(claim: wire::Claim) -> Decoded<Claim> {
    if claim.candidates.is_empty() || claim.candidates.len() > CLAIM_CANDIDATES_MAX {
        return Err(WireError::OutOfRange("candidates"));
    }
    if claim.previous.len() > PREVIOUS_MAX {
        return Err(WireError::OutOfRange("previous"));
    }

    let candidates = claim.candidates.into_iter().map(Some).map(decode_candidate);
    let previous = claim.previous.into_iter().map(Some).map(decode_subject);

    let is_brief = matches!(&claim.deliveries[..], [only] if only.is_empty());
    // Each secret gives up to three digests: of the request, of the request with its scheme and
    // port, and of a webhook's body. There are at most `CANDIDATES_MAX` secrets, so `take` drops
    // nothing from a valid claim, and only bounds the size of any other.
    let deliveries_max = if is_brief { 0 } else { 3 * CANDIDATES_MAX };
    let deliveries =
        claim.deliveries.iter().take(deliveries_max).map(|digest| fixed(digest, "deliveries"));

    Ok(Claim {
        execution: execution(&claim.execution)?,
        candidates: candidates.collect::<Decoded<_>>()?,
        terms: decode_terms_in_bounds(claim.terms)?,
        subject: decode_subject(claim.subject)?,
        previous: previous.collect::<Decoded<_>>()?,
        gateway: text(claim.gateway, "gateway")?,
        budget: decode_budget(claim.budget)?,
        waited: claim.waited,
        age: Duration::from_micros(claim.age_us),
        heeds_loss: claim.heeds_loss || claim.heeds_loss_by_default,
        has_default_loss: claim.heeds_loss_by_default,
        only_looks: claim.only_looks,
        deliveries: deliveries.collect::<Decoded<_>>()?,
        is_brief,
    })
}

fn encode_ticket(ticket: Ticket) -> wire::Ticket {
    wire::Ticket {
        execution: ticket.execution.0.to_vec(),
        fence: ticket.fence.0,
        attempt: ticket.attempt,
        sent: ticket.sent,
        candidate: Some(encode_candidate(ticket.candidate)),
        terms: Some(encode_terms(ticket.terms)),
        subject: Some(encode_subject(ticket.subject)),
        gateway: ticket.gateway,
    }
}

fn decode_ticket(ticket: Option<wire::Ticket>) -> Decoded<Ticket> {
    let ticket = ticket.ok_or(WireError::Missing("ticket"))?;
    Ok(Ticket {
        execution: execution(&ticket.execution)?,
        fence: fence(ticket.fence)?.ok_or(WireError::Missing("fence"))?,
        attempt: ticket.attempt,
        sent: ticket.sent,
        candidate: decode_candidate(ticket.candidate)?,
        terms: decode_terms_in_bounds(ticket.terms)?,
        subject: decode_subject(ticket.subject)?,
        gateway: text(ticket.gateway, "gateway")?,
    })
}

pub(super) fn encode_fail(fail: Fail) -> wire::Fail {
    // Four kinds share `Retryable`. Further fields tell them apart:
    //
    // | kind          | sets                                                        |
    // |---------------|-------------------------------------------------------------|
    // | `NotDone`     | `is_not_done`                                               |
    // | `NeedsHeader` | `is_not_done` and `send_again_status`                       |
    // | `SendAgain`   | `send_again_status`, or nothing if the status implies that  |
    // | `Unavailable` | `is_unavailable`                                            |
    let kind = match fail.kind {
        FailKind::NeverSent => wire::FailKind::NeverSent,
        FailKind::NotDone | FailKind::NeedsHeader | FailKind::SendAgain | FailKind::Unavailable => {
            wire::FailKind::Retryable
        }
        FailKind::Ambiguous => wire::FailKind::Ambiguous,
    };

    let listens = match fail.timing {
        Timing::TimedOut { listens } => listens,
        Timing::InTime | Timing::HungUp | Timing::Late => Duration::ZERO,
    };

    // `send_again_status` repeats the status, and so marks that the service asks for the request
    // again. It is only set if the status alone does not give the failure's kind.
    let status = fail.status.map_or(0, u32::from);
    let follows_from_status = fail.status.map(FailKind::of_retryable) == Some(fail.kind);
    let asks_again = matches!(fail.kind, FailKind::SendAgain | FailKind::NeedsHeader);
    let send_again_status = if asks_again && !follows_from_status { status } else { 0 };

    wire::Fail {
        execution: fail.execution.0.to_vec(),
        fence: fail.fence.map_or(0, |fence| fence.0),
        fingerprint: fail.fingerprint.map(encode_fingerprint),
        kind: kind.into(),
        status,
        retry_after_us: micros(fail.retry_after),
        subject: Some(encode_subject(fail.subject)),
        listens_us: micros(listens),
        is_late: fail.timing == Timing::Late,
        send_again_status,
        has_hung_up: fail.timing == Timing::HungUp,
        is_unavailable: fail.kind == FailKind::Unavailable,
        is_not_done: matches!(fail.kind, FailKind::NotDone | FailKind::NeedsHeader),
    }
}

/// The protocol has one message for each end without a stored response. `unstored` in its session
/// marks a final response.
fn encode_unstored(response: Unstored) -> wire::Fail {
    let Unstored { execution, fence, status, kind, subject } = response;
    let session = encode_session(subject.session_request().clone(), Some(kind));

    wire::Fail {
        execution: execution.0.to_vec(),
        fence: fence.0,
        kind: wire::FailKind::Retryable.into(),
        status: status.into(),
        send_again_status: status.into(),
        subject: Some(wire::Subject { session, ..encode_subject(subject) }),
        ..Default::default()
    }
}

fn decode_fail_or_unstored(message: wire::Fail) -> Decoded<FilterEvent> {
    let unstored_kind = message.subject.as_ref().map(decode_unstored_kind).transpose()?.flatten();
    let fail = decode_fail(message)?;
    let Some(kind) = unstored_kind else { return Ok(FilterEvent::Fail(fail)) };

    Ok(FilterEvent::Unstored(Unstored {
        execution: fail.execution,
        fence: fail.fence.ok_or(WireError::Missing("fence"))?,
        status: fail.status.ok_or(WireError::Missing("status"))?,
        kind,
        subject: fail.subject,
    }))
}

pub(super) fn decode_fail(fail: wire::Fail) -> Decoded<Fail> {
    let asks_again = fail.send_again_status != 0;
    let status = optional_status(if asks_again { fail.send_again_status } else { fail.status })?;

    let kind = match fail.kind() {
        wire::FailKind::Unspecified => return Err(WireError::OutOfRange("kind")),
        wire::FailKind::NeverSent => FailKind::NeverSent,
        wire::FailKind::Retryable if asks_again && fail.is_not_done => FailKind::NeedsHeader,
        wire::FailKind::Retryable if asks_again => FailKind::SendAgain,
        wire::FailKind::Retryable if fail.is_unavailable => FailKind::Unavailable,
        wire::FailKind::Retryable if fail.is_not_done => FailKind::NotDone,
        wire::FailKind::Retryable => status.map_or(FailKind::NotDone, FailKind::of_retryable),
        wire::FailKind::Ambiguous => FailKind::Ambiguous,
    };

    let timing = decode_timing(&fail)?;

    Ok(Fail {
        execution: execution(&fail.execution)?,
        fence: fence(fail.fence)?,
        fingerprint: fail.fingerprint.map(decode_fingerprint).transpose()?,
        kind,
        status,
        retry_after: decode_retry_after(fail.retry_after_us)?,
        subject: decode_subject(fail.subject)?,
        timing,
    })
}

fn decode_timing(fail: &wire::Fail) -> Decoded<Timing> {
    // How long the gateway still waits for a late answer after its timeout, or 0 if it does not.
    let listens_us = fail.listens_us;
    if listens_us > 0 {
        // `is_late` says that this failure is the late answer, so a message cannot have both.
        if fail.is_late || listens_us > u64::from(LISTEN_MAX_MS) * 1_000 {
            return Err(WireError::OutOfRange("listens_us"));
        }
        return Ok(Timing::TimedOut { listens: Duration::from_micros(listens_us) });
    }

    if fail.is_late {
        Ok(Timing::Late)
    } else if fail.has_hung_up {
        Ok(Timing::HungUp)
    } else {
        Ok(Timing::InTime)
    }
}

fn decode_retry_after(retry_after_us: u64) -> Decoded<Duration> {
    if retry_after_us > u64::from(RETRY_AFTER_MAX_S) * 1_000_000 {
        return Err(WireError::OutOfRange("retry_after_us"));
    }
    Ok(Duration::from_micros(retry_after_us))
}
