//! Retries that meet a changed rule, a data loss, or an earlier request that may be forged.

use std::time::Duration;

use super::fixture::*;
use crate::operation::{Claim, Reply, Timing, Verdict};
use crate::record::Subject;
use crate::transition::forgery::gives_way;
use crate::transition::swap::grant_lease;

#[test]
fn data_loss_suspends_a_retry_only_if_its_rule_is_configured_to_stop_after_data_loss() {
    for (heeds_loss, has_loss) in [(true, true), (true, false), (false, true)] {
        let (mut store, _) = retryable(REEXECUTE);
        store.env.has_loss = has_loss;
        let reply = store.claim(Claim { heeds_loss, ..claim(2, REEXECUTE) });
        assert_eq!(reply == Reply::Suspended, heeds_loss && has_loss, "{reply:?}");
    }
}

#[test]
fn a_fingerprint_with_another_secret_counts_as_key_reuse_only_for_another_method_or_path() {
    for (request, rule, verdict) in [
        ("POST /refunds", "payments", Verdict::Mismatch(Vec::new())),
        ("POST /payments", "renamed", Verdict::RuleChanged),
        ("", "refunds", Verdict::Mismatch(Vec::new())),
        ("", "payments", Verdict::RuleChanged),
    ] {
        let subject = Subject { request: request.to_owned(), rule: rule.to_owned(), ..subject() };
        let mut retry = Claim { subject, ..claim(2, HOLD) };
        retry.candidates[0].fingerprint.secret = "2027-01".to_owned();
        assert_eq!(live(HOLD).0.claim(retry), Reply::NotClaimed(verdict), "{request} {rule}");
    }
}

#[test]
fn a_retry_stores_its_rules_outcomes_setting_and_never_erases_the_stored_setting() {
    let outcomes = Some(r#"{"declined":[200]}"#.into());
    let (mut store, _) = retryable(REEXECUTE);
    let subject = Subject { outcomes: outcomes.clone(), ..subject() };
    granted(store.claim(Claim { subject, ..claim(2, REEXECUTE) }));
    store.pass(LEASE);
    store.claimed(3, REEXECUTE);
    assert_eq!(store.the_record().subject.outcomes, outcomes);
}

#[test]
fn a_webhook_takes_over_a_possibly_forged_requests_key_only_if_the_key_allows_a_retry() {
    for (place, ((store, _), expected)) in [
        (retryable(HOLD), true),
        (lost(REEXECUTE), true),
        (live(REEXECUTE), false),
        (lost(HOLD), false),
        (held(), false),
        (completed(), false),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(gives_way(store.the_record(), &store.env), expected, "{place}");
    }
}

#[test]
fn a_key_remembers_that_an_unknown_outcome_blocked_it_after_the_service_reports_no_effect() {
    let (mut store, ticket) = live(ASK);
    store.unknown(&ticket, Timing::InTime, Some(500));
    assert!(store.the_record().attempts.was_held);
    store.close();
    assert!(store.state() == "retryable" && store.the_record().attempts.was_held);
}

#[test]
fn a_reply_takes_its_remaining_lease_from_the_record_only_if_the_key_is_running() {
    for ((store, _), lease_left_us) in
        [(live(HOLD), LEASE), (completed(), Duration::from_micros(5))]
    {
        let mut reply = Reply::Renewed { lease_left: Duration::from_micros(5) };
        grant_lease(&mut reply, store.the_record(), &store.env);
        assert_eq!(reply, Reply::Renewed { lease_left: lease_left_us });
    }
}
