//! *Incidents*: unknown outcomes and suspected duplicates. The server finds them while it applies
//! operations to keys, and then logs and counts them.
//!
//! A *step* is the result of applying one operation to a key's record. A *lease* is how long a
//! running request keeps its key unless its gateway renews it.

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, FailKind, FilterEvent, Operation, Timing};
use latchkey_core::record::{Record, State, Subject};
use latchkey_core::transition::Step;
use tracing::warn;

/// The most rules that get their own counters. Further rules count under [`NO_RULE`].
pub const RULES_MAX: usize = 256;

/// The placeholder name for unknown rules, and for rules without their own counters. No real rule
/// may have it.
pub const NO_RULE: &str = "";

/// Something that went wrong with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The request's key.
    pub identity: Identity,
    /// The request's namespace.
    pub namespace: String,
    /// The request's rule.
    pub rule: String,
    /// The request's client.
    pub client: String,
    /// The id of the key's latest execution in the gateway's log.
    pub request_id: String,
    /// The request's label, such as an order number.
    pub label: String,
    /// What went wrong.
    pub kind: IncidentKind,
}

/// What can go wrong with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncidentKind {
    /// The request ended without a known result.
    UnknownResult,
    /// The request may have run twice.
    SuspectedDuplicate,
}

impl Incident {
    /// An incident of the key with this `subject`.
    #[must_use]
    pub fn new(identity: Identity, subject: &Subject, kind: IncidentKind) -> Self {
        Self {
            identity,
            namespace: subject.namespace.clone(),
            rule: subject.rule.clone(),
            client: subject.client.clone(),
            request_id: subject.request_id.clone(),
            label: subject.label.clone(),
            kind,
        }
    }

    /// The unknown outcomes and suspected duplicates that `operation` has revealed in `step`.
    /// Usually there are none.
    pub(crate) fn all_in_step(operation: &Operation, step: &Step) -> Vec<Self> {
        let mut incidents = Vec::new();
        let Some(record) = &step.record else { return incidents };
        let subject = &record.subject;

        if step.changed && (reports_unknown_outcome(operation) || finds_lost_lease(step, record)) {
            incidents.push(Self::new(operation.identity, subject, IncidentKind::UnknownResult));
        }
        if step.counts.suspected_duplicates > 0 {
            incidents.push(Self::new(
                operation.identity,
                subject,
                IncidentKind::SuspectedDuplicate,
            ));
        }
        incidents
    }

    /// Logs the incident with the request's id, which the logs of gateway and service also have.
    pub fn log(&self) {
        let Self { rule, request_id, kind, .. } = self;
        match kind {
            IncidentKind::UnknownResult => {
                warn!(rule, request_id, "a request has an unknown outcome");
            }
            IncidentKind::SuspectedDuplicate => warn!(rule, request_id, "a request may run twice"),
        }
    }
}

fn reports_unknown_outcome(operation: &Operation) -> bool {
    let Event::Filter { event: FilterEvent::Fail(fail), .. } = &operation.event else {
        return false;
    };
    // Skip a response that came after the timeout: the timeout has already counted as the unknown
    // outcome.
    fail.kind == FailKind::Ambiguous && fail.timing != Timing::Late
}

/// Whether `step` found an expired lease. No gateway reports that: the next claim takes the key
/// over, or blocks it because its outcome is unknown.
fn finds_lost_lease(step: &Step, record: &Record) -> bool {
    let is_held_for_lost_lease =
        step.counts.holds > 0 && matches!(record.state, State::Held { lost_lease: true, .. });
    step.counts.take_overs > 0 || is_held_for_lost_lease
}
