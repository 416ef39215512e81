//! What a login session under `one_at_a_time` remembers of its earlier requests, such as responses
//! to replay after a double click. Each request rewrites the record, so all of it is bounded.
//!
//! A request's end is *seen* if a response came. After an *unseen* end, the service may still work
//! on the request, so it *locks* the session for a while. A *cooldown* is the time after a possible
//! payment in which the next request is refused.
//!
//! A fencing token (`fence`) identifies a request. A gateway is *lost* if it has stopped renewing
//! its *lease*, the time for which it owns the session.

use std::time::Duration;

use crate::record::attempts::Fate;
use crate::record::session::{Answered, Ended, Unknown};
use crate::record::{CompletedBy, ExecutionId, Fence, Record, State, Subject};
use crate::time::StoreTime;
use crate::transition::Env;

/// How long a session keeps an earlier response. A waiting request polls at least once a
/// second.
const ANSWERED: Duration = Duration::from_secs(10);

/// How many earlier responses a session keeps. A double click whose response was dropped counts as
/// another request.
const ANSWERED_MAX: usize = 16;
const ANSWERED_BYTES_MAX: usize = 1024 * 1024;

/// How many requests a session keeps after a seen end, and how many after an unseen end, besides
/// those with a cooldown or a lock.
const ENDED_MAX: usize = 64;

impl Ended {
    /// The entry for a request that may have paid, and has got its response `at` this time.
    pub(in crate::transition) fn seen(
        execution: ExecutionId,
        fence: Fence,
        subject: &Subject,
        at: StoreTime,
    ) -> Self {
        let request = subject.session_request();
        Self {
            execution,
            fence,
            at,
            guest: request.guest.clone(),
            set_cookies: request.set_cookies.clone(),
            cooldown_until: if subject.has_cooldown() {
                at.plus(request.cooldown)
            } else {
                StoreTime(0)
            },
            unknown: None,
        }
    }

    /// The entry for the request that `record` has in progress, if contact with it was lost `at`
    /// this time. It locks the session.
    pub(super) fn unseen(record: &Record, at: StoreTime) -> Self {
        let mut ended = Self::seen(record.execution, record.fence, &record.subject, at);
        let locked_until = record.session_ends_at();
        if record.subject.has_cooldown() {
            // Some clients retry each 409 "in progress", and would pay again once the lock ends. So
            // the cooldown, which refuses them, outlasts the lock.
            ended.cooldown_until =
                ended.cooldown_until.max(locked_until.plus(Duration::from_micros(1)));
        }
        Self { unknown: Some(Unknown::new(&record.subject, Some(locked_until))), ..ended }
    }
}

/// The session's requests that may have paid and still matter. This includes what no gateway
/// reports: that the latest request's gateway is lost, or that an operator has decided the request.
pub(in crate::transition) fn ended(record: &Record, env: &Env) -> Vec<Ended> {
    let mut ended = record.ended().to_vec();
    // Take out the latest request's unseen end, if its gateway has reported one. The state below
    // says what it has become.
    let latest_unseen =
        ended.extract_if(.., |earlier| earlier.fence == record.fence && earlier.is_unseen()).last();
    let reported_at = latest_unseen.map(|latest| latest.at);

    match &record.state {
        State::InProgress { lease_until, .. } => {
            // After an outage of the store, the gateway has one lease to come back.
            let lost_at = (*lease_until).max(env.resumed_at.plus(record.terms.lease));
            let is_lost = env.now > lost_at || record.is_past_session(env.now);
            if let Some(at) = reported_at {
                ended.push(Ended::unseen(record, at));
            } else if is_lost {
                ended.push(Ended::unseen(record, *lease_until));
            }
        }
        // An operator has resolved the request, and it may have paid. That counts as a response.
        State::Completed { outcome, by: CompletedBy::Operator }
            if Fate::of_result(outcome.kind).may_have_acted() =>
        {
            ended.push(Ended::seen(
                record.execution,
                record.fence,
                &record.subject,
                record.changed_at,
            ));
        }
        State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => {
            // An unseen end that is no longer in progress: an operator has released it, or called
            // it failed. That lifts the lock and the cooldown. The entry stays, because the
            // operator may be wrong.
            if let Some(at) = reported_at {
                ended.push(Ended {
                    cooldown_until: StoreTime(0),
                    unknown: Some(Unknown::new(&record.subject, Unknown::RELEASED)),
                    ..Ended::unseen(record, at)
                });
            }
        }
    }

    trim(&mut ended, env.now);
    ended
}

/// Drops the requests that have expired, and the oldest ones beyond [`ENDED_MAX`].
fn trim(ended: &mut Vec<Ended>, now: StoreTime) {
    let mut seen = 0;
    let mut unseen = 0;

    // Count from the newest, so that the oldest are dropped.
    ended.reverse();
    ended.retain(|earlier| {
        if now < earlier.cooldown_until || earlier.locks_at(now) {
            return true;
        }
        let count = if earlier.is_unseen() { &mut unseen } else { &mut seen };
        *count += 1;
        *count <= ENDED_MAX && now <= earlier.kept_until()
    });
    ended.reverse();
}

/// Drops the responses that are too old to replay, and then the oldest until the rest fit the
/// limits.
pub(super) fn trim_responses(answered: &mut Vec<Answered>, now: StoreTime) {
    answered.retain(|earlier| now.since(earlier.at) <= ANSWERED);
    while answered.len() > ANSWERED_MAX || total_bytes(answered) > ANSWERED_BYTES_MAX {
        answered.remove(0);
    }
}

fn total_bytes(answered: &[Answered]) -> usize {
    answered.iter().map(|earlier| earlier.outcome.text.len()).sum()
}
