//! Converts between the core's types and the messages of filter and server.

use prost::Message as _;

use super::budgets::{decode_budget, decode_over_budget, encode_budget, encode_over_budget};
use super::checks::{
    Decoded, execution, fence, fixed, long_text, micros, optional_status, status, text,
};
use super::deprecated::replies::refusal_for_any_filter;
use super::deprecated::results::give_older_result_its_kind;
use super::final_kind::{decode_kind, encode_kind};
use super::mask::{decode_mask, encode_mask};
use super::session::{decode_session, encode_session};
use super::{
    CANDIDATES_MAX, OperationResult, PREVIOUS_MAX, PROTOCOL, WireError, deprecated,
    state_v1 as wire,
};
use crate::bounds::{
    ATTEMPTS_MAX, CLAIM_CANDIDATES_MAX, LEASE_MAX_MS, LEASE_MIN_MS, LISTEN_MAX_MS,
    RETRY_AFTER_MAX_S, TTL_MAX_S,
};
use crate::budget::Budget;
use crate::fingerprint::{Candidate, Fingerprint};
use crate::http::syntax::is_valid;
use crate::key::identity::Identity;
use crate::operation::{
    Claim, Claimed, Detour, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Timing,
    Verdict,
};
use crate::record::order::OrderDigest;
use crate::record::{
    CompletedBy, FinalKind, LocationDigest, OnAmbiguous, Outcome, Redirect, Response, Sealed,
    Strangers, Subject, Terms,
};
use crate::retention::strangers::KEYS_MAX_LIMIT;
use crate::time::StoreTime;

/// The first version of the protocol with cooldowns.
const PROTOCOL_OF_COOLDOWNS: u32 = 1;

// === operations ===

/// Encodes a filter's operation as a protobuf message. `None` for an operator's operation.
#[must_use]
pub fn encode_operation(operation: Operation) -> Option<wire::Operation> {
    let Event::Filter { void_after, event } = operation.event else { return None };
    let needs_protocol = if event.subject().has_cooldown() { PROTOCOL_OF_COOLDOWNS } else { 0 };
    // A server before 0.6.0 would misread these operations, so they get a form that it refuses.
    let needs_newer_server = event.subject().needs_newer_server()
        || event.subject().order.is_some()
        || matches!(event, FilterEvent::Fail(_));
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
    };
    let message =
        wire::Operation { void_after_us: void_after.0, kind: Some(kind), ..Default::default() };
    if needs_protocol > 0 {
        let versioned = message.encode_to_vec();
        return Some(wire::Operation { needs_protocol, versioned, ..Default::default() });
    }
    if needs_newer_server {
        return Some(wire::Operation {
            for_newer_server: message.encode_to_vec(),
            ..Default::default()
        });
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
    let wrappers = [&message.versioned, &message.on_order, &message.for_newer_server];
    let inner = wrappers.into_iter().find(|inner| !inner.is_empty());
    if let Some(inner) = inner {
        message = wire::Operation::decode(inner.as_slice())
            .map_err(|error| WireError::Undecodable(error.to_string()))?;
    }
    if !message.identity.is_empty() {
        return Err(WireError::OldFilter);
    }
    let mut event = match message.kind.ok_or(WireError::Missing("kind"))? {
        wire::operation::Kind::Claim(claim) => FilterEvent::Claim(decode_claim(claim)?),
        wire::operation::Kind::Renew(renew) => FilterEvent::Renew(decode_ticket(renew.ticket)?),
        wire::operation::Kind::Complete(complete) => {
            let ticket = decode_ticket(complete.ticket)?;
            let mut outcome = complete.outcome.ok_or(WireError::Missing("outcome"))?;
            give_older_result_its_kind(
                &mut outcome,
                CompletedBy::Execution(ticket.execution),
                &ticket.subject,
            );
            FilterEvent::Complete { ticket, outcome: decode_sealed(outcome)? }
        }
        wire::operation::Kind::Fail(fail) => FilterEvent::Fail(decode_fail(fail)?),
    };
    let void_after = StoreTime(message.void_after_us);
    event.apply_masks();
    let identity = Identity::of(event.subject());
    Ok(Operation { identity, event: Event::Filter { void_after, event } })
}

pub(super) fn encode_claim(claim: Claim) -> wire::Claim {
    wire::Claim {
        execution: claim.execution.0.to_vec(),
        candidates: claim.candidates.into_iter().map(encode_candidate).collect(),
        terms: Some(encode_terms(claim.terms)),
        subject: Some(encode_subject(claim.subject)),
        previous: claim.previous.into_iter().map(encode_subject).collect(),
        gateway: claim.gateway,
        budget: encode_budget(claim.budget),
        waited: claim.waited,
        age_us: claim.age_us,
        heeds_loss: claim.heeds_loss,
        deliveries: if claim.omits_deliveries {
            vec![Vec::new()]
        } else {
            claim.deliveries.into_iter().map(Vec::from).collect()
        },
    }
}

pub(super) fn decode_claim(claim: wire::Claim) -> Decoded<Claim> {
    if claim.candidates.is_empty() || claim.candidates.len() > CLAIM_CANDIDATES_MAX {
        return Err(WireError::OutOfRange("candidates"));
    }
    if claim.previous.len() > PREVIOUS_MAX {
        return Err(WireError::OutOfRange("previous"));
    }
    let candidates = claim.candidates.into_iter().map(|it| decode_candidate(Some(it)));
    let omits_deliveries = matches!(&claim.deliveries[..], [only] if only.is_empty());
    let deliveries_max = if omits_deliveries { 0 } else { 3 * CANDIDATES_MAX };
    let deliveries = claim.deliveries.iter().take(deliveries_max).map(|it| fixed(it, "deliveries"));
    Ok(Claim {
        execution: execution(&claim.execution)?,
        candidates: candidates.collect::<Decoded<_>>()?,
        terms: decode_rule(claim.terms)?,
        subject: decode_subject(claim.subject)?,
        previous: claim
            .previous
            .into_iter()
            .map(Some)
            .map(decode_subject)
            .collect::<Decoded<_>>()?,
        gateway: text(claim.gateway, "gateway")?,
        budget: decode_budget(claim.budget)?,
        waited: claim.waited,
        age_us: claim.age_us,
        heeds_loss: claim.heeds_loss,
        deliveries: deliveries.collect::<Decoded<_>>()?,
        omits_deliveries,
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
        is_late: ticket.is_late,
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
        terms: decode_rule(ticket.terms)?,
        subject: decode_subject(ticket.subject)?,
        gateway: text(ticket.gateway, "gateway")?,
        is_late: ticket.is_late,
    })
}

pub(super) fn encode_fail(fail: Fail) -> wire::Fail {
    let kind = match fail.kind {
        FailKind::NeverSent => wire::FailKind::NeverSent,
        FailKind::NotDone | FailKind::NeedsHeader | FailKind::SendAgain | FailKind::Unavailable => {
            wire::FailKind::Retryable
        }
        FailKind::Ambiguous => wire::FailKind::Ambiguous,
    };
    let listens_us = match fail.timing {
        Timing::TimedOut { listens_us } => listens_us,
        Timing::InTime | Timing::HungUp | Timing::Late => 0,
    };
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
        retry_after_us: fail.retry_after_us,
        subject: Some(encode_subject(fail.subject)),
        listens_us,
        is_late: fail.timing == Timing::Late,
        send_again_status,
        has_hung_up: fail.timing == Timing::HungUp,
        is_unavailable: fail.kind == FailKind::Unavailable,
        is_not_done: matches!(fail.kind, FailKind::NotDone | FailKind::NeedsHeader),
    }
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
    let timing = match (fail.listens_us, fail.is_late) {
        (0, false) if fail.has_hung_up => Timing::HungUp,
        (0, false) => Timing::InTime,
        (0, true) => Timing::Late,
        (listens_us, false) if listens_us <= u64::from(LISTEN_MAX_MS) * 1_000 => {
            Timing::TimedOut { listens_us }
        }
        (_, _) => return Err(WireError::OutOfRange("listens_us")),
    };
    Ok(Fail {
        execution: execution(&fail.execution)?,
        fence: fence(fail.fence)?,
        fingerprint: fail.fingerprint.map(decode_fingerprint).transpose()?,
        kind,
        status,
        retry_after_us: Some(fail.retry_after_us)
            .filter(|us| *us <= u64::from(RETRY_AFTER_MAX_S) * 1_000_000)
            .ok_or(WireError::OutOfRange("retry_after_us"))?,
        subject: decode_subject(fail.subject)?,
        timing,
    })
}

// === parts ===

fn encode_fingerprint(fingerprint: Fingerprint) -> wire::Fingerprint {
    wire::Fingerprint {
        version: fingerprint.version,
        secret: fingerprint.secret,
        digest: fingerprint.digest.to_vec(),
    }
}

fn decode_fingerprint(fingerprint: wire::Fingerprint) -> Decoded<Fingerprint> {
    Ok(Fingerprint {
        version: fingerprint.version,
        secret: text(fingerprint.secret, "secret")?,
        digest: fixed(&fingerprint.digest, "digest")?,
    })
}

pub(super) fn encode_candidate(candidate: Candidate) -> wire::Candidate {
    wire::Candidate {
        fingerprint: Some(encode_fingerprint(candidate.fingerprint)),
        derived_key: candidate.derived_key,
        recipe: candidate.recipe,
    }
}

pub(super) fn decode_candidate(candidate: Option<wire::Candidate>) -> Decoded<Candidate> {
    let candidate = candidate.ok_or(WireError::Missing("candidate"))?;
    let fingerprint = candidate.fingerprint.ok_or(WireError::Missing("fingerprint"))?;
    Ok(Candidate {
        fingerprint: decode_fingerprint(fingerprint)?,
        derived_key: text(candidate.derived_key, "derived_key")?,
        recipe: candidate.recipe,
    })
}

pub(super) fn encode_terms(terms: Terms) -> wire::Terms {
    let on_ambiguous = match terms.on_ambiguous {
        OnAmbiguous::Reexecute => wire::OnAmbiguous::Reexecute,
        OnAmbiguous::Ask | OnAmbiguous::Hold => wire::OnAmbiguous::Hold,
    };
    wire::Terms {
        on_ambiguous: on_ambiguous.into(),
        asks: terms.on_ambiguous == OnAmbiguous::Ask,
        attempts_max: terms.attempts_max,
        lease_us: terms.lease_us,
        ttl_us: terms.ttl_us,
        held_ttl_us: terms.held_ttl_us,
        strangers: terms.strangers.map(Into::into),
        derives_key: terms.derives_key,
        second_person: terms.second_person,
        label_repeats: terms.label_repeats,
        outcomes: terms.outcomes,
    }
}

impl From<Strangers> for wire::Strangers {
    fn from(Strangers { keys_max, is_certain, are_events }: Strangers) -> Self {
        Self { keys_max, is_certain, are_events }
    }
}

impl From<wire::Strangers> for Strangers {
    fn from(wire::Strangers { keys_max, is_certain, are_events }: wire::Strangers) -> Self {
        Self { keys_max: keys_max.clamp(1, KEYS_MAX_LIMIT), is_certain, are_events }
    }
}

/// Decodes the rule's settings that a filter has sent, and checks them against the configuration's limits.
fn decode_rule(terms: Option<wire::Terms>) -> Decoded<Terms> {
    let terms = decode_terms(terms)?;
    let limits = [
        (terms.attempts_max.into(), 1, ATTEMPTS_MAX.into()),
        (terms.lease_us, LEASE_MIN_MS * 1_000, LEASE_MAX_MS * 1_000),
        (terms.ttl_us, 0, TTL_MAX_S * 1_000_000),
        (terms.held_ttl_us, 0, TTL_MAX_S * 1_000_000),
    ];
    if limits.iter().any(|(it, min, max)| !(min..=max).contains(&it)) {
        return Err(WireError::OutOfRange("terms"));
    }
    Ok(terms)
}

pub(super) fn decode_terms(terms: Option<wire::Terms>) -> Decoded<Terms> {
    let terms = terms.ok_or(WireError::Missing("terms"))?;
    let on_ambiguous = match terms.on_ambiguous() {
        wire::OnAmbiguous::Unspecified => return Err(WireError::OutOfRange("on_ambiguous")),
        wire::OnAmbiguous::Reexecute => OnAmbiguous::Reexecute,
        wire::OnAmbiguous::Hold if terms.asks => OnAmbiguous::Ask,
        wire::OnAmbiguous::Hold => OnAmbiguous::Hold,
    };
    if terms.attempts_max == 0 || terms.lease_us == 0 {
        return Err(WireError::OutOfRange("terms"));
    }
    Ok(Terms {
        on_ambiguous,
        attempts_max: terms.attempts_max,
        lease_us: terms.lease_us,
        ttl_us: terms.ttl_us,
        held_ttl_us: terms.held_ttl_us,
        strangers: terms.strangers.map(Into::into),
        derives_key: terms.derives_key,
        second_person: terms.second_person,
        label_repeats: terms.label_repeats,
        outcomes: terms.outcomes,
    })
}

pub(super) fn encode_subject(subject: Subject) -> wire::Subject {
    wire::Subject {
        namespace: subject.namespace,
        rule: subject.rule,
        client: subject.client,
        key: subject.key,
        host: subject.host,
        request: subject.request,
        request_id: subject.request_id,
        label: subject.label,
        is_session: subject.is_session,
        mask: subject.mask.map(|mask| encode_mask(*mask)).unwrap_or_default(),
        outcomes: subject.outcomes.map(Into::into),
        own_hosts: subject.own_hosts.map(Into::into),
        key_header: subject.key_header.map(Into::into),
        session: subject.session.map(|request| encode_session(*request)).unwrap_or_default(),
        scope: subject.scope.map(Vec::from).unwrap_or_default(),
        order: subject.order.map(|order| order.0.to_vec()).unwrap_or_default(),
        lower_case_order: subject
            .lower_case_order
            .map(|order| order.0.to_vec())
            .unwrap_or_default(),
    }
}

pub(super) fn decode_subject(subject: Option<wire::Subject>) -> Decoded<Subject> {
    let subject = subject.ok_or(WireError::Missing("subject"))?;
    Ok(Subject {
        namespace: text(subject.namespace, "namespace")?,
        rule: text(subject.rule, "rule")?,
        client: text(subject.client, "client")?,
        key: text(subject.key, "key")?,
        host: text(subject.host, "host")?,
        request: text(subject.request, "request")?,
        request_id: text(subject.request_id, "request_id")?,
        label: text(subject.label, "label")?,
        scope: match subject.scope.as_slice() {
            [] => None,
            scope => Some(fixed(scope, "scope")?),
        },
        is_session: subject.is_session && subject.order.is_empty(),
        mask: decode_mask(&subject.mask)?,
        outcomes: long_text(subject.outcomes, "outcomes")?,
        own_hosts: long_text(subject.own_hosts, "own_hosts")?,
        key_header: long_text(subject.key_header, "key_header")?,
        session: decode_session(&subject.session)?,
        order: decode_order(&subject.order)?,
        lower_case_order: decode_order(&subject.lower_case_order)?.map(Box::new),
    })
}

pub(super) fn decode_order(digest: &[u8]) -> Decoded<Option<OrderDigest>> {
    if digest.is_empty() { Ok(None) } else { Ok(Some(OrderDigest(fixed(digest, "order")?))) }
}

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
    } = sealed;
    let redirect = redirect.map(|it| [it.from, it.to].concat()).unwrap_or_default();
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
        is_said_declined: kind == FinalKind::Declined,
        kind: encode_kind(kind).into(),
        yields_to_other_key,
        missing_condition: missing_condition.map(Into::into),
        only_for: only_for.map(|digest| digest.to_vec()).unwrap_or_default(),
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
        redirect: match sealed.redirect.split_first_chunk() {
            Some((from, to)) => {
                Some(Box::new(Redirect { from: *from, to: fixed(to, "redirect")? }))
            }
            None => None,
        },
        location: if sealed.location.is_empty() {
            None
        } else {
            Some(Box::new(LocationDigest(fixed(&sealed.location, "location")?)))
        },
        shows_no_work: sealed.shows_no_work,
        missing_condition: long_text(sealed.missing_condition, "missing_condition")?,
        yields_to_other_key: sealed.yields_to_other_key,
        only_for: if sealed.only_for.is_empty() {
            None
        } else {
            Some(Box::new(fixed(&sealed.only_for, "only_for")?))
        },
    })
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
            if !response.headers.iter().all(|it| is_valid(&it.name, &it.value)) {
                return Err(WireError::OutOfRange("headers"));
            }
            Outcome::Response(Response {
                status: status(response.status)?,
                headers: response.headers.into_iter().map(|it| (it.name, it.value)).collect(),
                body: response.body,
                made_for: response.made_for,
            })
        }
        wire::outcome::Kind::Tombstone(tombstone) => Outcome::Tombstone {
            status: status(tombstone.status)?,
            location: Some(tombstone.location)
                .filter(|location| !location.is_empty() && is_valid("location", location)),
        },
    })
}

// === replies ===

/// Encodes the server's reply to a filter. A reply that is meant for an operator becomes `Failed`.
#[must_use]
pub fn encode_reply(reply: Reply) -> wire::Result {
    let kind = match reply {
        Reply::Claimed(claimed) => wire::result::Kind::Claimed(wire::Claimed {
            fence: claimed.fence.0,
            attempt: claimed.attempt,
            sent: claimed.sent,
            lease_left_us: claimed.lease_left_us,
            candidate: Some(encode_candidate(claimed.candidate)),
            terms: Some(encode_terms(claimed.terms)),
            earlier_may_have_succeeded: (claimed.attempt > 1)
                .then_some(claimed.earlier_may_have_succeeded),
            earlier_may_have_acted: claimed.earlier_may_have_acted,
            may_meet_open_call: claimed.may_meet_open_call,
        }),
        Reply::NotClaimed(verdict @ (Verdict::RuleChanged | Verdict::Observed { .. })) => {
            refusal_for_any_filter(encode_verdict(verdict), None)
        }
        Reply::ClaimAgain(Detour::Order(Some(order))) => {
            refusal_for_any_filter(encode_verdict(Verdict::RuleChanged), Some(order))
        }
        Reply::ClaimAgain(Detour::Order(None)) => wire::result::Kind::WithoutOrder(true),
        Reply::ClaimAgain(Detour::OrderName { index, rule, request }) => {
            let index = index as u32;
            wire::result::Kind::OtherOrderName(wire::OtherOrderName { index, rule, request })
        }
        Reply::ClaimAgain(Detour::Name(at)) => wire::result::Kind::OtherName(at as u32),
        Reply::ClaimAgain(Detour::Deliveries) => wire::result::Kind::WithDeliveries(true),
        Reply::ClaimAgain(Detour::FirstFraming) => wire::result::Kind::FirstFraming(true),
        Reply::ClaimAgain(Detour::Host(host)) => wire::result::Kind::OtherHost(host),
        Reply::NotClaimed(verdict) => wire::result::Kind::Refused(encode_verdict(verdict)),
        Reply::Renewed { lease_left_us } => {
            wire::result::Kind::Renewed(wire::Renewed { lease_left_us })
        }
        Reply::Reported => wire::result::Kind::Settled(wire::Settled {}),
        Reply::Fenced(verdict) => wire::result::Kind::Fenced(encode_verdict(verdict)),
        Reply::Gone => wire::result::Kind::Gone(wire::Gone {}),
        Reply::Void => wire::result::Kind::Void(wire::Void {}),
        Reply::Suspended => wire::result::Kind::Failed(wire::Failed {
            why: "the store has lost data, and the rule's `on_store_loss` is `reject`. See \
                  `latchkey store check`"
                .to_owned(),
            ..wire::Failed::default()
        }),
        Reply::Full => wire::result::Kind::Failed(wire::Failed {
            why: deprecated::texts::RULE_FULL.to_owned(),
            code: wire::FailureCode::RuleFull.into(),
        }),
        Reply::NeedsRetryToken(_) => wire::result::Kind::Alone(wire::Alone { unpaid: true }),
        Reply::Operator(_) => wire::result::Kind::Failed(wire::Failed {
            why: "the state endpoint only accepts operations of filters".to_owned(),
            ..wire::Failed::default()
        }),
    };
    wire::Result { kind: Some(kind), ..wire::Result::default() }
}

/// Decodes the server's result for one operation.
///
/// # Errors
/// If it is invalid. The operation's result is unknown then.
pub fn decode_result(result: wire::Result) -> Decoded<OperationResult> {
    let reply = match result.kind.ok_or(WireError::Missing("result"))? {
        wire::result::Kind::Claimed(claimed) => Reply::Claimed(Claimed {
            fence: fence(claimed.fence)?.ok_or(WireError::Missing("fence"))?,
            attempt: claimed.attempt,
            sent: claimed.sent,
            earlier_may_have_succeeded: claimed.earlier_may_have_succeeded(),
            earlier_may_have_acted: claimed.earlier_may_have_acted,
            may_meet_open_call: claimed.may_meet_open_call,
            repeated: false,
            lease_left_us: micros(claimed.lease_left_us, "lease_left_us")?,
            candidate: decode_candidate(claimed.candidate)?,
            terms: decode_terms(claimed.terms)?,
        }),
        wire::result::Kind::WithDeliveries(_) => Reply::ClaimAgain(Detour::Deliveries),
        wire::result::Kind::FirstFraming(_) => Reply::ClaimAgain(Detour::FirstFraming),
        wire::result::Kind::OtherName(at) => Reply::ClaimAgain(Detour::Name(at as usize)),
        wire::result::Kind::OtherHost(host) => Reply::ClaimAgain(Detour::Host(text(host, "host")?)),
        wire::result::Kind::WithoutOrder(_) => Reply::ClaimAgain(Detour::Order(None)),
        wire::result::Kind::OtherOrderName(wire::OtherOrderName { index, rule, request }) => {
            Reply::ClaimAgain(Detour::OrderName { index: index as usize, rule, request })
        }
        wire::result::Kind::Unreadable(it) if !it.order.is_empty() => {
            Reply::ClaimAgain(Detour::Order(decode_order(&it.order)?))
        }
        wire::result::Kind::Refused(verdict) => Reply::NotClaimed(decode_verdict(verdict)?),
        wire::result::Kind::Renewed(renewed) => {
            Reply::Renewed { lease_left_us: micros(renewed.lease_left_us, "lease_left_us")? }
        }
        wire::result::Kind::Settled(_) => Reply::Reported,
        wire::result::Kind::Fenced(verdict) => Reply::Fenced(decode_verdict(verdict)?),
        wire::result::Kind::Gone(_) => Reply::Gone,
        wire::result::Kind::Void(_) => Reply::Void,
        wire::result::Kind::Unreadable(it) => match it.verdict.map(decode_verdict) {
            Some(Ok(verdict)) => Reply::NotClaimed(verdict),
            Some(Err(_)) | None => return Ok(OperationResult::Unreadable(it.why)),
        },
        wire::result::Kind::Alone(wire::Alone { unpaid: true }) => {
            Reply::NeedsRetryToken(Budget::default())
        }
        wire::result::Kind::Alone(_) => return Ok(OperationResult::Alone),
        wire::result::Kind::Failed(failed) => match failed.code() {
            wire::FailureCode::RuleFull => Reply::Full,
            wire::FailureCode::ServerTooOld | wire::FailureCode::Unspecified => {
                return Ok(OperationResult::Failed(failed.why));
            }
        },
    };
    Ok(OperationResult::Reply(reply))
}

fn encode_verdict(verdict: Verdict) -> wire::Verdict {
    let status = |status: Option<u16>| status.map_or(0, u32::from);
    let kind = match verdict {
        Verdict::InProgress { age_us, lease_left_us } => {
            wire::verdict::Kind::InProgress(wire::InProgress { age_us, lease_left_us })
        }
        Verdict::Completed(outcome) => wire::verdict::Kind::Completed(encode_sealed(outcome)),
        Verdict::RetryLater { after_us } => {
            wire::verdict::Kind::RetryLater(wire::RetryLater { after_us })
        }
        Verdict::Exhausted { last_status } => {
            wire::verdict::Kind::Exhausted(wire::Exhausted { last_status: status(last_status) })
        }
        Verdict::Held { last_status } => wire::verdict::Kind::Held(wire::Held {
            last_status: status(last_status),
            is_asking: false,
            has_open_call: false,
        }),
        Verdict::Asking { last_status, has_open_call } => wire::verdict::Kind::Held(wire::Held {
            last_status: status(last_status),
            is_asking: true,
            has_open_call,
        }),
        Verdict::Mismatch => wire::verdict::Kind::Mismatch(wire::Mismatch {}),
        Verdict::RuleChanged => wire::verdict::Kind::RuleChanged(true),
        Verdict::Observed { status } => wire::verdict::Kind::Observed(status.into()),
        Verdict::OrderCompleted { status } => wire::verdict::Kind::OrderCompleted(status.into()),
        Verdict::MayHavePaid => wire::verdict::Kind::MayHavePaid(true),
        Verdict::Spent => wire::verdict::Kind::Spent(wire::Spent {}),
        Verdict::OverBudget { scope, denied, window_s } => {
            wire::verdict::Kind::OverBudget(encode_over_budget(scope, denied, window_s))
        }
    };
    wire::Verdict { kind: Some(kind) }
}

fn decode_verdict(verdict: wire::Verdict) -> Decoded<Verdict> {
    Ok(match verdict.kind.ok_or(WireError::Missing("verdict"))? {
        wire::verdict::Kind::InProgress(it) => {
            Verdict::InProgress { age_us: it.age_us, lease_left_us: it.lease_left_us }
        }
        wire::verdict::Kind::Completed(outcome) => Verdict::Completed(decode_sealed(outcome)?),
        wire::verdict::Kind::RetryLater(it) => Verdict::RetryLater { after_us: it.after_us },
        wire::verdict::Kind::Exhausted(it) => {
            Verdict::Exhausted { last_status: optional_status(it.last_status)? }
        }
        wire::verdict::Kind::Held(wire::Held { last_status, is_asking: true, has_open_call }) => {
            Verdict::Asking { last_status: optional_status(last_status)?, has_open_call }
        }
        wire::verdict::Kind::Held(it) => {
            Verdict::Held { last_status: optional_status(it.last_status)? }
        }
        wire::verdict::Kind::Mismatch(_) => Verdict::Mismatch,
        wire::verdict::Kind::RuleChanged(_) => Verdict::RuleChanged,
        wire::verdict::Kind::Observed(it) => Verdict::Observed { status: status(it)? },
        wire::verdict::Kind::OrderCompleted(it) => Verdict::OrderCompleted { status: status(it)? },
        wire::verdict::Kind::MayHavePaid(_) => Verdict::MayHavePaid,
        wire::verdict::Kind::Spent(_) => Verdict::Spent,
        wire::verdict::Kind::OverBudget(it) => decode_over_budget(it)?,
    })
}
