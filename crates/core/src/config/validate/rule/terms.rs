//! Checks the settings that are stored with each key: its lease, its retention and its attempts.
//!
//! A *lease* is how long a gateway owns a key without renewing its claim. A *held* key has an
//! unknown outcome and blocks its retries, and `held_ttl_s` is its retention.

use std::time::Duration;

use super::Field;
use crate::bounds::{ATTEMPTS_MAX, LEASE_MAX_MS, LEASE_MIN_MS, TTL_MAX_S};
use crate::config::{Execute, Rule, UpstreamKey, raw};
use crate::questions::PATIENCE;
use crate::record::{OnAmbiguous, Terms};
use crate::time::micros;

pub(super) fn terms(rule: &Field<'_>, raw: &raw::Rule) -> Terms {
    let raw::Rule { lease_ms, ttl_s, held_ttl_s, .. } = *raw;
    rule.at("lease_ms").range(lease_ms, LEASE_MIN_MS, LEASE_MAX_MS);
    let is_ttl_valid = rule.at("ttl_s").range(ttl_s, 1, TTL_MAX_S);
    rule.at("held_ttl_s").range(held_ttl_s, 1, TTL_MAX_S);
    rule.at("retry.attempts_max").range(raw.retry.attempts_max, 1, ATTEMPTS_MAX);

    if is_ttl_valid && lease_ms > ttl_s * 1_000 {
        rule.at("lease_ms").error(format!(
            "{lease_ms} ms is longer than ttl_s ({ttl_s} s). Decrease lease_ms or increase ttl_s"
        ));
    }
    if is_ttl_valid && held_ttl_s < ttl_s {
        rule.at("held_ttl_s").error(format!(
            "{held_ttl_s} s is less than ttl_s ({ttl_s} s). Stuck keys must not expire before others"
        ));
    }

    Terms {
        on_ambiguous: raw.on_ambiguous,
        attempts_max: raw.retry.attempts_max,
        lease: Duration::from_millis(lease_ms),
        ttl: Duration::from_secs(ttl_s),
        held_ttl: Duration::from_secs(held_ttl_s),
        // This depends on the client, so `Rule::terms_for` sets it for each request.
        strangers: None,
        derives_key: Some(raw.key.upstream != Some(UpstreamKey::Client)),
        second_person: raw.second_person,
        label_repeats: raw.label_repeats,
        // The checksum of `outcomes`. The caller sets it for the rules that need it.
        outcomes: 0,
    }
}

/// Checks that `held_ttl_s` outlasts the time in which the server asks the service about an unknown
/// outcome. Clients keep retrying meanwhile. If the key expired, their next retry would run again.
pub(super) fn check_time_to_ask(field: &Field<'_>, rule: &Rule) {
    if rule.terms.on_ambiguous != OnAmbiguous::Ask {
        return;
    }

    let listen = match rule.execute {
        Execute::Detached { listen_ms, .. } => Duration::from_millis(listen_ms.into()),
        Execute::Attached => Duration::ZERO,
    };

    // Keep the key while the server asks the upstream about its unknown outcome, and as long again
    // to tell clients to stop retrying.
    let needed_s = micros(listen + 2 * PATIENCE).div_ceil(1_000_000);
    let held_ttl_s = rule.terms.held_ttl.as_secs();
    if held_ttl_s < needed_s {
        field.at("held_ttl_s").error(format!(
            "{held_ttl_s} s is too short for on_ambiguous `ask`. A key could expire while its \
             client is told to retry, and the request would run again. Use at least {needed_s} s"
        ));
    }
}
