//! One execution: its stage and its operation under way.

use latchkey_core::config::Rule;
use latchkey_core::fingerprint::{Fingerprint, Secret};
use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::key;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Claimed, Fail, FailKind, FilterEvent, Ticket, Timing, Verdict,
};
use latchkey_core::record::{Outcome, Redirect, Sealed};
use latchkey_core::request::redirect::Delivery;
use latchkey_core::seal::Lock;

use super::listening::Listening;
use super::{Command, STATE_TRIES};
use crate::metric::Metric;
use crate::request::{Digests, Guarded, Send, size_of, strips_retries};
use crate::responses::{self, HttpResponse};

/// The longest pause before an operation is retried. It is a quarter of the shortest lease, so that
/// an owner renews in time when the state comes back.
const PAUSE_MAX_US: u64 = 1_000_000;

/// The same for an execution that has sent nothing, if its lease is long enough.
const ABANDONED_PAUSE_MAX_US: u64 = 3_000_000;

/// The first pause, in µs; it doubles with each try.
const PAUSE_MIN_US: u64 = 25_000;

/// Gives a streamed response another salt than the tombstones of its execution.
const STREAMED_SALT_MASK: u8 = 0x55;

/// From claim to settlement.
#[derive(Debug)]
pub(super) struct Execution {
    /// The stream that waits for the response, if any.
    pub(super) stream: Option<u32>,
    pub(super) rule: usize,
    pub(super) identity: Identity,
    pub(super) stage: Stage,
    pub(super) op: Op,
    /// How often the current operation got no reply.
    pub(super) tries: u32,
    /// Whether a claim went out and its result is unknown.
    pub(super) claim_may_have_landed: bool,
    /// Bytes held for it, as counted.
    pub(super) bytes: u64,
    /// Whether scripts of other origins may read its response.
    pub(super) cross_origin: bool,
    /// After an internal redirect, the deadline for the new stream.
    pub(super) adopt_by_us: Option<u64>,
    /// Whether Envoy ever redirected it. If so, it has reached an upstream.
    pub(super) redirected: bool,
    pub(super) delivery: Delivery,
    /// Where its outcome sends the client.
    pub(super) redirect: Option<Box<Redirect>>,
    pub(super) has_payment: bool,
    /// What it asks of the state.
    pub(super) claim: Claim,
    /// The client in its first claim, if the claim has changed since.
    pub(super) first_client: Option<String>,
    ticket: Option<Ticket>,
    /// Until when the lease surely holds, on our clock.
    lease_until_us: u64,
    /// When to renew the lease, on our clock. Never, if another execution owns the key.
    pub(super) renew_at_us: u64,
    /// When its last operation is void, on our clock.
    pub(super) void_us: u64,
    /// Whether its claim belongs in a call for retries.
    pub(super) is_unpaid: bool,
    pub(super) failures: Failures,
    pub(super) listening: Listening,
    /// Whether its response has streamed, so that a tombstone was reported before it.
    pub(super) has_streamed: bool,
}

/// The failures of a large outcome.
#[derive(Debug, Default)]
pub(super) struct Failures {
    pub(super) count: usize,
    pub(super) pause_until_us: u64,
}

/// How far an execution has come.
#[derive(Debug)]
pub(super) enum Stage {
    /// It claims the key.
    Claiming {
        /// When the client stops waiting.
        give_up_us: u64,
        /// What to send once it is granted.
        request: Request,
    },
    /// It waits for the outcome of another execution of the key.
    Waiting {
        /// When the client stops waiting.
        until_us: u64,
        /// What to send if it gets the claim.
        request: Request,
        /// Whether it asks for all who wait for this key.
        leads: bool,
    },
    /// The upstream has the request.
    Executing,
    /// The outcome is known, and the state has to store it.
    Settling {
        settlement: Settlement,
        /// The response, until the client gets it.
        answer: Option<Fresh>,
        /// When the client stops waiting for the state.
        answer_by_us: u64,
    },
    /// It has reported its timeout or the status of a streamed response, and only waits for the rest.
    Listening,
    /// It ended without sending anything, and has to report that to the state.
    Abandoning,
    /// Over.
    Gone,
}

/// What the upstream will get.
#[derive(Debug)]
pub(super) struct Request {
    /// For a call of the gateway's own.
    pub(super) cluster: String,
    pub(super) send: Send,
    pub(super) digests: Digests,
    pub(super) client_key: Vec<(String, String)>,
}

/// How an execution ended, for the state.
#[derive(Debug)]
pub(super) enum Settlement {
    Complete(Outcome),
    Fail { kind: FailKind, status: Option<u16>, retry_after_us: u64, has_timed_out: bool },
}

/// The answer to the client that caused the execution.
#[derive(Debug)]
pub(super) enum Fresh {
    /// A response from the filter. If the outcome has the body, this has no second copy.
    Tell { answer: HttpResponse, body_is_outcomes: bool },
    /// What Envoy holds back.
    Release {
        /// Whether libraries would retry although the outcome is final.
        no_retry: bool,
    },
}

/// Whether an outcome is stored when its client gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    Yes,
    /// The rule does not wait for it.
    Later,
    /// It should be stored by now. The response says that it is not.
    NotInTime,
}

/// The operation that an execution has under way: one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Op {
    /// None.
    Idle,
    /// To go out with the next batch; which one is decided then.
    Queued,
    /// Under way since `at_us`.
    Sent { need: Need, at_us: u64 },
    /// It got no reply. Retry after `until_us`, when no copy can take effect any more.
    Waiting { until_us: u64, group: Option<u64> },
}

/// What an execution has to ask of the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Claim,
    Renew,
    Settle,
    Abandon,
    Nothing,
}

// === impl Settlement ===

impl Settlement {
    pub(super) const fn is_unknown(&self) -> bool {
        matches!(self, Self::Fail { kind: FailKind::Ambiguous, .. })
    }

    /// The memory of the response that it stores.
    fn bytes(&self) -> usize {
        match self {
            Self::Complete(Outcome::Response(response)) => {
                size_of(&response.headers).saturating_add(response.body.len())
            }
            Self::Complete(Outcome::Tombstone { .. }) | Self::Fail { .. } => 0,
        }
    }
}

// === impl Execution ===

impl Execution {
    pub(super) fn new(
        stream: u32,
        guarded: Guarded,
        bytes: u64,
        cluster: String,
        give_up_us: u64,
    ) -> Self {
        let Guarded {
            rule,
            identity,
            claim,
            digests,
            delivery,
            has_payment,
            client_key,
            send,
            cross_origin,
        } = guarded;
        let request = Request { cluster, send, digests, client_key };
        Self {
            stream: Some(stream),
            rule,
            identity,
            stage: Stage::Claiming { give_up_us, request },
            op: Op::Queued,
            tries: 0,
            claim_may_have_landed: false,
            bytes,
            cross_origin,
            adopt_by_us: None,
            redirected: false,
            delivery,
            redirect: None,
            has_payment,
            claim,
            first_client: None,
            ticket: None,
            lease_until_us: 0,
            renew_at_us: u64::MAX,
            void_us: 0,
            is_unpaid: false,
            failures: Failures::default(),
            listening: Listening::No,
            has_streamed: false,
        }
    }

    /// The client that its memory counts for.
    pub(super) fn client(&self) -> &str {
        self.first_client.as_ref().unwrap_or(&self.claim.subject.client)
    }

    /// Its memory, in bytes.
    pub(super) fn held(&self) -> u64 {
        match &self.stage {
            // Only ever dropped whole.
            Stage::Claiming { .. } | Stage::Waiting { .. } => self.bytes,
            Stage::Settling { settlement, answer, .. } => {
                // While it reports a timeout, the late answer can already be there.
                let late_bytes =
                    if let Listening::Answered(late) = &self.listening { late.bytes() } else { 0 };
                let stored = settlement.bytes().saturating_add(late_bytes);
                let answer_bytes = match answer {
                    Some(Fresh::Tell { answer, .. }) => {
                        size_of(&answer.headers).saturating_add(answer.body.len())
                    }
                    Some(Fresh::Release { .. }) | None => 0,
                };
                stored.saturating_add(answer_bytes) as u64
            }
            Stage::Executing | Stage::Listening | Stage::Abandoning | Stage::Gone => 0,
        }
    }

    /// Whether its operation has failed before, and no client waits for it.
    pub(super) const fn is_left_over(&self) -> bool {
        self.stream.is_none() && self.tries > 0
    }

    /// What to ask now.
    pub(super) fn needs(&self, now_us: u64) -> Need {
        match &self.stage {
            Stage::Claiming { .. } | Stage::Waiting { leads: true, .. } => Need::Claim,
            Stage::Waiting { leads: false, .. } => Need::Nothing,
            Stage::Executing if now_us >= self.renew_at_us => Need::Renew,
            Stage::Executing | Stage::Listening => Need::Nothing,
            // Keep the lease even while the state does not accept the outcome.
            Stage::Settling { .. }
                if (self.tries >= STATE_TRIES || self.is_large() || self.is_left_over())
                    && now_us >= self.renew_at_us =>
            {
                Need::Renew
            }
            Stage::Settling { .. } if now_us < self.failures.pause_until_us => Need::Nothing,
            Stage::Settling { .. } => Need::Settle,
            Stage::Abandoning => Need::Abandon,
            Stage::Gone => Need::Nothing,
        }
    }

    /// The operation for `need`.
    pub(super) fn event(&self, need: Need, secrets: &[Secret], now_us: u64) -> Option<FilterEvent> {
        match need {
            Need::Claim => Some(FilterEvent::Claim(self.claim.clone())),
            Need::Renew => self.ticket.clone().map(FilterEvent::Renew),
            Need::Settle => self.settlement(secrets, now_us),
            Need::Abandon => Some(FilterEvent::Fail(self.fail(FailKind::NeverSent, None, 0))),
            Need::Nothing => None,
        }
    }

    fn settlement(&self, secrets: &[Secret], now_us: u64) -> Option<FilterEvent> {
        let Stage::Settling { settlement, .. } = &self.stage else { return None };
        match settlement {
            Settlement::Complete(outcome) => {
                let ticket = Ticket { is_late: self.is_late(), ..self.ticket.clone()? };
                let lock = Lock {
                    identity: &self.identity,
                    key: &ticket.subject.key,
                    fingerprint: &ticket.candidate.fingerprint,
                };
                // A salt is used for one outcome only, and the status alone is another.
                let is_second = self.failures.are_too_many() && !self.is_large();
                let mask = match outcome {
                    Outcome::Response(_) if self.has_streamed => STREAMED_SALT_MASK,
                    Outcome::Response(_) | Outcome::Tombstone { .. } if is_second => u8::MAX,
                    Outcome::Response(_) | Outcome::Tombstone { .. } => 0,
                };
                let salt = self.claim.execution.0.map(|byte| byte ^ mask);
                let outcome = lock.seal(secrets, salt, outcome.clone())?;
                let outcome = Sealed { redirect: self.redirect.clone(), ..outcome };
                Some(FilterEvent::Complete { ticket, outcome })
            }
            Settlement::Fail { kind, status, retry_after_us, has_timed_out } => {
                let mut timing = self.listening.timing(now_us);
                if *has_timed_out && timing == Timing::InTime {
                    timing = Timing::HungUp;
                }
                Some(FilterEvent::Fail(Fail {
                    timing,
                    ..self.fail(*kind, *status, *retry_after_us)
                }))
            }
        }
    }

    fn fail(&self, kind: FailKind, status: Option<u16>, retry_after_us: u64) -> Fail {
        let ticket = self.ticket.as_ref();
        // A forgery must not make the real event wait. Its own sender still gets `Retry-After`.
        let retry_after_us =
            if self.claim.terms.allows_forged_events() { 0 } else { retry_after_us };
        Fail {
            execution: self.claim.execution,
            fence: ticket.map(|ticket| ticket.fence),
            fingerprint: ticket.map(|ticket| ticket.candidate.fingerprint.clone()),
            kind,
            status,
            retry_after_us,
            subject: self.claim.subject.clone(),
            timing: Timing::InTime,
        }
    }

    /// The state granted the claim that went out at `sent_us`.
    pub(super) fn granted(&mut self, claimed: Claimed, sent_us: u64) {
        self.claim_may_have_landed = true;
        self.lease(claimed.lease_left_us, claimed.terms.lease_us, sent_us);
        self.ticket = Some(self.claim.ticket(claimed));
    }

    /// The lease was renewed by a request sent at `sent_us`.
    pub(super) fn renewed(&mut self, lease_left_us: u64, sent_us: u64) {
        self.lease(lease_left_us, lease_left_us, sent_us);
    }

    fn lease(&mut self, left_us: u64, whole_us: u64, sent_us: u64) {
        self.lease_until_us = sent_us.saturating_add(left_us);
        self.renew_at_us = sent_us.saturating_add(left_us.min(whole_us / 3));
    }

    /// The execution has no lease to renew any more.
    pub(super) fn stop_renewing(&mut self) {
        self.lease_until_us = 0;
        self.renew_at_us = u64::MAX;
    }

    /// Whether it ended without sending anything and no claim of it can be anywhere.
    pub(super) fn has_nothing_to_say(&self) -> bool {
        matches!(self.stage, Stage::Abandoning)
            && self.ticket.is_none()
            && !self.claim_may_have_landed
    }

    /// Whether the claim still allows sending. If the grant came too late, the execution claims
    /// again. A renewal could restore a deleted record with an outdated fence.
    pub(super) fn may_send(&mut self, now_us: u64) -> bool {
        let good = self.has_claim(now_us);
        if !good {
            self.ticket = None;
        }
        good
    }

    /// Whether its claim surely holds.
    pub(super) fn has_claim(&self, now_us: u64) -> bool {
        now_us < self.lease_until_us
    }

    /// Its request's preferred fingerprint.
    pub(super) fn fingerprint(&self) -> Option<&Fingerprint> {
        self.claim.candidates.first().map(|candidate| &candidate.fingerprint)
    }

    /// A number that is unique to this execution, for jitter.
    pub(super) fn lot(&self) -> u64 {
        let mut lot = [0; 8];
        for (to, from) in lot.iter_mut().zip(self.claim.execution.0) {
            *to = from;
        }
        u64::from_be_bytes(lot)
    }

    /// What the claim gave.
    pub(super) fn ticket(&self) -> Option<&Ticket> {
        self.ticket.as_ref()
    }

    /// Answers the client, if it still waits.
    pub(super) fn tell(&mut self, answer: HttpResponse, out: &mut Vec<Command>) {
        if let Some(stream) = self.stream.take() {
            let answer = if self.cross_origin { answer.exposed() } else { answer };
            let attempt = self.ticket().map(|ticket| ticket.attempt);
            out.push(Command::Answer { stream, answer, attempt });
        }
    }

    /// Answers with the record's verdict, and ends. It counts only if a client gets it.
    pub(super) fn tell_verdict(
        &mut self,
        verdict: Verdict<Outcome>,
        rule: &Rule,
        out: &mut Vec<Command>,
    ) {
        let (answer, metric) = HttpResponse::verdict(verdict, rule);
        if self.stream.is_some() {
            out.push(Command::Count(metric));
        }
        self.tell(answer, out);
        self.stage = Stage::Gone;
    }

    /// The state says that this execution has claimed and ended. The grant was lost, so the
    /// execution reports that it sent nothing.
    pub(super) fn tell_spent(&mut self, rule: &Rule, out: &mut Vec<Command>) {
        self.tell_verdict(Verdict::Spent, rule, out);
        self.stage = Stage::Abandoning;
        self.claim_may_have_landed = true;
    }

    /// The client stops waiting for the state after a while. The execution keeps trying.
    pub(super) fn lose_patience(&mut self, rule: &Rule, now_us: u64, out: &mut Vec<Command>) {
        match &mut self.stage {
            Stage::Claiming { give_up_us, .. } if now_us >= *give_up_us => {
                let is_template = key::template(&self.claim.subject.key).is_some();
                self.give_up(rule, rule.passes_without_state() && !is_template, out);
            }
            Stage::Settling { answer_by_us, .. } if now_us >= *answer_by_us => {
                self.tell_fresh(Stored::NotInTime, out);
            }
            Stage::Claiming { .. }
            | Stage::Waiting { .. }
            | Stage::Executing
            | Stage::Settling { .. }
            | Stage::Listening
            | Stage::Abandoning
            | Stage::Gone => {}
        }
    }

    /// No claim came in time, so nothing is sent under the key. With `pass`, the request continues
    /// unguarded.
    pub(super) fn give_up(&mut self, rule: &Rule, pass: bool, out: &mut Vec<Command>) {
        out.push(Command::Count(Metric::StateFailures));
        if pass {
            if let Some(stream) = self.stream.take() {
                out.push(Command::Count(Metric::Bypassed));
                out.push(Command::Pass { stream, sent_once: strips_retries(rule) });
            }
        } else {
            self.tell(
                HttpResponse::problem(
                    &responses::state_unavailable(rule.retry.backoff),
                    &rule.responses,
                ),
                out,
            );
        }
        self.abandon();
    }

    /// Ends without sending anything, and reports that if the state may have a claim.
    pub(super) fn abandon(&mut self) {
        self.stage = Stage::Abandoning;
        self.tries = 0;
        if self.has_nothing_to_say() && !matches!(self.op, Op::Sent { .. }) {
            self.stage = Stage::Gone;
        }
    }

    /// Gives the client its own outcome, unless it already has it.
    pub(super) fn tell_fresh(&mut self, stored: Stored, out: &mut Vec<Command>) {
        let Stage::Settling { settlement, answer, answer_by_us } = &mut self.stage else { return };
        let unstored = stored == Stored::NotInTime;
        // Counted once, also if the client has its response already.
        if unstored && std::mem::replace(answer_by_us, u64::MAX) != u64::MAX {
            out.push(Command::Count(Metric::Unstored));
        }
        let Some(fresh) = answer.take() else { return };
        match fresh {
            Fresh::Tell { mut answer, body_is_outcomes } => {
                if body_is_outcomes
                    && let Settlement::Complete(Outcome::Response(response)) = settlement
                {
                    // After this the body is needed only if it has still to be stored.
                    answer.body = if stored == Stored::Yes {
                        std::mem::take(&mut response.body)
                    } else {
                        response.body.clone()
                    };
                }
                let answer = if unstored { answer.unstored() } else { answer };
                self.tell(answer, out);
            }
            Fresh::Release { no_retry } => {
                if let Some(stream) = self.stream.take() {
                    let expose = self.cross_origin;
                    out.push(Command::Release { stream, unstored, expose, no_retry });
                }
            }
        }
    }

    /// How long a client should wait before the next attempt.
    pub(super) fn next_attempt(&self, rule: &Rule) -> RetryAfter {
        rule.retry.backoff.after(self.ticket().map_or(1, |ticket| ticket.attempt))
    }

    /// How long to pause after the present number of tries.
    pub(super) fn pause_us(&self) -> u64 {
        let doublings = self.tries.min(10);
        let has_time = matches!(self.stage, Stage::Abandoning);
        let longest = if has_time {
            (self.claim.terms.lease_us / 6).min(ABANDONED_PAUSE_MAX_US)
        } else {
            PAUSE_MAX_US
        };
        PAUSE_MIN_US.saturating_mul(1 << doublings).min(longest)
    }
}
