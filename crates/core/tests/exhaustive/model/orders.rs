//! One order with two keys, equal and different requests, declines, and a service that removes no duplicates.
//!
//! Three executions claim, run and report in any order. Claims and reports can come twice, reports late or never,
//! and leases can end. An operator and the service decide stuck orders. The search checks seven invariants:
//!
//! 1. At most one of the keys that try to pay the order is running, unknown or succeeded.
//! 2. Under `hold` and `ask`, the order takes effect at most once.
//! 3. No attempt starts after a reported success.
//! 4. No key that took effect is reported to its client as declined.
//! 5. A response reaches only its own request, and a decline only its own key.
//! 6. If no attempt has had an effect and all have said so, a fresh key runs.
//! 7. Each attempt has a higher fencing token than all earlier attempts of the order, although the clock stands still.
//!
//! Invariants 1, 2 and 4 need the operator and the service to decide correctly. The others hold in any case.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use crate::fixture::{ASK, HOLD, LEASE, REEXECUTE, START, failure, order_claim, outcome, release};
use crate::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, OperatorEvent, Reply, Seen, Ticket, Verdict,
};
use crate::record::key_standing::Standing;
use crate::record::{FinalKind, OnAmbiguous, Record, Sealed, State};
use crate::time::StoreTime;
use crate::transition::{Env, Safeguard, apply, standing_after};
use crate::wire::{decode_record, encode_record};

/// The key and the card of each execution. An empty key means a request without a key.
type Requests = [(&'static str, u8); 3];

#[derive(Debug, PartialEq)]
enum Violation {
    TwoTriesHaveTheOrder,
    PaidTwice,
    AttemptAfterSuccess,
    FalseDecline,
    ResponseOfAnother,
    FreeOrderIsBlocked,
    FenceHasNotRisen,
}

/// What the service does with an attempt.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Work {
    charges: bool,
    status: u16,
}

const WORKS: [Work; 6] = [
    Work { charges: true, status: 201 },
    Work { charges: false, status: 402 },
    Work { charges: false, status: 429 },
    Work { charges: true, status: 409 },
    Work { charges: true, status: 500 },
    Work { charges: false, status: 500 },
];

#[derive(Clone, Copy)]
struct Setting {
    requests: Requests,
    policy: OnAmbiguous,
    decisions_are_true: bool,
    without: Option<Safeguard>,
}

#[derive(Clone, Default)]
struct World {
    order: Option<Record>,
    attempts: [Option<(Ticket, Work)>; 3],
    is_reported: [bool; 3],
    /// Whether the clock has jumped past the leases of all attempts so far. It jumps at most once in a run.
    has_time_passed: bool,
    has_decided: bool,
}

impl World {
    fn env(&self, setting: Setting) -> Env {
        let now = START.plus(if self.has_time_passed { 2 * LEASE } else { Duration::ZERO });
        Env { without: setting.without, ..Env::new(now, StoreTime(0)) }
    }

    fn works(&self) -> impl Iterator<Item = (usize, Work)> {
        let attempts = self.attempts.iter().enumerate();
        attempts.filter_map(|(number, attempt)| Some((number, attempt.as_ref()?.1)))
    }

    /// Applies an event of the execution `number`, and checks the result that its client gets.
    fn send(
        &mut self,
        number: usize,
        event: FilterEvent,
        setting: Setting,
    ) -> Result<Reply, Violation> {
        let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
        let step = apply(self.order.take(), &event, &self.env(setting));
        let (key, card) = setting.requests[number];
        let heard = standing_after(&event, &step).map(|heard| heard.standing);
        let has_paid =
            self.works().any(|(other, work)| work.charges && setting.requests[other].0 == key);
        let may_be_false = !setting.decisions_are_true || !setting.policy.holds() || key.is_empty();
        if heard == Some(Standing::Declined) && has_paid && !may_be_false {
            return Err(Violation::FalseDecline);
        }
        if let Reply::NotClaimed(Verdict::Completed(result))
        | Reply::Fenced(Verdict::Completed(result)) = &step.reply
        {
            let (its_key, its_card) = setting.requests[usize::from(result.salt[0])];
            if its_card != card || (its_key != key && !result.is_success()) {
                return Err(Violation::ResponseOfAnother);
            }
        }
        self.order = step.record;
        Ok(step.reply)
    }

    fn after_claim(&self, number: usize, setting: Setting) -> Result<Vec<Self>, Violation> {
        let (key, card) = setting.requests[number];
        let claim = order_claim(number as u8, key, card, setting.policy);
        let mut next = self.clone();
        let Reply::Claimed(claimed) =
            next.send(number, FilterEvent::Claim(claim.clone()), setting)?
        else {
            return Ok(vec![next]);
        };
        if claimed.repeated {
            return Ok(vec![next]);
        }
        assert!(self.attempts[number].is_none(), "an execution has claimed twice");
        if self.works().any(|(other, work)| work.status == 201 && self.is_reported[other]) {
            return Err(Violation::AttemptAfterSuccess);
        }
        if self.attempts.iter().flatten().any(|(earlier, _)| earlier.fence >= claimed.fence) {
            return Err(Violation::FenceHasNotRisen);
        }
        let ticket = claim.ticket(claimed);
        let with_work = |work| {
            let mut next = next.clone();
            next.attempts[number] = Some((ticket.clone(), work));
            next
        };
        Ok(WORKS.map(with_work).into())
    }

    fn after_report(&self, number: usize, setting: Setting) -> Result<Option<Self>, Violation> {
        let Some((ticket, Work { status, .. })) = self.attempts[number].clone() else {
            return Ok(None);
        };
        let fail = |kind| {
            let (status, subject) = (Some(status), ticket.subject.clone());
            FilterEvent::Fail(Fail { status, subject, ..failure(&ticket, kind) })
        };
        let report = match status {
            429 => fail(FailKind::NotDone),
            500 => fail(FailKind::Ambiguous),
            _ => FilterEvent::Complete {
                outcome: Sealed {
                    status,
                    kind: FinalKind::of(status, None),
                    ..outcome(number as u8)
                },
                ticket,
            },
        };
        let mut next = self.clone();
        next.send(number, report, setting)?;
        next.is_reported[number] = true;
        Ok(Some(next))
    }

    /// The states that can follow when an operator or the service decides the outcome of the key that is now paying
    /// the order.
    fn after_decisions(&self, setting: Setting) -> Vec<Self> {
        let Some(order) = self.order.as_ref().filter(|order| order.unresolved()) else {
            return Vec::new();
        };
        let is_of_try = |number: &usize| {
            self.attempts[*number].as_ref().is_some_and(|(it, _)| {
                order.execution == it.execution || order.history.has(&it.execution)
            })
        };
        let mut own_works = self.works().filter(|(number, _)| is_of_try(number));
        let Some((first, _)) = self.works().find(|(number, _)| is_of_try(number)) else {
            return Vec::new();
        };
        let resolve = |status| OperatorEvent::Resolve {
            outcome: Sealed { status, kind: FinalKind::of(status, None), ..outcome(first as u8) },
            force: false,
        };
        let decisions = if own_works.any(|(_, work)| work.charges) == setting.decisions_are_true {
            vec![resolve(201)]
        } else if setting.policy == ASK {
            vec![OperatorEvent::Close, resolve(402)]
        } else {
            vec![release(false), resolve(402)]
        };
        let seen = Seen { fence: order.fence, revision: order.revision };
        let decided = |event| {
            let event = Event::Operator { seen, event };
            let order = apply(self.order.clone(), &event, &self.env(setting)).record;
            Self { order, has_decided: true, ..self.clone() }
        };
        decisions.into_iter().map(decided).collect()
    }

    fn check(&self, setting: Setting) -> Result<(), Violation> {
        let Some(order) = &self.order else { return Ok(()) };
        if setting.decisions_are_true && setting.policy.holds() {
            if self.works().filter(|(_, work)| work.charges).count() > 1 {
                return Err(Violation::PaidTwice);
            }
            if order.tries().filter(|tried| !tried.frees_order()).count() > 1 {
                return Err(Violation::TwoTriesHaveTheOrder);
            }
        }
        let is_free = self
            .works()
            .all(|(number, work)| matches!(work.status, 402 | 429) && self.is_reported[number]);
        let is_called_paid =
            matches!(&order.state, State::Completed { outcome, .. } if outcome.is_success());
        if is_free && (setting.decisions_are_true || !is_called_paid) {
            let fresh: Claim = order_claim(9, "fresh", 9, setting.policy);
            let event =
                Event::Filter { void_after: StoreTime(u64::MAX), event: FilterEvent::Claim(fresh) };
            if !matches!(
                apply(self.order.clone(), &event, &self.env(setting)).reply,
                Reply::Claimed(_)
            ) {
                return Err(Violation::FreeOrderIsBlocked);
            }
        }
        Ok(())
    }

    /// The value by which the search recognises a state that it has visited. It omits record revisions, because
    /// they only rise, and operators and the service always decide on the latest revision.
    fn essence(&self) -> impl std::hash::Hash + Eq + use<> {
        let order = self.order.clone().map(|mut order| {
            order.revision = 0;
            for earlier in order.of_order.iter_mut().flat_map(|current| &mut current.earlier) {
                earlier.revision = 0;
            }
            encode_record(order)
        });
        let attempts =
            self.attempts.clone().map(|it| it.map(|(ticket, work)| (ticket.fence, work)));
        (order, attempts, self.is_reported, self.has_time_passed, self.has_decided)
    }
}

/// Checks the invariants in every reachable state, and returns the number of states.
fn search(setting: Setting) -> Result<usize, Violation> {
    let (mut queue, mut seen) = (VecDeque::from([World::default()]), HashSet::new());
    while let Some(world) = queue.pop_front() {
        world.check(setting)?;
        let mut following = Vec::new();
        for number in 0..setting.requests.len() {
            following.extend(world.after_claim(number, setting)?);
            following.extend(world.after_report(number, setting)?);
        }
        if !world.has_decided {
            following.extend(world.after_decisions(setting));
        }
        following.push(World { has_time_passed: true, ..world });
        for next in following {
            if seen.insert(next.essence()) {
                let stored =
                    next.order.clone().map(|order| decode_record(&encode_record(order)).unwrap());
                assert_eq!(stored, next.order, "the store has changed the order");
                queue.push_back(next);
            }
        }
    }
    Ok(seen.len())
}

const ANOTHER_CARD: Requests = [("a", 1), ("b", 2), ("a", 1)];
const SAME_CARD: Requests = [("a", 1), ("b", 1), ("b", 1)];
const WITHOUT_KEYS: Requests = [("", 1), ("", 2), ("", 1)];

#[test]
fn two_keys_pay_an_order_at_most_once_in_every_interleaving_of_events() {
    for (requests, policy) in
        [(ANOTHER_CARD, HOLD), (SAME_CARD, ASK), (WITHOUT_KEYS, HOLD), (ANOTHER_CARD, REEXECUTE)]
    {
        let states = search(Setting { requests, policy, decisions_are_true: true, without: None });
        assert!(
            states.as_ref().is_ok_and(|count| *count > 1_000),
            "{requests:?}, {policy:?}: {states:?}"
        );
    }
}

#[test]
fn after_an_operators_wrong_decision_a_reported_success_still_blocks_further_payments() {
    for (requests, policy) in [(ANOTHER_CARD, HOLD), (SAME_CARD, REEXECUTE)] {
        let setting = Setting { requests, policy, decisions_are_true: false, without: None };
        assert_eq!(search(setting).map(|count| count > 1_000), Ok(true), "{policy:?}");
    }
}

#[test]
fn a_paid_order_runs_again_unless_its_keys_run_one_at_a_time() {
    let without = Some(Safeguard::OneTryAtATime);
    let setting =
        Setting { requests: ANOTHER_CARD, policy: HOLD, decisions_are_true: true, without };
    assert_eq!(search(setting), Err(Violation::AttemptAfterSuccess));
}
