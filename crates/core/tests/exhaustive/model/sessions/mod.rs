//! Three requests of one session claim and report in any order. Claims and reports can come twice, and reports late
//! or never. A gateway can report a timeout before the result, and the clock can jump past all locks and cooldowns.
//!
//! The model has its own account of what the server has heard, and checks each claim against it:
//!
//! 1. No request runs until the server knows the end of the previous one, or that request's lock has expired.
//! 2. No request runs in a cooldown, or with a cookie that a possible payment has changed while it waited.
//! 3. Every other request runs, unless it is a double click.
//! 4. A double click gets its twin's response, and no other request gets any.
//! 5. No execution runs twice, and fencing tokens rise.

mod operators;

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use crate::fixture::{SECOND, START, failure, outcome, session_claim};
use crate::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Reply, Ticket, Timing, Unstored, Verdict,
};
use crate::record::session::{CookieDigest, SessionRequest};
use crate::record::{FinalKind, Record, Sealed, SubjectKind};
use crate::time::StoreTime;
use crate::transition::{Env, apply};
use crate::wire::{decode_record, encode_record};

/// The card of each request.
const CARDS: [u8; 3] = [1, 2, 1];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Work {
    Paid,
    /// The receipt was too large to store, so no double click can get it.
    PaidUnstored,
    Declined,
    NeverSent,
}

#[derive(Clone, Copy, Debug)]
struct Setting {
    has_cooldown: bool,
    changes_cookie: bool,
}

#[derive(Clone, Debug)]
struct Attempt {
    ticket: Ticket,
    /// When the gateway's last claim or timeout has come.
    heard_at: StoreTime,
    /// What the gateway has reported first, and when.
    end: Option<(Work, StoreTime)>,
}

#[derive(Clone, Debug)]
struct World {
    session: Option<Record>,
    attempts: [Option<Attempt>; 3],
    now: StoreTime,
}

impl World {
    fn send(&mut self, event: FilterEvent) -> Reply {
        let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
        let step = apply(self.session.take(), &event, &Env::new(self.now, StoreTime(0)));
        self.session = step.record;
        step.reply
    }

    /// The requests that have ended like this since the clock has jumped.
    fn ended_with(&self, work: Work) -> impl Iterator<Item = usize> {
        (0..CARDS.len()).filter(move |number| {
            self.attempts[*number]
                .as_ref()
                .is_some_and(|attempt| attempt.end == Some((work, self.now)))
        })
    }

    /// A request that has `waited` has overlapped with all requests since the clock has jumped.
    fn after_claim(&self, number: usize, waited: bool, setting: Setting) -> Self {
        let request = SessionRequest {
            cooldown: u32::from(setting.has_cooldown) * 60 * SECOND,
            cookies: Vec::from_iter(waited.then_some(CookieDigest { name: 1, value: 1 })),
            ..SessionRequest::default()
        };
        let claim = Claim {
            waited,
            age: Duration::from_micros(waited.into()),
            ..session_claim(number as u8, CARDS[number], request)
        };
        let mut next = self.clone();
        // A copy of a claim from before the jump has missed its deadline.
        if self.attempts[number].as_ref().is_some_and(|attempt| attempt.ticket.fence.0 < self.now.0)
        {
            return next;
        }
        let reply = next.send(FilterEvent::Claim(claim.clone()));
        if let Some(attempt) = &mut next.attempts[number] {
            if let Reply::Claimed(claimed) = reply {
                assert!(
                    claimed.repeated && attempt.end.is_none(),
                    "{number} runs twice: {self:#?}"
                );
                attempt.heard_at = self.now;
            }
            return next;
        }

        let mut attempts = self.attempts.iter().flatten();
        let is_locked =
            attempts.clone().any(|other| other.end.is_none() && other.heard_at == self.now);
        let mut paid = self.ended_with(Work::Paid).chain(self.ended_with(Work::PaidUnstored));
        let may_pay_again =
            paid.next().is_some() && (setting.has_cooldown || waited && setting.changes_cookie);
        let answered = self.ended_with(Work::Paid).chain(self.ended_with(Work::Declined));
        let twin = answered.filter(|other| waited && CARDS[*other] == CARDS[number]).last();
        #[expect(clippy::wildcard_enum_match_arm, reason = "every other reply is wrong")]
        let is_right = match &reply {
            Reply::NotClaimed(Verdict::Completed(response)) => {
                twin == Some(response.salt[0].into())
            }
            _ if twin.is_some() => false,
            Reply::NotClaimed(Verdict::MayHavePaid) => {
                may_pay_again || is_locked && setting.has_cooldown
            }
            Reply::NotClaimed(Verdict::InProgress { .. }) => is_locked && !may_pay_again,
            Reply::Claimed(claimed) => {
                !is_locked
                    && !may_pay_again
                    && attempts.all(|other| other.ticket.fence < claimed.fence)
            }
            _ => false,
        };
        assert!(is_right, "{number}, waited: {waited}, {setting:?}, has got {reply:?}: {self:#?}");
        if let Reply::Claimed(claimed) = reply {
            let mut ticket = claim.ticket(claimed);
            if setting.changes_cookie
                && let SubjectKind::Session(session) = &mut ticket.subject.kind
            {
                session.set_cookies = vec![CookieDigest { name: 1, value: 0 }];
            }
            next.attempts[number] = Some(Attempt { ticket, heard_at: self.now, end: None });
        }
        next
    }

    /// Without `work`, the gateway reports a timeout.
    fn after_report(&self, number: usize, work: Option<Work>) -> Option<Self> {
        let Attempt { ticket, end, .. } = self.attempts[number].clone()?;
        // A gateway repeats only its own result, and not for ten minutes.
        if work.zip(end).is_some_and(|(work, end)| (work, self.now) != end) {
            return None;
        }
        let fail = |kind, timing| {
            FilterEvent::Fail(Fail {
                timing,
                subject: ticket.subject.clone(),
                ..failure(&ticket, kind)
            })
        };
        let complete = |kind, status| FilterEvent::Complete {
            ticket: ticket.clone(),
            outcome: Sealed { kind, status, ..outcome(number as u8) },
        };
        let mut next = self.clone();
        next.send(match work {
            None => fail(FailKind::Ambiguous, Timing::TimedOut { listens: 60 * SECOND }),
            Some(Work::NeverSent) => fail(FailKind::NeverSent, Timing::InTime),
            Some(Work::Paid) => complete(FinalKind::Succeeded, 201),
            Some(Work::PaidUnstored) => FilterEvent::Unstored(Unstored {
                execution: ticket.execution,
                fence: ticket.fence,
                status: 201,
                kind: FinalKind::Succeeded,
                subject: ticket.subject.clone(),
            }),
            Some(Work::Declined) => complete(FinalKind::Declined, 402),
        });
        let attempt = next.attempts[number].as_mut()?;
        attempt.end = end.or(work.map(|work| (work, self.now)));
        if end.is_none()
            && self.attempts.iter().flatten().all(|other| other.ticket.fence <= ticket.fence)
        {
            attempt.heard_at = self.now;
        }
        Some(next)
    }
}

/// Checks the claims in every reachable state, and returns the number of states.
fn search(setting: Setting) -> usize {
    let mut queue =
        VecDeque::from([World { session: None, attempts: [None, None, None], now: START }]);
    let mut seen = HashSet::new();
    while let Some(world) = queue.pop_front() {
        let mut following = Vec::new();
        for number in 0..CARDS.len() {
            following.push(world.after_claim(number, false, setting));
            if world.attempts.iter().flatten().any(|other| other.heard_at == world.now) {
                following.push(world.after_claim(number, true, setting));
            }
            for work in [
                None,
                Some(Work::Paid),
                Some(Work::PaidUnstored),
                Some(Work::Declined),
                Some(Work::NeverSent),
            ] {
                following.extend(world.after_report(number, work));
            }
        }
        following.push(World { now: START.plus(600 * SECOND), ..world });
        // Once all requests have run, no claim is left to check.
        following.retain(|next| next.attempts.iter().any(Option::is_none));
        for mut next in following {
            let stored =
                next.session.take().map(|session| encode_record(Record { revision: 1, ..session }));
            next.session = stored.as_ref().map(|bytes| decode_record(bytes).unwrap());
            let attempts = next
                .attempts
                .each_ref()
                .map(|attempt| attempt.as_ref().map(|it| (it.ticket.fence, it.heard_at, it.end)));
            if seen.insert((stored, attempts, next.now)) {
                queue.push_back(next);
            }
        }
    }
    seen.len()
}

#[test]
fn a_session_runs_exactly_the_safe_requests_in_every_interleaving_of_events() {
    for (has_cooldown, changes_cookie) in [(false, false), (true, false), (false, true)] {
        assert!(search(Setting { has_cooldown, changes_cookie }) > 1_000);
    }
}
