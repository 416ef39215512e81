//! An *execution* is the filter's work on one request: claim its key at the server, send the
//! request upstream, and report the result. This file has its stage, its claim and its memory.
//!
//! Other files of the engine add what an execution does at each stage.
//!
//! A *claim* asks for the right to run the request. If the server grants it, the execution has a
//! *ticket* with its attempt's number, and a *lease*: the time for which it owns the key unless it
//! renews. An *operation* is one message to the server, such as a claim, a renewal or a report. A
//! *ledger* counts the memory of a worker's executions, for each client.

use std::time::Duration;

use latchkey_core::config::UpstreamKey;
use latchkey_core::config::{Execute, Rule};
use latchkey_core::fingerprint::{Fingerprint, Secret};
use latchkey_core::http::hint::Hint;
use latchkey_core::http::problem::Problem;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Claimed, FailKind, Ticket};
use latchkey_core::record::Outcome;
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::request::context::Context;
use latchkey_core::request::key_echo::KeyEcho;
use latchkey_core::request::recipient::Recipient;
use latchkey_core::request::redirect::Delivery;

use super::lease::Lease;
use super::memory::Ledger;
use super::policy::Policy;
use crate::request::{Digests, Guarded, Send, add_deliveries, header_bytes};
use crate::responses::{HttpResponse, ResponseFacts};
use crate::time::Instant;

/// The `answer_by` of a [`Stage::Reporting`] whose outcome must not count as unstored: it was
/// counted already, or the report is about a response that came after the timeout.
pub(super) const NO_DEADLINE: Instant = Instant::NEVER;

/// One request, from its claim to the report of its outcome.
#[derive(Debug)]
pub(super) struct Execution {
    /// The stream that waits for the response, if any.
    pub(super) stream: Option<u32>,
    /// The index of the rule in the configuration.
    pub(super) rule: usize,
    /// The digest under which the store keeps the key's record.
    pub(super) identity: Identity,
    pub(super) stage: Stage,
    pub(super) operation: OperationState,
    /// How many tries of the current operation got no reply. The backoff grows with this count.
    pub(super) tries: u32,
    /// Whether the server has granted a claim of this execution, or may have. If the request is
    /// then not sent, the claim must be withdrawn.
    pub(super) claim_may_have_landed: bool,
    /// The bytes that the worker's memory accounting currently charges to this execution.
    pub(super) bytes: u64,
    /// The bytes that are reserved for the response, until that has come.
    pub(super) reserved: u64,
    pub(super) request: RequestFacts,
    pub(super) internal_redirect: InternalRedirect,
    /// How the upstream's final response was classified. Kept even if the response's body is not
    /// stored.
    pub(super) response: ResponseFacts,
    pub(super) earlier_attempts: EarlierAttempts,
    /// Whether the key's request has succeeded, failed or is still open, from the server's last
    /// reply or from this execution's own response.
    pub(super) key_standing: Option<KeyStanding>,
    /// The client's key and the key that the upstream gets instead, to restore the client's key in
    /// the response. Set when the request is sent.
    pub(super) key_echo: Option<Box<KeyEcho>>,
    /// The claim that the execution sends to the server.
    pub(super) claim: Claim,
    /// When the whole request had arrived, on our clock.
    pub(super) arrived_at: Instant,
    /// When the latest call to the upstream began. 0 before the first call.
    pub(super) called_at: Instant,
    /// How much time the worker had lost when the client began to wait for the server. What it
    /// loses after that does not count against the server.
    pub(super) lost_before: Duration,
    /// The client's name in the original claim, to which memory stays charged. Set when the server
    /// asks for a changed claim, which may identify the client by another name.
    pub(super) first_client: Option<String>,
    /// The granted claim, with its fencing token and attempt number. `None` until the server has
    /// granted the claim.
    ticket: Option<Ticket>,
    pub(super) lease: Lease,
    /// When the last operation sent to the server can no longer take effect, on the gateway's
    /// clock. 0 until the first operation is sent.
    pub(super) void_at: Instant,
    /// Whether the server has replied that this retry must first be charged to a retry budget,
    /// which is slow. The claim then moves to the queue for retries.
    pub(super) needs_retry_token: bool,
    /// The failures to store a large response.
    pub(super) failures: Failures,
    /// Whether the upstream call may outlast the rule's timeout.
    pub(super) listening: Listening,
}

/// What the engine still needs to know about a request after sending it.
#[derive(Debug)]
pub(super) struct RequestFacts {
    /// The request's method, address and body, to recognise a request that follows a redirect.
    pub(super) delivery: Delivery,
    /// Whether the request is cross-origin (CORS), so that the response must expose Latchkey's
    /// headers.
    pub(super) cross_origin: bool,
    /// Whether the request has a payment header, as in the x402 protocol. Then a 402 response is
    /// the payment's result, and not a request to pay.
    pub(super) has_payment: bool,
    /// Whether the request goes through an internal listener that has the client's own routes.
    pub(super) has_shared_routes: bool,
    /// Whether Envoy's router sends the request. See [`Execution::execute`].
    is_attached: bool,
    /// Identifies the request in its stored response, so that a replay can be checked or adapted.
    /// Set only for an unauthenticated webhook event, or for JSON-RPC calls with their ids.
    pub(super) recipient: Option<Recipient>,
}

/// What the server has said about the key's earlier attempts when it granted the claim.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EarlierAttempts {
    /// Whether an earlier attempt may have done a part of the work.
    pub(super) may_have_acted: bool,
    pub(super) may_have_succeeded: bool,
}

/// Whether Envoy itself has followed a redirect. If so, the request has reached an upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InternalRedirect {
    No,
    /// Envoy has ended the HTTP stream for an internal redirect. The redirect's new stream must
    /// take over the execution before this deadline.
    AwaitsStream {
        deadline: Instant,
    },
    /// The HTTP stream that Envoy creates for an internal redirect has taken over the execution, or
    /// the deadline for that has passed.
    Followed,
}

/// How often sending a large response to the server has failed, and when the backoff ends.
#[derive(Debug, Default)]
pub(super) struct Failures {
    pub(super) count: usize,
    pub(super) pause_until: Instant,
}

/// How far an execution has come.
#[derive(Debug)]
pub(super) enum Stage {
    /// The execution asks the server for the right to run its request.
    Claiming {
        /// When the client stops waiting for the claim to be granted.
        give_up_at: Instant,
        /// The request to send upstream once the claim is granted.
        request: Request,
    },
    /// The request is a duplicate, and waits for the outcome of another execution of its key.
    Waiting {
        /// When the duplicate's client stops waiting for the outcome.
        until: Instant,
        /// The request to send upstream if this duplicate gets the claim.
        request: Request,
        /// Whether this execution is the leader, which polls the server for all waiters in its
        /// queue.
        leads: bool,
    },
    /// The upstream has the request, or the engine is about to repeat a call that did not reach it.
    Executing,
    /// The outcome is known, and the server has to store it.
    Reporting {
        report: Report,
        /// The response, until the client gets it.
        response: Option<FreshResponse>,
        /// When the client stops waiting for the server, or [`NO_DEADLINE`].
        answer_by: Instant,
    },
    /// The execution has reported its timeout, and only waits for a late response from the
    /// upstream.
    Listening,
    /// The execution ended without sending its request, and has to withdraw its claim.
    Abandoning,
    /// The execution has finished.
    Gone,
}

/// The request to send upstream once its claim is granted.
#[derive(Debug)]
pub(super) struct Request {
    /// The cluster to call in detached mode, in which the filter calls the upstream itself.
    pub(super) cluster: String,
    /// The request itself, or the headers to remove from it if Envoy's router sends it.
    pub(super) send: Send,
    /// What the internal listener must know of the client's listener.
    pub(super) context: Option<Context>,
    /// The request's hashes, for new fingerprints if the server asks for a changed claim.
    pub(super) digests: Digests,
    /// The request headers that carry the client's idempotency key.
    pub(super) client_key: Vec<(String, String)>,
    /// Which key the upstream gets with this request.
    pub(super) upstream_key: UpstreamKey,
    /// Whether the upstream gets the client's own `Accept-Encoding`.
    pub(super) keeps_encoding: bool,
    /// Set if the request must not run: its error, unless the server has a record for it.
    pub(super) refusal: Option<Box<Problem>>,
}

/// How an execution ended, as the gateway reports it to the server.
#[derive(Debug)]
pub(super) enum Report {
    /// The upstream gave a final response, which retries get as a replay.
    Complete(Outcome),
    /// The upstream gave a final response to a session's request, and its body cannot be stored.
    Unstored { status: u16 },
    /// There is no final response. `kind` says whether the request may have had an effect.
    Fail { kind: FailKind, status: Option<u16>, retry_after: Duration, has_timed_out: bool },
}

/// The response for the client that caused the execution.
#[derive(Debug)]
pub(super) enum FreshResponse {
    /// A response that the filter sends. With `is_body_in_outcome`, only the outcome being stored
    /// holds the body until the client is answered, and `response` has none. So the body is in
    /// memory only once.
    FromFilter { response: HttpResponse, is_body_in_outcome: bool },
    /// The upstream's response, which is paused in Envoy until the engine releases it.
    PausedInEnvoy {
        /// Headers that tell the client whether to retry. `None` keeps the upstream's own advice.
        hint: Option<Hint>,
    },
}

/// The state of an execution's current operation for the server. An execution has at most one at a
/// time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationState {
    /// No operation is queued or in flight.
    Idle,
    /// The execution is queued for the next call to the server. Its operation is chosen when the
    /// batch is sent.
    Queued,
    /// The operation was sent to the server at `at`, and has no reply yet.
    Sent { need: Need, at: Instant },
    /// Backoff until `until`. The operation got no reply, or it is the claim of a waiting
    /// duplicate. If its batch has failed and was split for the retry, `group` is the id of its
    /// part.
    Paused { until: Instant, group: Option<u64> },
}

/// The operation that an execution has to send to the server next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Claim,
    Renew,
    /// Store how the execution has ended.
    Report,
    /// Take back a claim whose request was never sent.
    Abandon,
    Nothing,
}

/// Whether the call to the upstream stays open after the rule's timeout, to get a late response.
/// Times are on the gateway's monotonic clock.
#[derive(Debug)]
pub(super) enum Listening {
    /// No late response is expected: Envoy ends the upstream call at the rule's timeout, or it has
    /// ended in time.
    No,
    /// The rule's timeout has not passed yet. The upstream call may last `listen_ms` longer, for a
    /// late response.
    BeforeTimeout { timeout_at: Instant, until: Instant },
    /// The rule's timeout has passed, and the call to the upstream stays open for a late response.
    AfterTimeout { until: Instant },
    /// The upstream has responded after the timeout. That response is reported once the server has
    /// acknowledged the timeout.
    Answered { report: Box<Report>, until: Instant },
    /// The execution is reporting a response that came after the timeout.
    ReportingLate,
}

// === impl InternalRedirect ===

impl InternalRedirect {
    pub(super) fn has_happened(self) -> bool {
        self != Self::No
    }

    pub(super) fn is_overdue(self, now: Instant) -> bool {
        matches!(self, Self::AwaitsStream { deadline } if now >= deadline)
    }

    pub(super) fn stop_waiting(&mut self) {
        if self.has_happened() {
            *self = Self::Followed;
        }
    }
}

// === impl Report ===

impl Report {
    pub(super) const fn is_unknown(&self) -> bool {
        matches!(self, Self::Fail { kind: FailKind::Ambiguous, .. })
    }

    /// The size of the response in this report, in bytes.
    fn bytes(&self) -> usize {
        match self {
            Self::Complete(Outcome::Response(response)) => {
                header_bytes(&response.headers).saturating_add(response.body.len())
            }
            Self::Complete(Outcome::Tombstone { .. })
            | Self::Unstored { .. }
            | Self::Fail { .. } => 0,
        }
    }
}

// === impl Execution ===

impl Execution {
    /// An execution for the request of `stream`, whose claim the caller must queue. `bytes` is the
    /// memory that the caller has already charged for it.
    pub(super) fn new(
        stream: u32,
        guarded: Guarded,
        bytes: u64,
        cluster: String,
        arrived_at: Instant,
        give_up_at: Instant,
    ) -> Self {
        let Guarded {
            rule,
            identity,
            claim,
            digests,
            delivery,
            has_payment,
            has_shared_routes,
            context,
            client_key,
            upstream_key,
            keeps_encoding,
            refusal,
            send,
            cross_origin,
            recipient,
        } = guarded;
        let is_attached = matches!(send, Send::Attached { .. });
        let request = Request {
            cluster,
            send,
            context,
            digests,
            client_key,
            upstream_key,
            keeps_encoding,
            refusal,
        };

        Self {
            stream: Some(stream),
            rule,
            identity,
            stage: Stage::Claiming { give_up_at, request },
            operation: OperationState::Queued,
            tries: 0,
            claim_may_have_landed: false,
            bytes,
            reserved: 0,
            request: RequestFacts {
                delivery,
                cross_origin,
                has_payment,
                has_shared_routes,
                is_attached,
                recipient,
            },
            internal_redirect: InternalRedirect::No,
            response: ResponseFacts::default(),
            earlier_attempts: EarlierAttempts::default(),
            key_standing: None,
            key_echo: None,
            claim,
            arrived_at,
            called_at: Instant::START,
            lost_before: Duration::ZERO,
            first_client: None,
            ticket: None,
            lease: Lease::NONE,
            void_at: Instant::START,
            needs_retry_token: false,
            failures: Failures::default(),
            listening: Listening::No,
        }
    }

    /// How the request goes upstream: as its `rule` says, or attached if a direct call finds no cluster.
    pub(super) const fn execute<'r>(&self, rule: &'r Rule) -> &'r Execute {
        if self.request.is_attached { &Execute::Attached } else { &rule.execute }
    }

    /// The client to which the ledger charges this execution's memory.
    pub(super) fn client(&self) -> &str {
        self.first_client.as_ref().unwrap_or(&self.claim.subject.client)
    }

    /// Brings `ledger` up to date with the memory that the execution uses now.
    pub(super) fn recount(&mut self, ledger: &mut Ledger) {
        let bytes_now = self.bytes_in_use();
        ledger.change(self.client(), self.bytes, bytes_now);
        self.bytes = bytes_now;

        // Duplicates that wait share one response, and a late response may never come.
        let expects_response = matches!(self.stage, Stage::Claiming { .. } | Stage::Executing);
        if self.reserved > 0 && !expects_response {
            ledger.end_reservation(self.client(), self.reserved);
            self.reserved = 0;
        }
    }

    fn bytes_in_use(&self) -> u64 {
        match &self.stage {
            // Until the request is sent upstream, it is charged the memory that was counted when it
            // was admitted.
            Stage::Claiming { .. } | Stage::Waiting { .. } => self.bytes,
            Stage::Reporting { report, response, .. } => {
                let mut bytes = report.bytes();
                // Also count a late upstream response that has arrived while the timeout is still
                // being reported.
                if let Listening::Answered { report: late_report, .. } = &self.listening {
                    bytes = bytes.saturating_add(late_report.bytes());
                }
                if let Some(FreshResponse::FromFilter { response, .. }) = response {
                    bytes = bytes.saturating_add(header_bytes(&response.headers));
                    bytes = bytes.saturating_add(response.body.len());
                }
                bytes as u64
            }
            Stage::Executing | Stage::Listening | Stage::Abandoning | Stage::Gone => 0,
        }
    }

    pub(super) const fn policy(&self) -> Policy {
        Policy::of(&self.claim)
    }

    /// Whether nothing has gone to the server yet, and the request may wait for that.
    pub(super) fn waits_for_first_call(&self) -> bool {
        let has_sent_nothing = self.void_at == Instant::START;
        has_sent_nothing && self.policy().may_queue
    }

    /// Whether a call with the claim has failed or has outlasted its timeout, or a grant has come
    /// too late to be used.
    pub(super) fn has_missed_reply(&self, now: Instant) -> bool {
        let is_sent = matches!(self.operation, OperationState::Sent { .. });
        self.tries > 0 || self.claim_may_have_landed || (is_sent && now >= self.void_at)
    }

    /// Whether the execution is retrying a failed call to the server, and no client waits for the
    /// result.
    pub(super) const fn is_background_retry(&self) -> bool {
        self.stream.is_none() && self.tries > 0
    }

    /// The server granted the claim that went out at `sent_at`.
    pub(super) fn accept_grant(&mut self, claimed: Claimed, sent_at: Instant) {
        self.claim_may_have_landed = true;
        self.lease = Lease::new(claimed.lease_left, claimed.terms.lease, sent_at);
        self.earlier_attempts = EarlierAttempts {
            may_have_acted: claimed.earlier_may_have_acted,
            may_have_succeeded: claimed.earlier_may_have_succeeded,
        };
        self.ticket = Some(self.claim.ticket(claimed));
    }

    /// Whether the execution has ended without sending its request upstream, and its claim was
    /// surely not granted.
    pub(super) fn has_nothing_to_report(&self) -> bool {
        matches!(self.stage, Stage::Abandoning)
            && self.ticket.is_none()
            && !self.claim_may_have_landed
    }

    /// Whether the claim's lease is still valid, so that the request may go upstream. If not, drops
    /// the ticket, so that the execution claims again instead of renewing: a renewal could restore
    /// a deleted record with an outdated fencing token.
    pub(super) fn check_lease_or_drop_ticket(&mut self, now: Instant) -> bool {
        let has_claim = self.lease.is_valid(now);
        if !has_claim {
            self.ticket = None;
        }
        has_claim
    }

    /// Whether the upstream has this execution's request, and the call is still open.
    pub(super) const fn has_open_call(&self) -> bool {
        matches!(self.stage, Stage::Executing)
            || matches!(self.listening, Listening::AfterTimeout { .. })
    }

    /// The fingerprint that a new record would get for this request.
    pub(super) fn fingerprint(&self) -> Option<&Fingerprint> {
        self.claim.candidates.first().map(|candidate| &candidate.fingerprint)
    }

    /// A number that differs between executions, as jitter for their backoff.
    pub(super) fn jitter_seed(&self) -> u64 {
        let first_bytes = self.claim.execution.0.first_chunk().copied();
        u64::from_be_bytes(first_bytes.unwrap_or_default())
    }

    /// The claim that the server has granted, with its fencing token and attempt number.
    pub(super) fn ticket(&self) -> Option<&Ticket> {
        self.ticket.as_ref()
    }

    /// Ends the execution without sending its request upstream. Withdraws the claim if the server
    /// may have granted it.
    pub(super) fn abandon(&mut self) {
        self.stage = Stage::Abandoning;
        self.tries = 0;

        let is_in_flight = matches!(self.operation, OperationState::Sent { .. });
        // A claim that is still in flight may yet be granted, so wait for its reply.
        if self.has_nothing_to_report() && !is_in_flight {
            self.stage = Stage::Gone;
        }
    }

    /// Whether the claim has only the fingerprint that a new record would get.
    pub(super) const fn lacks_fingerprints(&self) -> bool {
        matches!(&self.stage, Stage::Claiming { request, .. } if request.digests.is_brief())
    }

    /// Adds what a brief claim lacks: the fingerprints of older settings, and the digests by which
    /// the server recognises a request that follows a redirect.
    pub(super) fn complete_claim(&mut self, rule: &Rule, secrets: &[Secret]) {
        if let Stage::Claiming { request, .. } | Stage::Waiting { request, .. } = &mut self.stage {
            request.digests.complete(&mut self.claim, &request.send, rule, secrets);
        }
        add_deliveries(
            &mut self.claim,
            &self.request.delivery,
            self.request.recipient.as_ref(),
            secrets,
        );
    }
}
