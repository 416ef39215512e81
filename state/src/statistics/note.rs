//! Decides which statistics to increment for an operation on a key and its reply.

use latchkey_core::budget::Scope;
use latchkey_core::http::classify::Meaning;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claimed, Event, Fail, FailKind, FilterEvent, Operation, Reply, Timing, Verdict,
};
use latchkey_core::record::{Sealed, Strangers, Subject};
use latchkey_core::transition::stored_error::is_other_error;
use latchkey_core::wire::state_v1::WaitResult;
use tracing::debug;

use super::{Names, Statistic};

/// The statistics that count granted claims.
pub(super) const GRANTED: [Statistic; 2] = [Statistic::FirstExecutions, Statistic::ReExecutions];

/// The length of an encrypted outcome that has nothing but a status: 5 bytes, and the cipher's tag. The server cannot
/// decrypt it, so this is a guess for the seconds until the gateway reports: see `Sums::true_replays`.
const SEALED_STATUS_BYTES: usize = 5 + 16;

/// The details of an operation that statistics need. They are kept while the store applies the operation.
#[derive(Debug)]
pub(crate) enum CountedOperation {
    /// A claim.
    Claim(Who),
    /// A final outcome, and how the upstream failed if it did.
    Complete(Who, Option<Statistic>),
    /// An execution that ended without a final outcome, and how the upstream failed if it did.
    Fail(Who, Option<Statistic>),
    /// An operation that the statistics ignore.
    Other,
}

/// The key, rule and client of an operation. The request's details and the rule's settings are set only for claims.
#[derive(Debug)]
pub(crate) struct Who {
    pub(crate) identity: Identity,
    pub(crate) namespace: String,
    pub(crate) rule: String,
    pub(crate) client: String,
    pub(crate) key_start: String,
    pub(crate) label: String,
    pub(crate) request: String,
    pub(crate) request_id: String,
    pub(crate) ttl_us: u64,
    pub(crate) held_ttl_us: u64,
    pub(crate) strangers: Option<Strangers>,
    /// The status of a final error other than a declined payment, or of an attempt that was not done.
    pub(crate) error_status: Option<u16>,
    pub(crate) is_not_done_without_error: bool,
}

/// Whether the gateway keeps a claim's client waiting for the key's outcome. Statistics count a request once,
/// under the result that its client finally gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiting {
    No,
    /// The gateway will keep the client's request waiting if its key has no outcome yet.
    IfUndecided,
    /// The request is already waiting at the gateway for its key's outcome. Unless this claim is granted, the
    /// gateway reports later what the client got.
    Already,
}

/// What the statistics record about one operation on a key and its result.
#[derive(Debug)]
pub(crate) struct Note {
    pub(super) counted: CountedOperation,
    pub(super) what: Option<Statistic>,
    /// The status of the stored response, if the reply has one.
    stored_status: Option<u16>,
    /// A second statistic, which counts a part of `what`.
    detail: Option<Statistic>,
}

// === impl CountedOperation ===

impl CountedOperation {
    /// Extracts the details of `operation` that statistics need.
    pub(crate) fn of(operation: &Operation) -> Self {
        match &operation.event {
            Event::Filter { event, .. } => match event {
                FilterEvent::Claim(claim) => {
                    let Subject { key, label, request, request_id, .. } = &claim.subject;
                    // A rule without the setting `store.request` stores no request details, so omit even the key's
                    // prefix.
                    let key = if request.is_empty() { "" } else { key };
                    Self::Claim(Who {
                        key_start: key_start(key).to_owned(),
                        label: label.clone(),
                        request: request.clone(),
                        request_id: request_id.clone(),
                        ttl_us: claim.terms.ttl_us,
                        held_ttl_us: claim.terms.held_ttl_us,
                        strangers: claim.terms.strangers,
                        ..Who::of(operation.identity, &claim.subject)
                    })
                }
                FilterEvent::Complete { ticket, outcome } => {
                    // Do not flag error responses that need no operator: the upstream is expected to reject forged
                    // webhooks, and a `one_at_a_time` rule never replays an error to a retry.
                    let is_error = is_other_error(outcome)
                        && !ticket.terms.allows_forged_events()
                        && !ticket.subject.is_session;
                    let error_status = is_error.then_some(outcome.status);
                    let who = Who {
                        error_status,
                        is_not_done_without_error: is_not_done_without_error(Ok(outcome)),
                        ..Who::of(operation.identity, &ticket.subject)
                    };
                    Self::Complete(who, upstream_error(Some(outcome.status)))
                }
                // Skip a failure that came after the timeout: the timeout has already counted as the failure.
                FilterEvent::Fail(Fail { timing: Timing::Late, .. }) => Self::Other,
                FilterEvent::Fail(fail) => {
                    let error_status = fail.status.filter(|_| fail.kind == FailKind::NotDone);
                    let who = Who {
                        error_status,
                        is_not_done_without_error: is_not_done_without_error(Err(fail)),
                        ..Who::of(operation.identity, &fail.subject)
                    };
                    Self::Fail(who, failure(fail))
                }
                FilterEvent::Renew(_) => Self::Other,
            },
            Event::Operator { .. } => Self::Other,
        }
    }

    /// The statistic that counts this operation if it gets `reply`.
    fn counts_as(&self, reply: &Reply) -> Option<Statistic> {
        match (self, reply) {
            (Self::Claim(_), Reply::Claimed(claimed)) => granted(claimed),
            (Self::Claim(_), Reply::NotClaimed(verdict)) => refused(verdict),
            (Self::Complete(..), Reply::Reported) => Some(Statistic::Completions),
            (Self::Fail(..), Reply::Reported) => Some(Statistic::Failures),
            (Self::Complete(..) | Self::Fail(..), Reply::Fenced(_)) => Some(Statistic::Fenced),
            (
                Self::Claim(_) | Self::Complete(..) | Self::Fail(..) | Self::Other,
                Reply::Claimed(_)
                | Reply::NotClaimed(_)
                | Reply::NeedsRetryToken(_)
                | Reply::Suspended
                | Reply::Full
                | Reply::ClaimAgain(_)
                | Reply::Renewed { .. }
                | Reply::Reported
                | Reply::Fenced(_)
                | Reply::Gone
                | Reply::Void
                | Reply::Operator(_),
            ) => None,
        }
    }
}

// === impl Who ===

impl Who {
    fn of(identity: Identity, subject: &Subject) -> Self {
        Self {
            identity,
            namespace: subject.namespace.clone(),
            rule: subject.rule.clone(),
            client: subject.client.clone(),
            key_start: String::new(),
            label: String::new(),
            request: String::new(),
            request_id: String::new(),
            ttl_us: 0,
            held_ttl_us: 0,
            strangers: None,
            error_status: None,
            is_not_done_without_error: false,
        }
    }

    pub(crate) fn names(&self) -> Names<'_> {
        [&self.namespace, &self.rule, &self.client]
    }
}

// === impl Note ===

impl Note {
    /// What the statistics record for an operation that got `reply`.
    pub(crate) fn new(counted: CountedOperation, reply: &Reply) -> Self {
        let what = counted.counts_as(reply);
        let stored_status = if let Reply::NotClaimed(Verdict::Completed(outcome)) = reply {
            Some(outcome.status)
        } else {
            None
        };
        let detail = if has_only_status(reply) {
            Some(Statistic::StatusOnly)
        } else if matches!(
            counted,
            CountedOperation::Fail(Who { error_status: Some(500..), .. }, _)
        ) {
            Some(Statistic::NotDone5xx)
        } else if let CountedOperation::Complete(who, _) | CountedOperation::Fail(who, _) = &counted
        {
            who.is_not_done_without_error.then_some(Statistic::NotDoneWithoutError)
        } else {
            matches!(reply, Reply::NotClaimed(Verdict::OverBudget { scope: Scope::Rule, .. }))
                .then_some(Statistic::OverRuleBudget)
        };
        Self { counted, what, stored_status, detail }
    }

    /// Leaves a claim's reply out of the statistics if the gateway does not pass it on to its `waiting` client.
    pub(crate) fn of_client_that(self, waiting: Waiting) -> Self {
        let is_heard = |what: &Statistic| match waiting {
            Waiting::No => true,
            Waiting::IfUndecided => !matches!(what, Statistic::Conflicts | Statistic::Asking),
            Waiting::Already => GRANTED.contains(what),
        };
        Self { what: self.what.filter(is_heard), ..self }
    }

    /// The statistics for a `claim` whose client waited for its key's outcome, and got `result` with `status`.
    pub(crate) fn after_waiting(
        claim: &Operation,
        result: WaitResult,
        status: u16,
    ) -> Option<Self> {
        let CountedOperation::Claim(who) = CountedOperation::of(claim) else { return None };
        let what = match result {
            WaitResult::Replay => Statistic::Replays,
            WaitResult::OrderCompleted => Statistic::OrderCompleted,
            WaitResult::Conflict => Statistic::Conflicts,
            WaitResult::Mismatch => Statistic::Mismatches,
            WaitResult::RetryLater | WaitResult::RuleChanged => Statistic::RetryLater,
            WaitResult::Held => Statistic::Held,
            WaitResult::Asking => Statistic::Asking,
            WaitResult::Exhausted => Statistic::Exhausted,
            WaitResult::OverBudget => Statistic::OverBudget,
            WaitResult::Unspecified => return None,
        };
        let stored_status = (result == WaitResult::Replay).then_some(status);
        // Only a client's own retry budget answers 429, so any other status means the rule's budget.
        let is_over_rule_budget = result == WaitResult::OverBudget && status != 429;
        Some(Self {
            counted: CountedOperation::Claim(who),
            what: Some(what),
            stored_status,
            detail: is_over_rule_budget.then_some(Statistic::OverRuleBudget),
        })
    }

    /// A second statistic to increment, if the operation counts at all.
    pub(crate) fn detail(&self) -> Option<Statistic> {
        self.what.and(self.detail)
    }

    /// Logs the reply to a claim at debug level. Omits key and client, which together can decrypt the response.
    pub(crate) fn log(&self) {
        if let (CountedOperation::Claim(who), Some(verdict)) = (&self.counted, self.what) {
            let Who { identity, rule, request_id, .. } = who;
            debug!(request_id, rule, identity = identity.to_hex(), ?verdict, "verdict");
        }
    }

    /// If the client got a replay, the request's key, rule and client, and the replayed HTTP status.
    pub(crate) fn replay(&self) -> Option<(&Who, u16)> {
        let (who, _) = self.seen_by_client()?;
        Some((who, self.stored_status?))
    }

    /// The key, rule and client of the operation, if it has stored a final outcome.
    pub(crate) fn completion(&self) -> Option<&Who> {
        let CountedOperation::Complete(who, _) = &self.counted else { return None };
        (self.what == Some(Statistic::Completions)).then_some(who)
    }

    /// The client, and the statistic for its result, if the operation was a claim or reported an upstream failure.
    pub(crate) fn seen_by_client(&self) -> Option<(&Who, Statistic)> {
        let what = self.what?;
        match &self.counted {
            CountedOperation::Claim(who) => Some((who, what)),
            CountedOperation::Complete(who, failure) | CountedOperation::Fail(who, failure) => {
                Some((who, (*failure)?))
            }
            CountedOperation::Other => None,
        }
    }

    /// The statistics for a reply that is not sent, so that the filter resends the operation. Only a granted claim
    /// counts now, because the reply to the resent claim is marked as repeated, and is not counted.
    pub(crate) fn unanswered(self) -> Self {
        Self { what: self.what.filter(|what| GRANTED.contains(what)), ..self }
    }
}

/// Whether a gateway's `report` counts under [`Statistic::NotDoneWithoutError`].
pub(crate) fn is_not_done_without_error(report: Result<&Sealed, &Fail>) -> bool {
    let (meaning, status) = match report {
        Ok(outcome) => (Meaning::Final(outcome.kind), Some(outcome.status)),
        Err(fail) => (Meaning::Failed(fail.kind), fail.status),
    };
    status.is_some_and(|status| meaning.is_not_done_without_error(status))
}

fn has_only_status(reply: &Reply) -> bool {
    if let Reply::NotClaimed(Verdict::Completed(outcome)) = reply {
        return outcome.text.len() == SEALED_STATUS_BYTES;
    }
    matches!(reply, Reply::NotClaimed(Verdict::Observed { .. }))
}

fn upstream_error(status: Option<u16>) -> Option<Statistic> {
    matches!(status, None | Some(429 | 500..)).then_some(Statistic::UpstreamErrors)
}

fn failure(fail: &Fail) -> Option<Statistic> {
    match fail.kind {
        // Count an unsent request only if its claim was granted, which gave it a fencing token. Otherwise the
        // gateway gave up before it tried the upstream.
        FailKind::NeverSent => fail.fence.map(|_| Statistic::NotSent),
        FailKind::NotDone
        | FailKind::NeedsHeader
        | FailKind::SendAgain
        | FailKind::Unavailable
        | FailKind::Ambiguous => upstream_error(fail.status),
    }
}

/// The statistic for a granted claim. `None` if the claim was resent after a lost reply, so it counts once.
fn granted(claimed: &Claimed) -> Option<Statistic> {
    let first = claimed.attempt == 1;
    let what = if first { Statistic::FirstExecutions } else { Statistic::ReExecutions };
    (!claimed.repeated).then_some(what)
}

fn refused(verdict: &Verdict) -> Option<Statistic> {
    Some(match verdict {
        Verdict::InProgress { .. } => Statistic::Conflicts,
        Verdict::Asking { .. } => Statistic::Asking,
        Verdict::Completed(_) | Verdict::Observed { .. } => Statistic::Replays,
        Verdict::MayHavePaid => Statistic::Conflicts,
        Verdict::OrderCompleted { .. } => Statistic::OrderCompleted,
        Verdict::RetryLater { .. } | Verdict::RuleChanged => Statistic::RetryLater,
        Verdict::Exhausted { .. } => Statistic::Exhausted,
        Verdict::Held { .. } => Statistic::Held,
        Verdict::Mismatch => Statistic::Mismatches,
        Verdict::OverBudget { .. } => Statistic::OverBudget,
        // A late copy of a claim that was answered before.
        Verdict::Spent => return None,
    })
}

/// The key's prefix: up to 16 letters and a separator. Empty if the prefix may be part of a random key.
fn key_start(key: &str) -> &str {
    let letters = key.bytes().take_while(u8::is_ascii_lowercase).count();
    let Some((start, rest)) = key.split_at_checked(letters + 1) else { return "" };
    let is_word = letters <= 16 && start.bytes().take(letters).any(|it| !it.is_ascii_hexdigit());
    if is_word && start.ends_with(['-', '_', ':', '.']) && !rest.is_empty() { start } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_store_only_a_human_readable_prefix_of_a_key() {
        let keys =
            ["customer-7", "pay_9f3", "abcdefab-0000-4000", "secret", "order-", "Zx9-a", "-1"];
        assert_eq!(keys.map(key_start), ["customer-", "pay_", "", "", "", "", ""]);
    }
}
