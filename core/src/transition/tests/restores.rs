//! Joining two copies of a key that have gone different ways.

use super::fixture::{HOLD, SECOND, Store, claim, failure, granted, order_claim};
use crate::data_loss::joined;
use crate::operation::{Claim, Fail, FailKind, FilterEvent, Reply};

fn attempt(store: &mut Store, claim: &Claim, succeeds: bool) {
    let ticket = claim.ticket(granted(store.claim(claim.clone())));
    let failure = failure(&ticket, FailKind::Ambiguous);
    let reply = if succeeds {
        store.complete(&ticket)
    } else {
        store.filter(FilterEvent::Fail(Fail { subject: ticket.subject, ..failure }))
    };
    assert_eq!(reply, Reply::Reported);
}

#[test]
fn a_release_in_an_old_copy_does_not_free_a_later_attempt() {
    let of_key = [1, 2, 3].map(|number| claim(number, HOLD));
    let of_order = [1, 2, 3].map(|number| order_claim(number, "key", 1, HOLD));
    for [first, second, retry] in [of_key, of_order] {
        for succeeds in [false, true] {
            let mut live = Store::new();
            attempt(&mut live, &first, false);
            let mut copy = live.clone();

            live.release(true);
            attempt(&mut live, &second, succeeds);
            copy.pass(SECOND);
            copy.release(true);
            granted(copy.clone().claim(retry.clone()));

            assert_eq!(joined(copy.the_record(), live.the_record()), None);
            copy.record = Some(joined(live.the_record(), copy.the_record()).unwrap());
            assert!(matches!(copy.claim(retry.clone()), Reply::NotClaimed(_)));
        }
    }
}
