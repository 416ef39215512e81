//! Decides which statistics to increment for an operation on a key and its reply. A [`Note`] holds
//! the answer until the server counts it.
//!
//! A gateway sends a *claim* to ask whether a request may run. If the claim is granted, the gateway
//! later sends `Complete` with a final outcome, or `Fail` without one. The server extracts a
//! [`CountedOperation`] before it applies the operation, and makes the note from the reply.

use std::time::Duration;

use latchkey_core::budget::Scope;
use latchkey_core::http::classify::Meaning;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Claimed, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Timing, Unstored,
    Verdict,
};
use latchkey_core::record::{Sealed, Strangers, Subject};
use latchkey_core::transition::stored_error::is_other_error;
use latchkey_core::wire::state_v1::WaitResult;
use tracing::debug;

use super::{Names, RequestResult, Statistic};

/// The statistics that count granted claims.
pub(super) const GRANTED: [Statistic; 2] = [Statistic::FirstExecutions, Statistic::ReExecutions];

/// The protobuf encoding of an outcome with only a status: the outcome's tag and length, the
/// status's tag, and two bytes for the status.
const STATUS_ONLY_PLAINTEXT_BYTES: usize = 5;

/// What ChaCha20-Poly1305 adds to the length of a plaintext.
const AUTHENTICATION_TAG_BYTES: usize = 16;

/// The details of an operation that statistics need. They are kept while the store applies the
/// operation.
#[derive(Debug)]
pub(crate) enum CountedOperation {
    /// A claim.
    Claim(Who),
    /// A final outcome, and how the upstream failed if it did.
    Complete { who: Who, upstream_failure: Option<Statistic> },
    /// An execution that ended without a final outcome, and how the upstream failed if it did.
    Fail { who: Who, upstream_failure: Option<Statistic> },
    /// An operation that the statistics ignore.
    Other,
}

/// The key, rule and client of an operation. The request's details and the rule's settings are set
/// only for claims.
#[derive(Debug)]
pub(crate) struct Who {
    pub(crate) identity: Identity,
    pub(crate) namespace: String,
    pub(crate) rule: String,
    pub(crate) client: String,
    /// The key's harmless prefix: see [`key_start`].
    pub(crate) key_start: String,
    pub(crate) label: String,
    pub(crate) request: String,
    pub(crate) request_id: String,
    /// How long the rule keeps a key.
    pub(crate) ttl: Duration,
    /// How long the rule keeps a key that is held for an unknown outcome.
    pub(crate) held_ttl: Duration,
    /// The rule's limits, if the sender may be unauthenticated.
    pub(crate) unauthenticated: Option<Strangers>,
    /// The status of a final error other than a declined payment, or of an attempt that was not
    /// done.
    pub(crate) error_status: Option<u16>,
    /// The status of a final outcome. `None` in a session, which replays nothing to retries.
    pub(crate) status_for_retries: Option<u16>,
    /// Whether a response that looks like a success, such as a 200, means that nothing was done.
    pub(crate) is_not_done_without_error: bool,
    /// Whether a response leaves the outcome unknown, and is no 4xx.
    is_unknown_without_4xx: bool,
    /// Whether a gateway takes back a claim whose reply it never got.
    is_withdrawal: bool,
    /// After a mismatch, the parts in which the request differs.
    pub(crate) differences: Vec<String>,
}

/// Whether the gateway keeps a claim's client waiting for the key's outcome. Statistics count a
/// request once, under the result that its client finally gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiting {
    No,
    /// The gateway will keep the client's request waiting if its key has no outcome yet.
    IfUndecided,
    /// The request is already waiting at the gateway for its key's outcome. Unless this claim is
    /// granted, the gateway reports later what the client got.
    Already,
}

/// What the statistics record about one operation on a key and its result.
#[derive(Debug)]
pub(crate) struct Note {
    pub(super) counted: CountedOperation,
    /// The statistic under which the operation counts. `None` if it does not count.
    pub(super) what: Option<Statistic>,
    /// The status of the stored response, if the reply has one.
    stored_status: Option<u16>,
    /// The salt of that response's encryption, which tells it apart from all others.
    stored_salt: Option<[u8; 16]>,
    /// A second statistic, which counts a part of `what`.
    detail: Option<Statistic>,
}

// === impl CountedOperation ===

impl CountedOperation {
    /// Extracts the details of `operation` that statistics need.
    pub(crate) fn of(operation: &Operation) -> Self {
        let Event::Filter { event, .. } = &operation.event else {
            return Self::Other;
        };

        match event {
            FilterEvent::Claim(claim) => Self::of_claim(operation.identity, claim),
            FilterEvent::Complete { ticket, outcome } => {
                Self::of_completion(operation.identity, ticket, outcome)
            }
            FilterEvent::Unstored(response) => Self::of_unstored(operation.identity, response),
            // Skip a failure that came after the timeout: the timeout has already counted as the
            // failure.
            FilterEvent::Fail(Fail { timing: Timing::Late, .. }) => Self::Other,
            FilterEvent::Fail(fail) => Self::of_failure(operation.identity, fail),
            FilterEvent::Renew(_) => Self::Other,
        }
    }

    fn of_claim(identity: Identity, claim: &Claim) -> Self {
        let Subject { key, label, request, request_id, .. } = &claim.subject;
        // A rule without the setting `store.request` stores no request details, so omit even the
        // key's prefix.
        let key = if request.is_empty() { "" } else { key };

        Self::Claim(Who {
            key_start: key_start(key).to_owned(),
            label: label.clone(),
            request: request.clone(),
            request_id: request_id.clone(),
            ttl: claim.terms.ttl,
            held_ttl: claim.terms.held_ttl,
            unauthenticated: claim.terms.strangers,
            ..Who::of(identity, &claim.subject)
        })
    }

    fn of_completion(identity: Identity, ticket: &Ticket, outcome: &Sealed) -> Self {
        // Do not flag error responses that need no operator: the upstream is expected to reject
        // forged webhooks, and a `one_at_a_time` rule never replays an error to a retry.
        let is_error = is_other_error(outcome)
            && !ticket.terms.allows_forged_events()
            && !ticket.subject.is_session();

        let who = Who {
            error_status: is_error.then_some(outcome.status),
            status_for_retries: (!ticket.subject.is_session()).then_some(outcome.status),
            is_not_done_without_error: is_not_done_without_error(Ok(outcome)),
            is_unknown_without_4xx: is_unknown_without_4xx(Ok(outcome)),
            ..Who::of(identity, &ticket.subject)
        };
        Self::Complete { who, upstream_failure: upstream_error(Some(outcome.status)) }
    }

    fn of_unstored(identity: Identity, response: &Unstored) -> Self {
        let outcome = Sealed { status: response.status, kind: response.kind, ..Sealed::default() };

        let who = Who {
            is_not_done_without_error: is_not_done_without_error(Ok(&outcome)),
            is_unknown_without_4xx: is_unknown_without_4xx(Ok(&outcome)),
            ..Who::of(identity, &response.subject)
        };
        Self::Complete { who, upstream_failure: upstream_error(Some(response.status)) }
    }

    fn of_failure(identity: Identity, fail: &Fail) -> Self {
        let error_status = if fail.kind == FailKind::NotDone { fail.status } else { None };

        let who = Who {
            error_status,
            is_not_done_without_error: is_not_done_without_error(Err(fail)),
            is_unknown_without_4xx: is_unknown_without_4xx(Err(fail)),
            is_withdrawal: fail.fence.is_none(),
            ..Who::of(identity, &fail.subject)
        };
        Self::Fail { who, upstream_failure: upstream_failure(fail) }
    }

    /// The statistic that counts this operation if it gets `reply`.
    fn counts_as(&self, reply: &Reply) -> Option<Statistic> {
        match (self, reply) {
            (Self::Claim(_), Reply::Claimed(claimed)) => granted(claimed),
            (Self::Claim(_), Reply::NotClaimed(verdict)) => refused(verdict),
            (Self::Complete { .. }, Reply::Reported) => Some(Statistic::Completions),
            (Self::Fail { .. }, Reply::Reported) => Some(Statistic::Failures),
            // The report came from an execution that no longer owns the key.
            (Self::Complete { .. } | Self::Fail { .. }, Reply::Fenced(_)) => {
                Some(Statistic::Fenced)
            }
            (
                Self::Claim(_) | Self::Complete { .. } | Self::Fail { .. } | Self::Other,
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

    /// The statistic that counts a part of [`Self::counts_as`], if one applies.
    fn detail(&self, reply: &Reply) -> Option<Statistic> {
        if replays_only_status(reply) {
            return Some(Statistic::StatusOnly);
        }

        match self {
            Self::Fail { who: Who { error_status: Some(500..), .. }, .. } => {
                Some(Statistic::NotDone5xx)
            }
            Self::Complete { who, .. } | Self::Fail { who, .. }
                if who.is_not_done_without_error =>
            {
                Some(Statistic::NotDoneWithoutError)
            }
            Self::Complete { who, .. } | Self::Fail { who, .. } => {
                who.is_unknown_without_4xx.then_some(Statistic::UnknownWithout4xx)
            }
            Self::Claim(_) | Self::Other => {
                let is_over_rule_budget = matches!(
                    reply,
                    Reply::NotClaimed(Verdict::OverBudget { scope: Scope::Rule, .. })
                );
                is_over_rule_budget.then_some(Statistic::OverRuleBudget)
            }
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
            ttl: Duration::ZERO,
            held_ttl: Duration::ZERO,
            unauthenticated: None,
            error_status: None,
            status_for_retries: None,
            is_not_done_without_error: false,
            is_unknown_without_4xx: false,
            is_withdrawal: false,
            differences: Vec::new(),
        }
    }

    pub(crate) fn names(&self) -> Names<'_> {
        [&self.namespace, &self.rule, &self.client]
    }
}

// === impl Note ===

impl Note {
    /// What the statistics record for an operation that got `reply`.
    pub(crate) fn new(mut counted: CountedOperation, reply: &Reply) -> Self {
        if let (CountedOperation::Claim(who), Reply::NotClaimed(Verdict::Mismatch(parts))) =
            (&mut counted, reply)
        {
            who.differences.clone_from(parts);
        }

        let what = counted.counts_as(reply);
        let stored = if let Reply::NotClaimed(Verdict::Completed(outcome)) = reply {
            Some(outcome)
        } else {
            None
        };
        let stored_status = stored.map(|outcome| outcome.status);
        let stored_salt = stored.map(|outcome| outcome.salt);
        let detail = counted.detail(reply);

        Self { counted, what, stored_status, stored_salt, detail }
    }

    /// Leaves a claim's reply out of the statistics if the gateway does not pass it on to its
    /// `waiting` client.
    pub(crate) fn with_waiting(self, waiting: Waiting) -> Self {
        let Some(what) = self.what else { return self };

        let counts_now = match waiting {
            Waiting::No => true,
            Waiting::IfUndecided => !matches!(what, Statistic::Conflicts | Statistic::Asking),
            Waiting::Already => GRANTED.contains(&what),
        };
        Self { what: counts_now.then_some(what), ..self }
    }

    /// The statistics for a `claim` whose client waited for its key's outcome, and got `result`
    /// with `status`.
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
        // Only a client's own retry budget answers 429, so any other status means the rule's
        // budget.
        let is_over_rule_budget = result == WaitResult::OverBudget && status != 429;

        Some(Self {
            counted: CountedOperation::Claim(who),
            what: Some(what),
            stored_status,
            stored_salt: None,
            detail: is_over_rule_budget.then_some(Statistic::OverRuleBudget),
        })
    }

    /// A second statistic to increment, if the operation counts at all.
    pub(crate) fn detail(&self) -> Option<Statistic> {
        self.what.and(self.detail)
    }

    /// Logs the reply to a claim at debug level. Omits key and client, which together can decrypt
    /// the response.
    pub(crate) fn log(&self) {
        if let (CountedOperation::Claim(who), Some(verdict)) = (&self.counted, self.what) {
            let Who { identity, rule, request_id, .. } = who;
            debug!(request_id, rule, identity = identity.to_hex(), ?verdict, "verdict");
        }
    }

    /// If the client got a replay, the request's key, rule and client, and the replayed HTTP
    /// status.
    pub(crate) fn replay(&self) -> Option<(&Who, u16)> {
        let (who, _) = self.seen_by_client()?;
        Some((who, self.stored_status?))
    }

    /// If the client got its key's outcome, or only the status of that: the request's key, rule and
    /// client, and the outcome's salt if this server has seen it.
    pub(crate) fn replayed_outcome(&self) -> Option<(&Who, Option<[u8; 16]>)> {
        let (who, what) = self.seen_by_client()?;
        (what == Statistic::Replays).then_some((who, self.stored_salt))
    }

    /// The key, rule and client of the operation, if it has stored a final outcome.
    pub(crate) fn completion(&self) -> Option<&Who> {
        let CountedOperation::Complete { who, .. } = &self.counted else { return None };
        (self.what == Some(Statistic::Completions)).then_some(who)
    }

    /// The client, and the statistic for its result, if the operation was a claim or reported an
    /// upstream failure.
    pub(crate) fn seen_by_client(&self) -> Option<(&Who, Statistic)> {
        let what = self.what?;
        match &self.counted {
            CountedOperation::Claim(who) => Some((who, what)),
            // The claim was granted, and so has counted as an attempt. That is no failure of the
            // upstream, but the request did not reach it.
            CountedOperation::Fail { who, .. }
                if who.is_withdrawal && what == Statistic::Failures =>
            {
                Some((who, Statistic::NotSent))
            }
            CountedOperation::Complete { who, upstream_failure }
            | CountedOperation::Fail { who, upstream_failure } => Some((who, (*upstream_failure)?)),
            CountedOperation::Other => None,
        }
    }

    /// The statistics for a reply that is not sent, so that the filter resends the operation. Only
    /// a granted claim counts now, because the reply to the resent claim is marked as repeated, and
    /// is not counted.
    pub(crate) fn unanswered(self) -> Self {
        Self { what: self.what.filter(|what| GRANTED.contains(what)), ..self }
    }
}

/// Whether the upstream's response looks like a success, such as a 200, but means that nothing was
/// done. `report` is `Ok` for a final outcome, and `Err` for an execution without one.
pub(crate) fn is_not_done_without_error(report: Result<&Sealed, &Fail>) -> bool {
    let (meaning, status) = meaning_and_status(report);
    status.is_some_and(|status| meaning.is_not_done_without_error(status))
}

/// Whether the upstream's response leaves the outcome unknown, and is no 4xx.
pub(crate) fn is_unknown_without_4xx(report: Result<&Sealed, &Fail>) -> bool {
    let (meaning, status) = meaning_and_status(report);
    let statistic = Statistic::of_headline(RequestResult::Executed, meaning.headline());
    statistic == Some(Statistic::Unknown) && matches!(status, Some(..400 | 500..))
}

const fn meaning_and_status(report: Result<&Sealed, &Fail>) -> (Meaning, Option<u16>) {
    match report {
        Ok(outcome) => (Meaning::Final(outcome.kind), Some(outcome.status)),
        Err(fail) => (Meaning::Failed(fail.kind), fail.status),
    }
}

/// Whether `reply` answers a retry with a result of which only the status was kept.
fn replays_only_status(reply: &Reply) -> bool {
    if let Reply::NotClaimed(Verdict::Completed(outcome)) = reply {
        return is_probably_status_only(outcome);
    }
    matches!(reply, Reply::NotClaimed(Verdict::Observed { .. }))
}

/// Guesses from its length whether `outcome` has nothing but a status. The server cannot decrypt
/// an outcome, and no plain field says whether the response was kept.
///
/// The guess misses an outcome that also has a `Location`, and it matches a kept response without
/// headers or body. Statistics use it only until the gateway reports what its client got: see
/// `Sums::true_replays`.
#[must_use]
pub const fn is_probably_status_only(outcome: &Sealed) -> bool {
    outcome.text.len() == STATUS_ONLY_PLAINTEXT_BYTES + AUTHENTICATION_TAG_BYTES
}

/// The statistic for a 429, a 5xx, or an attempt that got no status at all. `None` for others.
fn upstream_error(status: Option<u16>) -> Option<Statistic> {
    matches!(status, None | Some(429 | 500..)).then_some(Statistic::UpstreamErrors)
}

/// The statistic that says how the upstream failed. `None` if `fail` is no failure of the upstream.
fn upstream_failure(fail: &Fail) -> Option<Statistic> {
    match fail.kind {
        // Count an unsent request only if its claim was granted, which gave it a fencing token.
        // Otherwise the gateway gave up before it tried the upstream.
        FailKind::NeverSent => fail.fence.map(|_| Statistic::NotSent),
        FailKind::NotDone
        | FailKind::NeedsHeader
        | FailKind::SendAgain
        | FailKind::Unavailable
        | FailKind::Ambiguous => upstream_error(fail.status),
    }
}

/// The statistic for a granted claim. `None` if the claim was resent after a lost reply, so it
/// counts once.
fn granted(claimed: &Claimed) -> Option<Statistic> {
    if claimed.repeated {
        return None;
    }

    let is_first = claimed.attempt == 1;
    Some(if is_first { Statistic::FirstExecutions } else { Statistic::ReExecutions })
}

/// The statistic for a claim that was not granted. `None` if it does not count.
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
        Verdict::Mismatch(_) => Statistic::Mismatches,
        Verdict::OverBudget { .. } => Statistic::OverBudget,
        // A late copy of a claim that was answered before.
        Verdict::Spent => return None,
    })
}

/// The key's prefix: up to 16 letters and a separator, such as `order-` in `order-17`. Empty if the
/// prefix may be part of a random key, as the hexadecimal `fade-` may.
fn key_start(key: &str) -> &str {
    let letters = key.bytes().take_while(u8::is_ascii_lowercase).count();
    let Some((start, rest)) = key.split_at_checked(letters + 1) else { return "" };

    let may_be_hex = start.bytes().take(letters).all(|letter| letter.is_ascii_hexdigit());
    let is_chosen_prefix = letters <= 16 && !may_be_hex;
    let has_separator = start.ends_with(['-', '_', ':', '.']);
    if is_chosen_prefix && has_separator && !rest.is_empty() { start } else { "" }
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
