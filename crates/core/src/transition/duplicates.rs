//! Says why a request may have run twice. A transition, which applies one operation to a key's
//! record, only counts such requests. The server then asks here for the cause.
//!
//! The causes go into the *list of duplicates*, which operators read. A [`Finding`] is one entry of
//! it. An attempt's fencing token (`fence`) is also the time of its claim in µs, so entries use it
//! as a time.
//!
//! Under `once_per`, a record is an *order*, with one *try* for each key that has tried to pay it.
//! "Done" and "not done" are the service's answers when the server asks about an unknown outcome.

use serde::{Deserialize, Serialize};

use super::Step;
use crate::operation::{Claimed, Event, FilterEvent, OperatorEvent, OperatorReply, Reply};
use crate::record::{Fence, Record, State};
use crate::retention::strangers::{KEYS_MAX_DEFAULT, Leftover};
use crate::time::StoreTime;

/// An entry in the list of duplicates is kept much longer than a key. So the daily limit of entries
/// for unauthenticated requests is their limit of keys, divided by this number.
const KEYS_PER_DAILY_ENTRY: u32 = 10;

/// Why a request may have run twice. The variants' names are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// A retry ran after an attempt whose outcome is unknown.
    UnknownOutcome,
    /// A retry ran after an attempt whose lease had ended.
    GatewayLost,
    /// An attempt reported its response after it had lost the key.
    LateResponse,
    /// The service answered "done" after the key had run again, was deleted, or was resolved as
    /// failed.
    LateDone,
    /// Another key with the same label or order has paid. If the service has confirmed this key's
    /// payment with "done", it is enough that the other key is running.
    OrderPaidTwice,
    /// The service's answer contradicts the key's result, or the service's earlier "not done". Not
    /// counted as a duplicate, because nothing ran twice.
    Contradiction,
    /// The request ran again because the store had lost its key.
    DataLoss,
    /// Envoy has sent one attempt to the service more than once.
    Resent,
    /// A retry ran after an operator's release. Not counted as a duplicate, because the operator
    /// said it was safe.
    Release,
    /// A retry ran after the service said that the earlier attempt was "not done". Not counted as a
    /// duplicate, but added to the list of duplicates in case that answer was wrong.
    NotDone,
    /// A retry ran, and its rule has used up [`Finding::daily_limit`]. That day's further retries
    /// are left out of the list of duplicates.
    DailyLimit,
    /// A session's request may have paid, and no success has followed. This cause and the next two
    /// raise no alarm.
    SessionUnknown,
    /// A session has succeeded soon after a response that may have paid, such as a 500, or after a
    /// release.
    SessionRetried,
    /// Like [`Self::DailyLimit`], for the two causes above.
    SessionLimit,
}

impl Cause {
    /// Whether an operator or the service had said that the retry was safe. Such a retry appears in
    /// the list of duplicates, but raises no alarm.
    #[must_use]
    pub const fn is_release(self) -> bool {
        matches!(self, Self::Release | Self::NotDone)
    }
}

/// An attempt that may be one of two runs of the same request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Why the request may have run twice.
    pub cause: Cause,
    /// The attempt's fencing token.
    pub fence: Fence,
    /// When the possibly duplicate attempt began, or when the service's late answer arrived.
    pub at: StoreTime,
}

impl Finding {
    /// Lists the latest attempt of `record` as a possible duplicate. The entry has the time of the
    /// attempt's claim, so all servers make the same entry.
    #[must_use]
    pub fn of_latest_attempt(record: &Record, cause: Cause, now: StoreTime) -> Self {
        let at = match record.state {
            State::InProgress { claimed_at, .. } => claimed_at,
            // The fencing token equals the time of the claim, unless the clock has stood still or
            // gone back.
            State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => {
                StoreTime(record.fence.0).min(now)
            }
        };
        Self { cause, fence: record.fence, at }
    }

    /// The suspected duplicate, if any, that `event` has caused in the transition `step`. `release`
    /// is the result of [`release_of`] for the record before that transition.
    #[must_use]
    pub fn in_step(
        event: &Event,
        release: Option<Cause>,
        step: &Step,
        now: StoreTime,
    ) -> Option<Self> {
        let record = step.record.as_ref()?;
        if let Some(second_payment) = Self::of_order(record, now) {
            return Some(second_payment);
        }
        if let Some(fence) = event.resent_attempt() {
            return Some(Self { cause: Cause::Resent, fence, at: StoreTime(fence.0).min(now) });
        }
        if record.subject.is_session() {
            // `session::Entry` finds the other duplicates of a session.
            return None;
        }

        if let Reply::Claimed(claimed) = &step.reply {
            return match cause_of_retry(claimed, release, step) {
                Some(cause) => Some(Self::of_latest_attempt(record, cause, now)),
                None => Self::of_earlier_retry(record, now),
            };
        }
        if step.counts.suspected_duplicates == 0 {
            return Self::of_contradiction(event, record);
        }

        Some(Self::of_counted_duplicate(event, record, now))
    }

    /// The entry for a suspected duplicate that `event`, which is no granted claim, has counted.
    fn of_counted_duplicate(event: &Event, record: &Record, now: StoreTime) -> Self {
        match event {
            Event::Operator {
                seen,
                event: OperatorEvent::NoteDone { is_order_paid_twice, .. },
            } => Self::of_done(seen.fence, *is_order_paid_twice, now),
            Event::Filter { event: FilterEvent::Complete { ticket, .. }, .. } => {
                Self { cause: Cause::LateResponse, fence: ticket.fence, at: now }
            }
            // Every counted duplicate needs an entry in the list of duplicates.
            Event::Filter { .. } | Event::Operator { .. } => {
                Self { cause: Cause::UnknownOutcome, fence: record.fence, at: now }
            }
        }
    }

    /// The possible double payment if one key has paid an order, and another may have too. That
    /// happens only after a wrong decision or a loss of data. Each operation on the order reports
    /// the same double payment.
    #[must_use]
    pub fn of_order(order: &Record, now: StoreTime) -> Option<Self> {
        let earlier_tries = &order.of_order.as_ref()?.earlier;
        if earlier_tries.is_empty() {
            return None;
        }

        let paid = order.paid_try()?;
        // Skip requests from observe mode: they enter the list of duplicates when their gateway
        // reports them.
        let mut enforced = order.tries().filter(|tried| !tried.is_observed());
        // A key frees its order only if it is not running, and surely has not paid.
        let other = enforced.find(|tried| tried.fence != paid.fence && !tried.frees_order())?;
        Some(Self::of_second_payment(paid.fence.max(other.fence), now))
    }

    /// The entry in the list of suspected duplicates for an attempt whose response contradicts the
    /// key's result. A repeated report of that response gives the same entry, so a crash before the
    /// write loses nothing.
    fn of_contradiction(event: &Event, record: &Record) -> Option<Self> {
        let fence = match event {
            Event::Filter { event: FilterEvent::Complete { ticket, .. }, .. } => ticket.fence,
            Event::Filter { event: FilterEvent::Fail(fail), .. } => {
                fail.fence.unwrap_or(record.fence)
            }
            Event::Operator { seen, event: OperatorEvent::NoteDone { .. } } => seen.fence,
            Event::Filter { .. } | Event::Operator { .. } => return None,
        };

        let attempt = record.try_with_fence(fence).attempts.get(fence)?;
        if !attempt.contradicts_result {
            return None;
        }
        Some(Self { cause: Cause::Contradiction, fence, at: attempt.at })
    }

    /// The entry in the list of suspected duplicates for the retry that ran after the key's last
    /// attempt that was flagged as a suspected duplicate.
    ///
    /// The store can commit a claim while the server crashes or times out, and then no entry is
    /// written. So each later claim of the key makes the same entry again.
    fn of_earlier_retry(record: &Record, now: StoreTime) -> Option<Self> {
        let suspect = record.history.iter().filter(|past| past.suspected).last()?;
        let cause = Cause::UnknownOutcome;
        let Some(retry) = record.history.iter().find(|past| past.fence.0 > suspect.fence.0) else {
            // The retry is not in the history, so it is the latest attempt.
            return Some(Self::of_latest_attempt(record, cause, now));
        };
        Some(Self { cause, fence: retry.fence, at: StoreTime(retry.fence.0).min(now) })
    }

    /// The possible duplicate if the service has said "done" about the attempt with `fence`, but
    /// the record could not store that. The key was deleted while the service was being asked, so
    /// its next retry runs, or has run.
    #[must_use]
    pub fn of_unnoted_done(
        reply: &Reply,
        fence: Fence,
        is_order_paid_twice: bool,
        now: StoreTime,
    ) -> Option<Self> {
        if matches!(reply, Reply::Operator(OperatorReply::NotedDone)) {
            return None;
        }
        Some(Self::of_done(fence, is_order_paid_twice, now))
    }

    /// The entry in the list of suspected duplicates when the service confirms that the attempt
    /// with this fencing token took effect, and so reveals a second run.
    fn of_done(fence: Fence, is_order_paid_twice: bool, now: StoreTime) -> Self {
        if is_order_paid_twice {
            Self::of_second_payment(fence, now)
        } else {
            Self { cause: Cause::LateDone, fence, at: now }
        }
    }

    /// The entry in the list of duplicates for an attempt that has paid, as has another key of its
    /// label or order. It has the time of the attempt's claim, taken from `fence`, so every server
    /// computes the same entry.
    #[must_use]
    pub fn of_second_payment(fence: Fence, now: StoreTime) -> Self {
        Self { cause: Cause::OrderPaidTwice, fence, at: StoreTime(fence.0).min(now) }
    }

    /// How many suspected duplicates like this one the key's rule may list per day. The limit
    /// covers only those that an unauthenticated sender can cause alone: a forged webhook that
    /// makes the service fail, and its retry.
    #[must_use]
    pub fn daily_limit(&self, record: &Record) -> Option<u32> {
        if record.subject.is_session() {
            // Anybody can make up a session.
            let keys_max =
                record.subject.session_request().stranger_keys_max.unwrap_or(KEYS_MAX_DEFAULT);
            return Some(keys_max.div_ceil(KEYS_PER_DAILY_ENTRY));
        }

        let unauthenticated = record.terms.strangers?;
        let is_retry =
            matches!(self.cause, Cause::UnknownOutcome | Cause::GatewayLost | Cause::Resent);
        if is_retry && unauthenticated.limits(Leftover::Failed) {
            Some(unauthenticated.keys_max.div_ceil(KEYS_PER_DAILY_ENTRY))
        } else {
            None
        }
    }
}

/// Whether an operator has released the key, and its retry has not come yet.
#[must_use]
pub(super) const fn is_released(record: &Record) -> bool {
    matches!(record.state, State::Retryable { released: true, .. })
}

/// The cause to record for the key's next retry, if an operator's release or the service's "not
/// done" has allowed it.
#[must_use]
pub fn release_of(record: &Record) -> Option<Cause> {
    if is_released(record) {
        return Some(Cause::Release);
    }
    let service_said_not_done = record.is_closed();
    service_said_not_done.then_some(Cause::NotDone)
}

/// Why the attempt that this claim starts may be a duplicate. `None` if it cannot be one.
///
/// `release` is the cause if the transition has counted no duplicate: see [`release_of`].
fn cause_of_retry(claimed: &Claimed, release: Option<Cause>, step: &Step) -> Option<Cause> {
    // A key's first attempt can be a duplicate too, if an operator has released its order after
    // another key ran.
    let is_order = step.record.as_ref().is_some_and(Record::is_order);
    if (claimed.attempt == 1 && !is_order) || claimed.repeated {
        return None;
    }
    if step.counts.suspected_duplicates == 0 {
        return release;
    }
    Some(if step.counts.take_overs > 0 { Cause::GatewayLost } else { Cause::UnknownOutcome })
}
