//! Which requests of a login session go into the *list of duplicates*, where operators see what may
//! have been paid twice. Under `one_at_a_time`, those are the requests with an unknown outcome.
//!
//! A session unlocks after a while without an operator, so this list is the only place where an
//! operator finds such a request later. The request first has an entry of its own. A late answer
//! withdraws that entry, and a following success replaces it with a pair.
//!
//! A *pair* is one entry for two requests that may both have paid: the unknown one, and that
//! success. A request's fencing token (`fence`) is also the time at which it began.

use super::earlier;
use crate::operation::{Event, FilterEvent, Reply};
use crate::record::session::Ended;
use crate::record::{ExecutionId, Fence, Record, State, Subject};
use crate::time::StoreTime;
use crate::transition::duplicates::{Cause, Finding};
use crate::transition::{Env, Step};

/// A session's entry in the list of duplicates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its fence is that of the unknown request. Its time is when the entry's latest request began.
    pub finding: Finding,
    /// The rule of the entry's latest request.
    pub rule: String,
    /// The id of the entry's latest request.
    pub request_id: String,
    /// In a pair: the id of the unknown request.
    pub earlier_request_id: Option<String>,
    /// Whether the outcome has become known, so that the entry leaves the list.
    pub is_withdrawn: bool,
}

impl Entry {
    /// The entry for the session's latest request, if nobody has seen its end.
    #[must_use]
    pub fn of_unseen_end(record: &Record, env: &Env) -> Option<Self> {
        let State::InProgress { .. } = record.state else { return None };
        Self::of_request(record, record.execution, &record.subject, env)
    }

    /// The entry that `event` may change. Pass it to [`Self::changes`].
    #[must_use]
    pub fn before(event: &Event, record: &Record, env: &Env) -> Option<Self> {
        match EndReport::of(event) {
            Some(report) => Self::of_request(record, report.execution, report.subject, env),
            None => Self::of_unseen_end(record, env),
        }
    }

    /// The entries that `event` adds or withdraws. A repeated report adds the same ones, so a
    /// server's crash loses none.
    #[must_use]
    pub fn changes(before: Option<Self>, event: &Event, step: &Step, env: &Env) -> Vec<Self> {
        let Some(record) = &step.record else { return Vec::new() };
        let Some(report) = EndReport::of(event) else {
            return Vec::from_iter(Self::without_report(before, event, step, env));
        };

        let mut entries =
            Vec::from_iter(Self::of_request(record, report.execution, report.subject, env));
        // The request was unknown before this report, and no longer is.
        if entries.is_empty()
            && step.reply == Reply::Reported
            && let Some(entry) = before
        {
            entries.push(Self { is_withdrawn: true, ..entry });
        }

        for earlier in record.ended() {
            if let Some(entry) = Self::of_repeat(earlier, &report, step, env) {
                entries.push(entry);
            }
        }
        entries
    }

    /// The entry that `report` adds for the `earlier` request, if its outcome is unknown and a
    /// success has followed it.
    fn of_repeat(earlier: &Ended, report: &EndReport<'_>, step: &Step, env: &Env) -> Option<Self> {
        let unknown = earlier.unknown.as_ref()?;
        let success = unknown.repeated_by?;

        // A released request has succeeded after its retry.
        if earlier.execution == report.execution && step.counts.suspected_duplicates > 0 {
            let finding = Finding { cause: Cause::LateResponse, fence: earlier.fence, at: env.now };
            return Some(Self::new(finding, report.subject));
        }

        // Only the report of that success adds the pair.
        if report.fence != Some(success) {
            return None;
        }
        let cause =
            if unknown.is_alarming() { Cause::UnknownOutcome } else { Cause::SessionRetried };
        let finding = Finding { cause, fence: earlier.fence, at: StoreTime(success.0) };
        let earlier_request_id = Some(unknown.request_id.clone());
        Some(Self { earlier_request_id, ..Self::new(finding, report.subject) })
    }

    /// The entry that a claim, a renewal or an operator's decision adds.
    fn without_report(before: Option<Self>, event: &Event, step: &Step, env: &Env) -> Option<Self> {
        let record = step.record.as_ref()?;

        // A lost gateway reports nothing. So its request is listed when another request or a
        // decision replaces it.
        if let Some(entry) = before
            && entry.is_replaced_in(record)
        {
            return Some(entry);
        }

        let operator_decided = step.changed && matches!(event, Event::Operator { .. });
        if !operator_decided {
            return None;
        }
        Self::of_request(record, record.execution, &record.subject, env)
    }

    /// Whether this entry's request is no longer the one that `record` has in progress.
    fn is_replaced_in(&self, record: &Record) -> bool {
        self.finding.fence != record.fence || !matches!(record.state, State::InProgress { .. })
    }

    /// The entry of its own for the request of `execution`. `None` if its outcome is known, or it
    /// is part of a pair.
    fn of_request(
        record: &Record,
        execution: ExecutionId,
        subject: &Subject,
        env: &Env,
    ) -> Option<Self> {
        if !record.subject.is_session() {
            return None;
        }

        let own = earlier::ended(record, env).into_iter().find(|own| own.execution == execution)?;
        let unknown = own.unknown?;
        if unknown.repeated_by.is_some() {
            return None;
        }

        let finding =
            Finding { cause: Cause::SessionUnknown, fence: own.fence, at: StoreTime(own.fence.0) };
        Some(Self::new(finding, subject))
    }

    fn new(finding: Finding, subject: &Subject) -> Self {
        Self {
            finding,
            rule: subject.rule.clone(),
            request_id: subject.request_id.clone(),
            earlier_request_id: None,
            is_withdrawn: false,
        }
    }
}

/// The request whose end an event reports.
pub(super) struct EndReport<'a> {
    pub(super) execution: ExecutionId,
    /// `None` if the request's claim was never answered.
    pub(super) fence: Option<Fence>,
    pub(super) subject: &'a Subject,
}

impl<'a> EndReport<'a> {
    /// `None` unless `event` reports the end of a request.
    pub(super) const fn of(event: &'a Event) -> Option<Self> {
        let Event::Filter { event, .. } = event else { return None };
        match event {
            FilterEvent::Complete { .. } | FilterEvent::Fail(_) | FilterEvent::Unstored(_) => {
                Some(Self {
                    execution: event.execution(),
                    fence: event.reported_fence(),
                    subject: event.subject(),
                })
            }
            FilterEvent::Claim(_) | FilterEvent::Renew(_) => None,
        }
    }
}
