//! Every short history of one session, with operators, outages of the store, and time that passes in steps.
//!
//! The model's own account says what each claim and each decision gets, and what the list of duplicates has.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::fixture::{LEASE, SECOND, START, failure, outcome, release, session_claim};
use crate::operation::{
    Event, Fail, FailKind, FilterEvent, OperatorEvent, OperatorReply, Reply, Seen, Ticket, Verdict,
};
use crate::record::session::SessionRequest;
use crate::record::{Fence, FinalKind, Record, Sealed};
use crate::time::{StoreTime, micros};
use crate::transition::session::Entry;
use crate::transition::{Env, apply};
use crate::wire::{decode_record, encode_record};

const FIVE_MINUTES: Duration = Duration::from_secs(300);
const HOUR: Duration = Duration::from_hours(1);
const KINDS: [FinalKind; 3] = [FinalKind::Succeeded, FinalKind::Declined, FinalKind::Unclear];

#[derive(Clone, Copy, Debug)]
enum Action {
    Claim,
    Renew,
    BreakConnection,
    Answer(FinalKind),
    /// A result, or else a release.
    Decide {
        result: Option<FinalKind>,
        force: bool,
    },
    Pass {
        seconds: u64,
        is_outage: bool,
    },
}

#[derive(Clone)]
struct Request {
    ticket: Ticket,
    lease_until: StoreTime,
    is_broken: bool,
    has_ended: bool,
}

#[derive(Clone, Default)]
struct World {
    history: Vec<Action>,
    cooldown: Duration,
    now: StoreTime,
    resumed_at: StoreTime,
    session: Option<Record>,
    /// Each unknown request, and whether its entry is a pair.
    listed: BTreeSet<(Fence, bool)>,
    alarms: u64,

    latest: Option<Request>,
    cooldown_until: StoreTime,
    /// Each request that a success would repeat, until when, and whether that is an alarm.
    awaiting_success: Vec<(Fence, StoreTime, bool)>,
    expected_list: BTreeSet<(Fence, bool)>,
    expected_alarms: u64,
}

impl World {
    fn send(&mut self, event: &Event) -> Reply {
        let env = Env::new(self.now, self.resumed_at);
        let before = self.session.as_ref().and_then(|record| Entry::before(event, record, &env));
        let step = apply(self.session.take(), event, &env);
        for entry in Entry::changes(before, event, &step, &env) {
            self.listed.remove(&(entry.finding.fence, false));
            if !entry.is_withdrawn {
                self.listed.insert((entry.finding.fence, entry.earlier_request_id.is_some()));
            }
        }
        self.alarms += step.counts.suspected_duplicates;
        self.session = step.record.map(|record| decode_record(&encode_record(record)).unwrap());
        step.reply
    }

    fn report(&mut self, event: FilterEvent) -> Reply {
        self.send(&Event::Filter { void_after: StoreTime(u64::MAX), event })
    }

    fn is_unseen(&self, request: &Request) -> bool {
        request.is_broken
            || self.now > request.lease_until.max(self.resumed_at.plus(LEASE))
            || self.now > request.lease_until.plus(FIVE_MINUTES)
    }

    fn claim(&mut self, open: Option<Request>) -> Option<()> {
        let mut is_locked = false;
        let mut is_cooling_down = self.now < self.cooldown_until;
        if let Some(open) = &open {
            is_locked = self.now <= open.lease_until.plus(FIVE_MINUTES);
            let is_soon = is_locked || self.now < open.lease_until.plus(self.cooldown);
            is_cooling_down |= self.cooldown > Duration::ZERO && self.is_unseen(open) && is_soon;
        }
        let request = SessionRequest { cooldown: self.cooldown, ..Default::default() };
        let claim = session_claim(self.history.len() as u8, 1, request);
        let reply = self.report(FilterEvent::Claim(claim.clone()));
        let is_right = match (is_cooling_down, is_locked) {
            (true, _) => reply == Reply::NotClaimed(Verdict::MayHavePaid),
            (false, true) => matches!(reply, Reply::NotClaimed(Verdict::InProgress { .. })),
            (false, false) => matches!(reply, Reply::Claimed(_)),
        };
        assert!(is_right, "{reply:?} after {:?}", self.history);
        let Reply::Claimed(claimed) = reply else { return None };

        if let Some(open) = open {
            let until = open.lease_until.plus(HOUR.max(self.cooldown + FIVE_MINUTES));
            self.awaiting_success.push((open.ticket.fence, until, true));
            // By then, only the sweep finds a lost request.
            if self.now <= until {
                self.expected_list.insert((open.ticket.fence, false));
            }
        }
        self.awaiting_success.retain(|(_, until, _)| self.now <= *until);
        self.latest = Some(Request {
            ticket: claim.ticket(claimed),
            lease_until: self.now.plus(LEASE),
            is_broken: false,
            has_ended: false,
        });
        Some(())
    }

    fn end(&mut self, request: Request, kind: Option<FinalKind>) {
        if matches!(kind, Some(FinalKind::Succeeded | FinalKind::Unclear)) {
            self.cooldown_until = self.now.plus(self.cooldown);
        }
        self.latest = Some(Request { has_ended: true, ..request });
    }

    fn answer(&mut self, request: Request, kind: FinalKind) {
        let fence = request.ticket.fence;
        for _copy in 0..2 {
            let outcome = Sealed { kind, ..outcome(1) };
            self.report(FilterEvent::Complete { ticket: request.ticket.clone(), outcome });
        }
        self.expected_list.remove(&(fence, false));
        if kind == FinalKind::Unclear {
            self.expected_list.insert((fence, false));
            let until = self.now.plus(self.cooldown + FIVE_MINUTES);
            self.awaiting_success.push((fence, until, false));
        } else if kind == FinalKind::Succeeded {
            for (earlier, _, is_alarm) in std::mem::take(&mut self.awaiting_success) {
                self.expected_list.remove(&(earlier, false));
                self.expected_list.insert((earlier, true));
                self.expected_alarms += u64::from(is_alarm);
            }
        }
        self.end(request, Some(kind));
    }

    fn decide(&mut self, request: Request, result: Option<FinalKind>, force: bool) -> Option<()> {
        let record = self.session.as_ref().unwrap();
        let seen = Seen { fence: record.fence, revision: record.revision };
        let has_doubt = record.may_run_until(self.now).is_some_and(|until| until > self.now);
        let resolve =
            |kind| OperatorEvent::Resolve { outcome: Sealed { kind, ..outcome(1) }, force };
        let reply =
            self.send(&Event::Operator { seen, event: result.map_or(release(force), resolve) });
        let is_refused = reply == Reply::Operator(OperatorReply::Live);
        assert_eq!(is_refused, !force && !self.is_unseen(&request), "{:?}", self.history);
        if self.is_unseen(&request) {
            let is_locked = self.now < request.lease_until.plus(FIVE_MINUTES);
            assert_eq!(has_doubt, is_locked, "{:?}", self.history);
            self.expected_list.insert((request.ticket.fence, false));
        }
        if !is_refused && matches!(result, None | Some(FinalKind::Declined)) {
            self.expected_list.insert((request.ticket.fence, false));
            self.awaiting_success.push((request.ticket.fence, self.now.plus(HOUR), false));
        }
        (!is_refused).then(|| self.end(request, result))
    }

    /// `None` if the action is impossible, or changes nothing.
    fn after(mut self, action: Action) -> Option<Self> {
        self.history.push(action);
        self.now = self.now.plus(Duration::from_micros(1));
        let open = self.latest.clone().filter(|request| !request.has_ended);
        let stored = open.clone().filter(|request| self.now < request.lease_until.plus(HOUR));
        match action {
            Action::Claim => self.claim(open)?,
            Action::Renew => {
                let request = stored.filter(|request| !request.is_broken)?;
                self.report(FilterEvent::Renew(request.ticket.clone()));
                self.latest = Some(Request { lease_until: self.now.plus(LEASE), ..request });
            }
            Action::BreakConnection => {
                let request = stored.filter(|request| !request.is_broken)?;
                let fail = failure(&request.ticket, FailKind::Ambiguous);
                let subject = request.ticket.subject.clone();
                self.report(FilterEvent::Fail(Fail { subject, ..fail }));
                self.expected_list.insert((request.ticket.fence, false));
                self.latest = Some(Request { lease_until: self.now, is_broken: true, ..request });
            }
            Action::Answer(kind) => self.answer(stored?, kind),
            Action::Decide { result, force } => self.decide(stored?, result, force)?,
            Action::Pass { seconds, is_outage } => {
                self.now = self.now.plus(Duration::from_secs(seconds));
                if is_outage {
                    self.resumed_at = self.now;
                }
            }
        }
        assert_eq!(self.listed, self.expected_list, "{:?}", self.history);
        assert_eq!(self.alarms, self.expected_alarms, "{:?}", self.history);
        Some(self)
    }
}

/// Returns how many histories it has checked.
fn search(world: &World, actions: &[Action], steps: usize) -> usize {
    if steps == 0 {
        return 1;
    }
    let following = actions.iter().filter_map(|action| world.clone().after(*action));
    following.map(|next| search(&next, actions, steps - 1)).sum()
}

#[test]
fn locks_cooldowns_and_the_list_are_right_whatever_operators_and_outages_do() {
    let mut actions = vec![Action::Claim, Action::Renew, Action::BreakConnection];
    actions.extend(KINDS.map(Action::Answer));
    for result in KINDS.map(Some).into_iter().chain([None]) {
        actions.extend([false, true].map(|force| Action::Decide { result, force }));
    }
    // Sums of these times fall on both sides of each limit.
    actions.extend([17, 47, 293, 3_301].map(|seconds| Action::Pass { seconds, is_outage: false }));
    actions.push(Action::Pass { seconds: 47, is_outage: true });
    for cooldown in [0, micros(60 * SECOND), micros(HOUR)] {
        println!("a cooldown of {cooldown} µs");
        let world =
            World { cooldown: Duration::from_micros(cooldown), now: START, ..World::default() };
        assert!(search(&world.after(Action::Claim).unwrap(), &actions, 5) > 10_000);
    }
}
