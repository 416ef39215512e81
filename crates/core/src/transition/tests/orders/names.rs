//! Where an order's record is stored while a rule change gives the order an old and a new storage name.

use std::time::Duration;

use super::*;
use crate::transition::names::{Location, locate, reserve, reserve_for_stranger};
use crate::transition::order::names::Obstacle;
use crate::transition::{Env, apply_to_placeholder};

const NEW: Identity = Identity([1; 32]);
const OLD: Identity = Identity([2; 32]);

fn location(under_new: &Stored, under_old: &Stored) -> Location {
    locate(
        &[(NEW, under_new), (OLD, under_old)]
            .map(|(name, stored)| NameInStore { name, stored: Some(stored) }),
    )
}

#[test]
fn an_order_with_two_storage_names_uses_the_possibly_paid_record_not_the_declined_one() {
    let [declined, held] =
        [402, 409].map(|status| Stored::Record(answered(status).record.unwrap()));
    assert_eq!(location(&declined, &held), Location::Previous(0));
    assert_eq!(location(&held, &declined), Location::Here { void_mark: None });
}

#[test]
fn of_two_storage_names_that_point_at_each_other_the_lower_one_gets_the_record() {
    let moved = |to| Stored::Mark(Placeholder { until: START, kind: PlaceholderKind::Moved(to) });
    assert_eq!(location(&moved(OLD), &moved(NEW)), Location::Here { void_mark: Some(OLD) });
}

#[test]
fn a_pointer_to_a_record_is_extended_only_if_it_would_expire_first() {
    let digest = order_claim(1, "a", 1, HOLD).subject.order().unwrap();
    for kind in [PlaceholderKind::Moved(OLD), PlaceholderKind::Order { digest, identity: OLD }] {
        let short = Stored::Mark(Placeholder { until: START.plus(TTL), kind: kind.clone() });
        let extended = reserve(Some(&short), NEW, TTL, START).unwrap();
        assert_eq!(extended.kind, kind);
        assert_eq!(reserve(Some(&Stored::Mark(extended)), NEW, TTL, START), None);
    }
}

#[test]
fn nothing_runs_under_a_storage_name_that_points_to_another_unless_the_pointer_is_ignored() {
    let placeholder = Placeholder { until: START.plus(TTL), kind: PlaceholderKind::Moved(OLD) };
    let event = Event::Filter {
        void_after: START,
        event: FilterEvent::Claim(order_claim(1, "a", 1, HOLD)),
    };
    for (void_mark, runs) in [(None, false), (Some(NEW), false), (Some(OLD), true)] {
        let step =
            apply_to_placeholder(&placeholder, &event, &Env { void_mark, ..Store::new().env });
        assert_eq!(matches!(step.reply, Reply::Claimed(_)), runs, "{void_mark:?}");
    }
}

#[test]
fn the_pointer_under_an_unauthenticated_keys_old_storage_name_is_rewritten_after_a_second() {
    let placeholder = reserve_for_stranger(None, NEW, TTL, START).map(Stored::Mark);
    assert!(
        reserve_for_stranger(
            placeholder.as_ref(),
            NEW,
            TTL,
            START.plus(SECOND + Duration::from_micros(1))
        )
        .is_some()
    );
}

#[test]
fn a_key_that_has_moved_to_a_storage_name_unknown_to_the_gateway_does_not_run() {
    let moved = Stored::Mark(Placeholder { until: START, kind: PlaceholderKind::Moved(OLD) });
    let names =
        [NameInStore { name: NEW, stored: Some(&moved) }, NameInStore { name: OLD, stored: None }];
    let claim = order_claim(1, "a", 1, HOLD);
    assert!(matches!(obstacle(&claim, &names[..1], &[]), Some(Obstacle::UnknownName)));
    assert!(obstacle(&claim, &names, &[]).is_none());
}
