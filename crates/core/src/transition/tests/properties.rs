//! Random sequences of operations on a few keys, and the invariants that hold after every step.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;

use super::fixture::*;
use crate::operation::{
    Event, Fail, FailKind, FilterEvent, OperatorEvent, Reply, Seen, Ticket, Verdict,
};
use crate::record::counter::Counts;
use crate::record::{Fence, OnAmbiguous, Record, State};
use crate::time::{StoreTime, micros};
use crate::transition::{self, verdict};

const KEYS: usize = 2;
const EXECUTIONS: u8 = 5;
const ATTEMPTS_MAX: u32 = 3;

#[derive(Clone, Debug)]
enum Step {
    Pass(u64),
    Outage(u64),
    Claim(u8, OnAmbiguous),
    Renew(u8),
    Complete(u8),
    Fail(u8, FailKind, u64),
    Unheard(u8),
    Look,
    Operate(OperatorEvent),
    /// A server reads the key, and at once applies the service's answer about an unknown outcome.
    Follow(OperatorEvent),
}

/// A key, and what the test has seen of its history.
struct Key {
    store: Store,
    tickets: [Option<Ticket>; EXECUTIONS as usize],
    seen: Option<Seen>,
    top_fence: Fence,
    grants: u64,
}

fn durations() -> impl Strategy<Value = u64> {
    prop_oneof![
        4 => 0..micros(SECOND),
        4 => micros(LEASE / 2)..micros(LEASE * 2),
        1 => micros(TTL / 2)..micros(TTL * 2),
        1 => micros(HELD_TTL)..micros(HELD_TTL * 2),
    ]
}

fn steps() -> impl Strategy<Value = Step> {
    let execution = 0..EXECUTIONS;
    let policy = prop_oneof![Just(REEXECUTE), Just(ASK), Just(HOLD)];
    let kind =
        prop_oneof![Just(FailKind::NeverSent), Just(FailKind::NotDone), Just(FailKind::Ambiguous)];
    let operate = prop_oneof![
        any::<bool>().prop_map(release),
        any::<bool>().prop_map(|force| OperatorEvent::Resolve { outcome: outcome(99), force }),
        Just(OperatorEvent::Forget),
        Just(OperatorEvent::Close),
        Just(OperatorEvent::StopAsking),
    ];
    let wait = prop_oneof![Just(0), 0..micros(10 * SECOND)];
    prop_oneof![
        4 => durations().prop_map(Step::Pass),
        1 => durations().prop_map(Step::Outage),
        6 => (execution.clone(), policy).prop_map(|(by, policy)| Step::Claim(by, policy)),
        2 => execution.clone().prop_map(Step::Renew),
        2 => execution.clone().prop_map(Step::Complete),
        4 => (execution.clone(), kind, wait).prop_map(|(by, kind, us)| Step::Fail(by, kind, us)),
        1 => execution.prop_map(Step::Unheard),
        1 => Just(Step::Look),
        2 => operate.prop_map(Step::Operate),
        2 => Just(Step::Follow(OperatorEvent::Close)),
    ]
}

/// Which request an execution sends: the last execution sends request 2, and all others request 1.
fn request_of(execution: u8) -> u8 {
    if execution + 1 == EXECUTIONS { 2 } else { 1 }
}

impl Key {
    fn new() -> Self {
        Self {
            store: Store::new(),
            tickets: [const { None }; EXECUTIONS as usize],
            seen: None,
            top_fence: Fence(0),
            grants: 0,
        }
    }

    /// The number of the execution that takes `step`, and the event that it sends. `None` if it sends no event.
    fn event(&self, step: &Step) -> Option<(u8, Event)> {
        let ticket = |by: &u8| self.tickets[usize::from(*by)].clone();
        let (by, event) = match step {
            Step::Pass(_) | Step::Outage(_) | Step::Look => return None,
            Step::Claim(by, policy) => {
                let mut claim = claim(*by, *policy);
                claim.candidates = vec![candidate(request_of(*by))];
                claim.deliveries = vec![[request_of(*by); 32]];
                claim.terms.attempts_max = ATTEMPTS_MAX;
                (*by, FilterEvent::Claim(claim))
            }
            Step::Renew(by) => (*by, FilterEvent::Renew(ticket(by)?)),
            Step::Complete(by) => {
                (*by, FilterEvent::Complete { ticket: ticket(by)?, outcome: outcome(*by) })
            }
            Step::Fail(by, kind, retry_after_us) => {
                let fail = failure(&ticket(by)?, *kind);
                (
                    *by,
                    FilterEvent::Fail(Fail {
                        retry_after: Duration::from_micros(*retry_after_us),
                        ..fail
                    }),
                )
            }
            Step::Unheard(by) => (*by, FilterEvent::Fail(unheard(*by))),
            Step::Operate(event) | Step::Follow(event) => {
                return Some((99, Event::Operator { seen: self.seen?, event: event.clone() }));
            }
        };
        Some((by, Event::Filter { void_after: StoreTime(u64::MAX), event }))
    }

    fn take(&mut self, step: &Step) {
        match step {
            Step::Pass(us) => self.store.pass(Duration::from_micros(*us)),
            Step::Outage(us) => self.store.outage(Duration::from_micros(*us)),
            Step::Look | Step::Follow(_) => {
                self.seen = self.store.record.is_some().then(|| self.store.seen())
            }
            Step::Claim(..)
            | Step::Renew(_)
            | Step::Complete(_)
            | Step::Fail(..)
            | Step::Unheard(_)
            | Step::Operate(_) => {}
        }
        let Some((by, event)) = self.event(step) else { return };
        let before = self.store.record.clone();
        let reply = self.store.apply(&event);
        let before = before.filter(|record| record.expires_at() >= self.store.env.now);
        self.check_record(before.as_ref(), &event);
        if let Reply::Claimed(claimed) = &reply {
            self.check_grant(by, before.as_ref(), claimed.fence);
            self.tickets[usize::from(by)] = Some(ticket(by, claimed));
        }
        check_told(by, before.as_ref(), &reply);
        self.check_repeat(&event, &reply);
    }

    fn check_record(&self, before: Option<&Record>, event: &Event) {
        let Some(before) = before else { return };
        let Some(after) = &self.store.record else {
            let forget = matches!(event, Event::Operator { event: OperatorEvent::Forget, .. });
            assert!(forget, "only Forget and retention end a record: {event:?}");
            return;
        };
        if let State::Completed { .. } = before.state {
            assert_eq!(after.state, before.state, "completed is final");
        }
        assert!(after.fence >= before.fence, "the fence falls");
        assert!(after.terms.on_ambiguous >= before.terms.on_ambiguous, "hold is given up");
        assert!(after.closed <= after.sent, "more attempts are closed than were sent");
        assert!(after.sent - after.closed <= ATTEMPTS_MAX, "sent too often");
        if let Event::Operator { event: OperatorEvent::Close | OperatorEvent::StopAsking, .. } =
            event
        {
            assert_eq!(after.sent, before.sent, "asking gives attempts back");
        }
        let same_state = std::mem::discriminant(&after.state)
            == std::mem::discriminant(&before.state)
            && after.execution == before.execution;
        let same_pair = (after.fence, after.revision) == (before.fence, before.revision);
        assert!(same_state || !same_pair, "an operator cannot tell {before:?} from {after:?}");
    }

    /// Checks a granted claim.
    fn check_grant(&mut self, to: u8, before: Option<&Record>, fence: Fence) {
        let now = self.store.env.now;
        if let Some(before) = before {
            if before.execution == execution(to) && before.fence == fence {
                return;
            }
            match &before.state {
                State::InProgress { .. } => {
                    let until = before.lease_until(self.store.env.resumed_at);
                    assert!(until <= Some(now), "a live lease was taken");
                }
                State::Retryable { not_before, .. } => assert!(*not_before <= now, "too early"),
                State::Completed { .. } => panic!("a known outcome is executed again"),
                State::Held { .. } => panic!("executed while it is held"),
            }
            let unknown = match before.state {
                State::Retryable { unknown, released, .. } => unknown && !released,
                State::InProgress { .. } | State::Completed { .. } | State::Held { .. } => true,
            };
            let hold = self.store.the_record().terms.on_ambiguous.holds();
            assert!(!(hold && unknown), "an unknown outcome is executed again under hold");
            assert!(!before.history.has(&execution(to)), "an execution claims once");
        }
        assert!(fence > self.top_fence, "the fence restarts");
        self.top_fence = fence;
        self.grants += 1;
    }

    /// Checks that repeating a gateway's operation at once gets the same reply, and changes no record or counter.
    fn check_repeat(&self, event: &Event, reply: &Reply) {
        if let Event::Operator { .. } = event {
            return;
        }
        let record = self.store.record.clone();
        let again = transition::apply(record.clone(), event, &self.store.env);
        let mut expected = reply.clone();
        if let Reply::Claimed(claimed) = &mut expected {
            claimed.repeated = true;
        }
        assert_eq!(again.reply, expected, "repeated {event:?}");
        assert_eq!(again.record, record);
        assert_eq!(again.counts, Counts::default());
    }
}

/// Checks that a response replayed to an execution that was refused a claim, or has lost its claim, is the
/// stored response, and belongs to that execution's request.
fn check_told(by: u8, before: Option<&Record>, reply: &Reply) {
    let (Reply::NotClaimed(told) | Reply::Fenced(told)) = reply else { return };
    let Verdict::Completed(outcome) = told else { return };
    let before = before.expect("a response comes from a record");
    assert_eq!(before.candidate, candidate(request_of(by)), "another request's response");
    let State::Completed { outcome: stored, .. } = &before.state else { panic!("{before:?}") };
    assert_eq!(outcome, stored);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn random_sequences_of_operations_keep_a_records_invariants(history in vec((0..KEYS, steps()), 1..80)) {
        let mut keys: [Key; KEYS] = std::array::from_fn(|_| Key::new());
        for (at, step) in &history {
            keys[*at].take(step);
        }
        for key in &keys {
            prop_assert!(key.store.counts.suspected_duplicates <= key.grants);
            prop_assert!(key.store.counts.take_overs <= key.grants);
        }
    }

    #[test]
    fn the_reply_to_a_duplicate_matches_the_records_state_after_every_step(history in vec(steps(), 1..40)) {
        let mut key = Key::new();
        for step in &history {
            key.take(step);
            if let Some(record) = &key.store.record {
                let told = verdict(record, &key.store.env);
                let completed = matches!(told, Verdict::Completed(_));
                prop_assert_eq!(completed, !record.unresolved());
                if let Verdict::Asking { .. } = told {
                    let env = &key.store.env;
                    prop_assert_eq!(record.terms.on_ambiguous, ASK);
                    prop_assert!(record.needs_decision(env.now, env.resumed_at));
                }
            }
        }
    }
}
