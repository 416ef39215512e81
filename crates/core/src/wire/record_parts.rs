//! Encodes and decodes the parts that operations and records share: fingerprints, terms and
//! subjects.
//!
//! A *candidate* is a request's fingerprint with the key for the upstream. *Terms* are the rule's
//! settings that are stored with a key. A *subject* says whose key it is, and for which request.

use std::time::Duration;

use super::checks::{Decoded, fixed, long_text, optional_fixed, text};
use super::mask::{decode_mask, encode_mask};
use super::session::{decode_session, encode_session};
use super::{WireError, state_v1 as wire};
use crate::bounds::{ATTEMPTS_MAX, LEASE_MAX_MS, LEASE_MIN_MS, TTL_MAX_S};
use crate::fingerprint::parts::{DIGESTS, HEADERS_MAX};
use crate::fingerprint::{Candidate, Fingerprint, PartDigests};
use crate::record::order::OrderDigest;
use crate::record::{OnAmbiguous, Strangers, Subject, SubjectKind, Terms};
use crate::retention::strangers::KEYS_MAX_LIMIT;
use crate::time::micros;

pub(super) fn encode_fingerprint(fingerprint: Fingerprint) -> wire::Fingerprint {
    wire::Fingerprint {
        version: fingerprint.version,
        secret: fingerprint.secret,
        digest: fingerprint.digest.to_vec(),
    }
}

pub(super) fn decode_fingerprint(fingerprint: wire::Fingerprint) -> Decoded<Fingerprint> {
    Ok(Fingerprint {
        version: fingerprint.version,
        secret: text(fingerprint.secret, "secret")?,
        digest: fixed(&fingerprint.digest, "digest")?,
    })
}

pub(super) fn encode_candidate(candidate: Candidate) -> wire::Candidate {
    let PartDigests { digests, headers } = candidate.parts;
    let header_digests =
        headers.into_iter().map(|(name, digest)| wire::HeaderDigest { name, digest });
    wire::Candidate {
        part_digests: digests,
        header_digests: header_digests.collect(),
        fingerprint: Some(encode_fingerprint(candidate.fingerprint)),
        upstream_key: candidate.upstream_key,
        recipe: candidate.recipe,
    }
}

pub(super) fn decode_candidate(candidate: Option<wire::Candidate>) -> Decoded<Candidate> {
    let candidate = candidate.ok_or(WireError::Missing("candidate"))?;
    let fingerprint = candidate.fingerprint.ok_or(WireError::Missing("fingerprint"))?;
    if candidate.part_digests.len() > DIGESTS || candidate.header_digests.len() > HEADERS_MAX {
        return Err(WireError::OutOfRange("part_digests"));
    }
    let mut headers = Vec::new();
    for wire::HeaderDigest { name, digest } in candidate.header_digests {
        headers.push((text(name, "header_digests")?, digest));
    }
    Ok(Candidate {
        parts: PartDigests { digests: candidate.part_digests, headers },
        fingerprint: decode_fingerprint(fingerprint)?,
        upstream_key: text(candidate.upstream_key, "upstream_key")?,
        recipe: candidate.recipe,
    })
}

pub(super) fn encode_terms(terms: Terms) -> wire::Terms {
    let on_ambiguous = match terms.on_ambiguous {
        OnAmbiguous::Reexecute => wire::OnAmbiguous::Reexecute,
        // `Ask` travels as `Hold` with the flag `asks`, so a server that does not know it holds.
        OnAmbiguous::Ask | OnAmbiguous::Hold => wire::OnAmbiguous::Hold,
    };
    wire::Terms {
        on_ambiguous: on_ambiguous.into(),
        asks: terms.on_ambiguous == OnAmbiguous::Ask,
        attempts_max: terms.attempts_max,
        lease_us: micros(terms.lease),
        ttl_us: micros(terms.ttl),
        held_ttl_us: micros(terms.held_ttl),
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

/// Decodes the rule's settings that a filter has sent, and checks them against the configuration's
/// limits.
pub(super) fn decode_terms_in_bounds(terms: Option<wire::Terms>) -> Decoded<Terms> {
    let terms = decode_terms(terms)?;

    let is_in_bounds = (1..=ATTEMPTS_MAX).contains(&terms.attempts_max)
        && (Duration::from_millis(LEASE_MIN_MS)..=Duration::from_millis(LEASE_MAX_MS))
            .contains(&terms.lease)
        && terms.ttl <= Duration::from_secs(TTL_MAX_S)
        && terms.held_ttl <= Duration::from_secs(TTL_MAX_S);
    if !is_in_bounds {
        return Err(WireError::OutOfRange("terms"));
    }

    Ok(terms)
}

/// Decodes a rule's settings from a record or a reply, without checking their upper limits.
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
        lease: Duration::from_micros(terms.lease_us),
        ttl: Duration::from_micros(terms.ttl_us),
        held_ttl: Duration::from_micros(terms.held_ttl_us),
        strangers: terms.strangers.map(Into::into),
        derives_key: terms.derives_key,
        second_person: terms.second_person,
        label_repeats: terms.label_repeats,
        outcomes: terms.outcomes,
    })
}

pub(super) fn encode_subject(subject: Subject) -> wire::Subject {
    let mut message = wire::Subject {
        namespace: subject.namespace,
        rule: subject.rule,
        client: subject.client,
        key: subject.key,
        host: subject.host,
        request: subject.request,
        request_host: subject.request_host,
        request_id: subject.request_id,
        label: subject.label,
        mask: subject.mask.map(|mask| encode_mask(*mask)).unwrap_or_default(),
        outcomes: subject.outcomes.map(Into::into),
        own_hosts: subject.own_hosts.map(Into::into),
        key_header: subject.key_header.map(Into::into),
        compares_credential: subject.compares_credential,
        is_resent: subject.is_resent,
        scope: subject.scope.map(Vec::from).unwrap_or_default(),
        ..Default::default()
    };

    match subject.kind {
        SubjectKind::Key => {}
        SubjectKind::Order { digest, lower_case } => {
            message.order = digest.0.to_vec();
            message.lower_case_order = lower_case.map(|order| order.0.to_vec()).unwrap_or_default();
        }
        SubjectKind::Session(request) => {
            message.is_session = true;
            message.session = encode_session(request, None);
        }
    }
    message
}

pub(super) fn decode_subject(subject: Option<wire::Subject>) -> Decoded<Subject> {
    let subject = subject.ok_or(WireError::Missing("subject"))?;
    Ok(Subject {
        kind: decode_subject_kind(&subject)?,
        namespace: text(subject.namespace, "namespace")?,
        rule: text(subject.rule, "rule")?,
        client: text(subject.client, "client")?,
        key: text(subject.key, "key")?,
        host: text(subject.host, "host")?,
        request: text(subject.request, "request")?,
        request_host: text(subject.request_host, "request_host")?,
        request_id: text(subject.request_id, "request_id")?,
        label: text(subject.label, "label")?,
        scope: optional_fixed(&subject.scope, "scope")?,
        mask: decode_mask(&subject.mask)?,
        outcomes: long_text(subject.outcomes, "outcomes")?,
        own_hosts: long_text(subject.own_hosts, "own_hosts")?,
        key_header: long_text(subject.key_header, "key_header")?,
        compares_credential: subject.compares_credential,
        is_resent: subject.is_resent,
    })
}

/// A subject cannot be both a session and an order, and the order wins.
fn decode_subject_kind(subject: &wire::Subject) -> Decoded<SubjectKind> {
    if let Some(digest) = decode_order(&subject.order)? {
        let lower_case = decode_order(&subject.lower_case_order)?;
        Ok(SubjectKind::Order { digest, lower_case })
    } else if subject.is_session {
        Ok(SubjectKind::Session(decode_session(&subject.session)?))
    } else {
        Ok(SubjectKind::Key)
    }
}

pub(super) fn decode_order(digest: &[u8]) -> Decoded<Option<OrderDigest>> {
    Ok(optional_fixed(digest, "order")?.map(OrderDigest))
}
