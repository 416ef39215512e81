//! Tests the warnings that an operator gets before deciding a stuck key, on records made by real transitions.

use std::time::Duration;

use super::fixture::{
    HOLD, REEXECUTE, SECOND, Store, completed, failure, held_by_lost_lease, live, lost, retryable,
};
use crate::doubt::{
    Case, Decision, Doubt, Evidence, Gap, MatchBy, OtherKey, OtherKeys, TimeRange, doubts,
};
use crate::key::identity::Identity;
use crate::label::{KEYS_MAX, LabelHistory, LabelledKey, Standing};
use crate::operation::{Fail, FailKind, FilterEvent, Timing};
use crate::record::FinalKind;
use crate::record::attempts::SERVICE_WORKS;
use crate::time::{StoreTime, micros};

const PAID: Decision = Decision::Resolve(FinalKind::Succeeded);
const DECLINED: Decision = Decision::Resolve(FinalKind::Declined);
const HOUR: Duration = Duration::from_hours(1);

const fn name(doubt: &Doubt) -> &'static str {
    match doubt {
        Doubt::StillWorking { .. } => "still working",
        Doubt::ServiceSaidDone => "said done",
        Doubt::OrderPaid => "order paid",
        Doubt::OtherKeySucceeded(_) => "other succeeded",
        Doubt::OtherKeyOpen(_) => "other open",
        Doubt::LineFitsOtherKey(_) => "line fits other",
        Doubt::EvidenceTooOld { .. } => "too old",
        Doubt::EvidenceUndated { .. } => "undated",
        Doubt::CannotCheck(_) => "cannot check",
    }
}

fn against(
    store: &Store,
    decision: Decision,
    evidence: Option<Evidence>,
    others: &OtherKeys,
) -> Vec<&'static str> {
    let case = Case { record: store.the_record(), decision, evidence, others };
    doubts(&case, store.env.now).iter().map(name).collect()
}

fn alone(store: &Store, decision: Decision) -> Vec<&'static str> {
    against(store, decision, None, &OtherKeys::default())
}

/// Another key with the same client, rule and label, which has just reached the payment state `standing`.
fn sibling(store: &Store, standing: Standing) -> OtherKey {
    OtherKey {
        shares: MatchBy::Label,
        is_same_namespace: true,
        is_same_client: true,
        is_same_rule: true,
        is_other_step: false,
        is_order: false,
        standing,
        at: store.env.now,
        identity: None,
    }
}

fn only(key: OtherKey) -> OtherKeys {
    OtherKeys { keys: vec![key], gap: None }
}

/// A line of a payment provider's export that has no timestamp, and matches its key by the label.
const UNDATED: Evidence = Evidence {
    names_key_by: MatchBy::Label,
    line_time: None,
    payment_began: None,
    exported_at: None,
    is_limited_to_client: false,
    is_limited_to_rule: false,
    is_other_operation: false,
    earlier_payments: 0,
};

const fn line_between(earliest: u64, latest: u64) -> Evidence {
    let range = TimeRange { earliest: StoreTime(earliest), latest: StoreTime(latest) };
    Evidence { line_time: Some(range), payment_began: Some(range.earliest), ..UNDATED }
}

const fn exported_at(at: u64) -> Evidence {
    Evidence { exported_at: Some(StoreTime(at)), ..UNDATED }
}

fn held_after(timing: Timing, status: Option<u16>) -> Store {
    let (mut store, ticket) = live(HOLD);
    let fail = Fail { timing, status, ..failure(&ticket, FailKind::Ambiguous) };
    store.filter(FilterEvent::Fail(fail));
    store
}

/// A key that is held for an operator after a 500, so the service no longer works on its request.
fn held() -> Store {
    held_after(Timing::InTime, Some(500))
}

#[test]
fn releasing_a_key_warns_for_five_minutes_that_the_service_may_still_be_working() {
    let stores = [
        held_after(Timing::HungUp, None),
        held_after(Timing::TimedOut { listens: Duration::ZERO }, None),
        held_after(Timing::InTime, None),
        held_after(Timing::InTime, Some(502)),
        held_after(Timing::InTime, Some(504)),
        held_after(Timing::InTime, Some(524)),
        lost(HOLD).0,
        held_by_lost_lease().0,
    ];
    for mut store in stores {
        assert_eq!(alone(&store, Decision::Release), ["still working"], "{store:?}");
        assert_eq!(alone(&store, DECLINED), ["still working"]);
        assert!(alone(&store, PAID).is_empty());
        store.pass(SERVICE_WORKS);
        assert!(alone(&store, Decision::Release).is_empty(), "{store:?}");
    }
}

#[test]
fn a_release_warns_that_the_service_may_still_be_working_while_a_gateway_awaits_its_response() {
    let mut store = held_after(Timing::TimedOut { listens: 2 * SERVICE_WORKS }, None);
    store.pass(SERVICE_WORKS + SECOND);
    assert_eq!(alone(&store, Decision::Release), ["still working"]);
}

#[test]
fn a_release_raises_no_warning_after_the_service_has_answered_500() {
    assert!(alone(&held_after(Timing::InTime, Some(500)), Decision::Release).is_empty());

    let (mut store, ticket) = live(HOLD);
    let fail = failure(&ticket, FailKind::Ambiguous);
    let timing = Timing::TimedOut { listens: SERVICE_WORKS };
    store.filter(FilterEvent::Fail(Fail { timing, ..fail.clone() }));
    store.filter(FilterEvent::Fail(Fail { timing: Timing::Late, status: Some(500), ..fail }));
    assert!(alone(&store, Decision::Release).is_empty());
}

#[test]
fn warnings_about_an_operators_decision_depend_on_the_state_of_the_orders_other_key() {
    let store = held();
    let table: [(Standing, &[&str], &[&str]); 5] = [
        (Standing::Succeeded, &["other succeeded"], &["other succeeded"]),
        (Standing::Running, &["other open"], &["other open"]),
        (Standing::Unknown, &["other open"], &["other open"]),
        (Standing::WaitsForRetry, &["other open"], &[]),
        (Standing::Declined, &[], &[]),
    ];
    for (standing, against_release, against_paid) in table {
        let others = only(sibling(&store, standing));
        assert_eq!(against(&store, Decision::Release, None, &others), against_release);
        assert_eq!(against(&store, PAID, None, &others), against_paid);
        assert!(against(&store, DECLINED, None, &others).is_empty());
    }
}

#[test]
fn another_clients_equal_order_number_warns_only_if_a_provider_export_decides_the_key() {
    let store = held();
    let others = only(OtherKey { is_same_client: false, ..sibling(&store, Standing::Succeeded) });
    assert!(against(&store, Decision::Release, None, &others).is_empty());
    assert_eq!(against(&store, PAID, Some(UNDATED), &others), ["line fits other"]);
    let limited = Evidence { is_limited_to_client: true, ..UNDATED };
    assert!(against(&store, PAID, Some(limited), &others).is_empty());
}

#[test]
fn an_earlier_instalment_warns_only_if_the_payment_providers_export_row_could_refer_to_it() {
    let mut store = held();
    store.record.as_mut().unwrap().terms.label_repeats = true;
    let now = store.env.now.0;
    let last_month = StoreTime(now - micros(720 * HOUR));
    let others = only(OtherKey { at: last_month, ..sibling(&store, Standing::Succeeded) });
    assert!(against(&store, Decision::Release, None, &others).is_empty());
    let with_earlier_payment = Evidence { earlier_payments: 1, ..line_between(now, now) };
    assert!(against(&store, PAID, Some(with_earlier_payment), &others).is_empty());
    assert_eq!(against(&store, PAID, Some(line_between(now, now)), &others), ["line fits other"]);
    assert_eq!(against(&store, PAID, Some(UNDATED), &others), ["line fits other"]);
    let old_line = line_between(last_month.0, last_month.0);
    assert_eq!(against(&store, PAID, Some(old_line), &others), ["line fits other", "too old"]);
}

#[test]
fn a_payment_providers_export_row_with_the_upstream_key_resolves_a_key_without_warnings() {
    let store = held();
    let keys = vec![sibling(&store, Standing::Succeeded)];
    let others = OtherKeys { keys, gap: Some(Gap::Unreadable) };
    let evidence = Evidence { names_key_by: MatchBy::UpstreamKey, ..line_between(0, 0) };
    assert!(against(&store, PAID, Some(evidence), &others).is_empty());
    assert!(against(&store, Decision::Release, Some(evidence), &others).contains(&"too old"));
}

#[test]
fn a_release_from_a_provider_export_warns_if_the_line_may_be_older_than_the_attempt() {
    let mut store = held();
    let began = store.the_record().fence.0;
    store.pass(HOUR);
    let table: [(Evidence, &[&str]); 7] = [
        (UNDATED, &["undated"]),
        (line_between(began - micros(SECOND), began - 1), &["too old"]),
        (line_between(began - micros(HOUR), began + micros(HOUR)), &["undated"]),
        (line_between(began, began + micros(SECOND)), &[]),
        (exported_at(began - micros(SECOND)), &["too old"]),
        (exported_at(began + micros(SECOND)), &[]),
        (
            Evidence {
                exported_at: Some(store.env.now),
                ..line_between(began - micros(HOUR), began - 1)
            },
            &["too old"],
        ),
    ];
    for (evidence, expected) in table {
        let found = against(&store, Decision::Release, Some(evidence), &OtherKeys::default());
        assert_eq!(found, expected, "{evidence:?}");
    }
}

#[test]
fn a_failure_in_a_provider_export_releases_a_key_only_if_no_other_payment_can_explain_it() {
    let mut store = held();
    let began = store.the_record().fence.0;
    store.pass(HOUR);
    let late = line_between(store.env.now.0, store.env.now.0);
    let (alone, declined) = (OtherKeys::default(), only(sibling(&store, Standing::Declined)));
    let table: [(Evidence, &OtherKeys, &[&str]); 6] = [
        (late, &alone, &[]),
        (Evidence { payment_began: Some(StoreTime(began - 1)), ..late }, &alone, &["undated"]),
        (Evidence { payment_began: None, ..late }, &alone, &["undated"]),
        (late, &declined, &["undated"]),
        (Evidence { exported_at: Some(store.env.now), ..late }, &declined, &[]),
        (Evidence { names_key_by: MatchBy::UpstreamKey, ..late }, &declined, &[]),
    ];
    for (evidence, others, expected) in table {
        let found = against(&store, Decision::Release, Some(evidence), others);
        assert_eq!(found, expected, "{evidence:?}");
    }
}

#[test]
fn a_provider_export_line_about_the_first_attempt_does_not_release_the_second() {
    let mut store = held();
    let about_first = line_between(store.env.now.0, store.env.now.0);
    store.pass(HOUR);
    store.release(false);
    let ticket = store.claimed(2, HOLD);
    store.unknown(&ticket, Timing::InTime, Some(500));
    let found = against(&store, Decision::Release, Some(about_first), &OtherKeys::default());
    assert_eq!(found, ["too old"]);
}

#[test]
fn a_payment_in_a_provider_export_does_not_resolve_a_key_that_was_created_later() {
    let store = held();
    let yesterday = store.env.now.0 - micros(24 * HOUR);
    for evidence in [line_between(yesterday, yesterday), exported_at(yesterday)] {
        assert_eq!(against(&store, PAID, Some(evidence), &OtherKeys::default()), ["too old"]);
    }
}

#[test]
fn an_operators_decision_raises_a_warning_if_the_orders_other_keys_cannot_be_checked() {
    let store = held();
    for gap in [Gap::Unreadable, Gap::TooManyKeys] {
        let others = OtherKeys { keys: Vec::new(), gap: Some(gap) };
        assert_eq!(against(&store, Decision::Release, None, &others), ["cannot check"]);
        assert_eq!(against(&store, PAID, None, &others), ["cannot check"]);
    }
}

#[test]
fn a_release_that_changes_nothing_raises_no_warning() {
    for (store, _) in [completed(), retryable(HOLD), retryable(REEXECUTE)] {
        let others = only(sibling(&store, Standing::Succeeded));
        assert!(against(&store, Decision::Release, None, &others).is_empty());
    }
}

#[test]
fn the_order_label_index_keeps_a_keys_latest_state_even_if_updates_are_reordered() {
    let (mut store, ticket) = live(HOLD);
    let running = LabelledKey::of(Identity([1; 32]), store.the_record());
    store.complete(&ticket);
    let succeeded = LabelledKey::of(Identity([1; 32]), store.the_record());
    for notes in [[&running, &succeeded], [&succeeded, &running]] {
        let mut history = LabelHistory::default();
        for note in notes {
            history.add(note);
        }
        assert_eq!(history.keys, std::slice::from_ref(&succeeded));
    }
}

#[test]
fn the_index_of_an_order_label_that_all_payments_share_stops_changing_once_full() {
    let (store, _) = live(HOLD);
    let mut history = LabelHistory::default();
    let mut changes = 0;
    for key in 0..=255 {
        changes +=
            usize::from(history.add(&LabelledKey::of(Identity([key; 32]), store.the_record())));
    }
    assert_eq!((changes, history.keys.len()), (KEYS_MAX + 1, KEYS_MAX));
    assert!(history.overflows_until_us.is_some());
}
