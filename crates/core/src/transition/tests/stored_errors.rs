//! Which stored error responses an operator may delete in bulk, so that retries of their keys run again.

use std::time::Duration;

use super::fixture::{HOLD, Store, claim, granted, outcome, ticket};
use crate::operation::{Claim, FailKind, FilterEvent, OperatorEvent, OperatorReply, Ticket};
use crate::record::{FinalKind, LocationDigest, REST, Sealed};
use crate::transition::stored_error::{Selection, is_error_or_redirect, is_other_error};

const LOGIN: LocationDigest = LocationDigest([1; 32]);
const RECEIPT: LocationDigest = LocationDigest([2; 32]);

/// An attempt from a filter that is new enough to report whether the attempt may have had an effect.
fn attempt(store: &mut Store, number: u8) -> Ticket {
    let claim = Claim { deliveries: vec![[0; 32]], ..claim(number, HOLD) };
    ticket(number, &granted(store.claim(claim)))
}

fn with_status(status: u16) -> Sealed {
    Sealed { status, kind: FinalKind::of(status, None), shows_no_work: true, ..outcome(1) }
}

fn stored(outcome: Sealed) -> Store {
    let mut store = Store::new();
    let ticket = attempt(&mut store, 1);
    store.filter(FilterEvent::Complete { ticket, outcome });
    store
}

fn is_deleted(mut store: Store, location: Option<LocationDigest>) -> bool {
    store.pass(REST);
    let reply = store.operator(store.seen(), OperatorEvent::ForgetError { location });
    assert_eq!(reply == OperatorReply::Forgotten, store.record.is_none());
    store.record.is_none()
}

#[test]
fn a_stored_error_is_deleted_for_a_rerun_only_if_its_status_rules_out_an_effect() {
    for status in [400, 402, 404, 405, 413, 422] {
        assert!(is_deleted(stored(with_status(status)), None), "{status}");
    }
    for status in [200, 201, 302, 304, 406, 408, 409, 423, 424, 499, 500, 501] {
        assert!(!is_deleted(stored(with_status(status)), None), "{status}");
    }
}

#[test]
fn a_stored_redirect_is_deleted_for_a_rerun_only_if_the_operator_names_its_exact_location() {
    let to_login = || stored(Sealed { location: Some(Box::new(LOGIN)), ..with_status(302) });
    assert!(is_deleted(to_login(), Some(LOGIN)));
    assert!(!is_deleted(to_login(), Some(RECEIPT)));
    assert!(!is_deleted(to_login(), None));
    assert!(!is_deleted(stored(with_status(302)), Some(LOGIN)));
}

#[test]
fn a_stored_error_after_an_unknown_attempt_is_not_deleted_even_after_a_release() {
    for (kind, runs_again) in [(FailKind::Ambiguous, false), (FailKind::NeverSent, true)] {
        let mut store = Store::new();
        let first = attempt(&mut store, 1);
        store.fail(&first, kind);
        store.release(false);
        let ticket = attempt(&mut store, 2);
        store.filter(FilterEvent::Complete { ticket, outcome: with_status(404) });
        assert_eq!(is_deleted(store, None), runs_again, "{kind:?}");
    }
}

#[test]
fn a_stored_error_is_not_deleted_unless_its_gateway_saw_no_sign_of_an_effect() {
    assert!(!is_deleted(stored(Sealed { shows_no_work: false, ..with_status(404) }), None));
}

#[test]
fn deleting_stored_errors_skips_a_key_that_an_operator_has_resolved() {
    let mut store = Store::new();
    attempt(&mut store, 1);
    let resolve = OperatorEvent::Resolve { outcome: with_status(404), force: true };
    assert_eq!(store.operator(store.seen(), resolve), OperatorReply::Resolved);
    assert!(!is_deleted(store, None));
}

#[test]
fn a_stored_error_is_not_deleted_if_its_record_cannot_rule_out_an_earlier_effect() {
    let mut store = Store::new();
    let ticket = store.claimed(1, HOLD);
    store.filter(FilterEvent::Complete { ticket, outcome: with_status(404) });
    // An old record, or one that was restored after data loss.
    store.record.as_mut().unwrap().trail = None;
    assert!(!is_deleted(store, None));
}

#[test]
fn a_stored_redirect_that_counts_as_a_success_is_deleted_for_a_rerun_only_if_it_is_a_303() {
    for (status, runs_again) in [(302, false), (303, true)] {
        let outcome = Sealed {
            kind: FinalKind::Succeeded,
            location: Some(Box::new(LOGIN)),
            ..with_status(status)
        };
        assert_eq!(is_deleted(stored(outcome), Some(LOGIN)), runs_again, "{status}");
    }
}

#[test]
fn a_selection_of_stored_errors_must_match_a_keys_namespace_rule_status_and_time() {
    let record = stored(with_status(405)).record.unwrap();
    let at = record.changed_at;
    let fitting = || Selection {
        namespace: None,
        rule: record.subject.rule.clone(),
        status: 405,
        from: at,
        until: at,
    };
    assert!(fitting().has(&record));
    for other in [
        Selection { namespace: Some("other".to_owned()), ..fitting() },
        Selection { rule: "other".to_owned(), ..fitting() },
        Selection { status: 404, ..fitting() },
        Selection { from: at.plus(Duration::from_micros(1)), ..fitting() },
    ] {
        assert!(!other.has(&record), "{other:?}");
    }
}

#[test]
fn the_other_error_category_excludes_successes_redirects_and_declines() {
    let statuses = [201, 302, 402, 405];
    assert_eq!(statuses.map(is_error_or_redirect), [false, true, true, true]);
    assert_eq!(
        statuses.map(|status| is_other_error(&with_status(status))),
        [false, false, false, true]
    );
}
