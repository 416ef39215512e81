//! Classifies a response. The record stores that meaning, and no other code reads a status to learn
//! whether money has moved.
//!
//! [`meaning`] classifies a response that a gateway has got: in time, after the timeout, or in
//! observe mode. A result that the service reports when asked, or that an operator enters, is
//! always final, so it needs only the last step, [`FinalKind::of`].
//!
//! A *word* is an explicit classification, such as `declined`. `response.described` says which of
//! the rule's conditions fit. A *challenge* asks the client to authenticate or pay first.
//! `response.redirected` says that Envoy has followed a redirect, so that the response is from a
//! later *hop*.

use super::status::{self, may_follow_work, may_hide_success, only_redirects};
use super::{
    AddressCorrection, Challenge, Described, OUTCOME_HEADER, Origin, Statuses, UpstreamResponse,
    advice,
};
use crate::http::rpc::{Code, Ending};
use crate::operation::FailKind;
use crate::record::key_standing::PENDING_STATUS;
use crate::record::{FinalKind, OnAmbiguous, Outcome, Response};

/// What a response means for its idempotency key: a final outcome, or a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The outcome is final: store it and replay it.
    Final(FinalKind),
    /// The execution failed in this way.
    Failed(FailKind),
}

/// A classification of a response, from the service's `Idempotency-Outcome` header or from a rule's
/// `outcomes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// The request has succeeded.
    Succeeded,
    /// The request may still succeed.
    Pending,
    /// The request has failed, and no money has moved.
    Declined,
    /// The response is the key's final outcome, and its HTTP status says whether the request
    /// succeeded.
    Final,
    /// This attempt did nothing.
    NotDone,
    /// A retry may run. With a status such as 503, a part of the work may be done.
    Retryable,
    /// The outcome is unknown.
    Ambiguous,
}

/// What `response` of `origin` means under a rule's `on_ambiguous` and `statuses`.
///
/// The upstream's `Idempotency-Outcome` header comes first, then the rule's conditions and
/// statuses, then the upstream's retry headers ([`Advice`](super::Advice)), then the status's
/// default meaning.
#[must_use]
pub fn meaning(
    origin: Origin,
    response: &UpstreamResponse<'_>,
    on_ambiguous: OnAmbiguous,
    statuses: &Statuses,
) -> Meaning {
    let status = match origin {
        Origin::NeverSent => return Meaning::Failed(FailKind::NeverSent),
        Origin::Unknown => return Meaning::Failed(FailKind::Ambiguous),
        Origin::Upstream(status) | Origin::Filter(status) => status,
    };

    let header_word = response.word();
    let meaning = match header_word.or_else(|| statuses.word_for(status, response.described)) {
        // Do not trust "declined" after a redirect: it comes from a later hop, and the first may
        // have done the work.
        Some(Word::Declined) if response.redirected => Meaning::Final(FinalKind::Unclear),
        Some(word) => word.meaning(status),
        // The rule's conditions disagree, or cannot be checked.
        None if response.described.is_unclear() => {
            let by_status = match statuses.word(status) {
                Some(word) => word.meaning(status),
                None => without_word(origin, status, response, on_ambiguous),
            };
            when_unclear(by_status, status, response.described)
        }
        // Nothing classifies the response. If the rule lists its successes, no other response is
        // one.
        None => match without_word(origin, status, response, on_ambiguous) {
            Meaning::Final(kind) if statuses.leaves_unclear(response.described, kind) => {
                Meaning::Final(FinalKind::Unclear)
            }
            usual @ (Meaning::Final(_) | Meaning::Failed(_)) => usual,
        },
    };

    after_earlier_work(meaning, response, header_word)
}

/// Corrects `meaning` for earlier work, such as a redirect or a retry by Envoy, which may have had
/// an effect that `response` does not show. `header_word` is the service's own classification.
fn after_earlier_work(
    meaning: Meaning,
    response: &UpstreamResponse<'_>,
    header_word: Option<Word>,
) -> Meaning {
    match meaning {
        Meaning::Final(FinalKind::Refused) if response.has_sign_of_work() => {
            Meaning::Final(FinalKind::Unclear)
        }
        Meaning::Final(FinalKind::Redirected)
            if response.correction == Some(AddressCorrection::TrailingSlash)
                && !response.has_sign_of_work() =>
        {
            Meaning::Final(FinalKind::Moved)
        }
        Meaning::Failed(_)
            if header_word.is_none() && (response.redirected || response.has_sent_message()) =>
        {
            Meaning::Failed(FailKind::Ambiguous)
        }
        // "Nothing was done" holds only for the last hop or try. So a retry may run, but only of
        // the same request.
        Meaning::Failed(FailKind::NotDone | FailKind::NeedsHeader)
            if response.redirected || response.was_retried() || response.payment.has_receipt =>
        {
            Meaning::Failed(FailKind::SendAgain)
        }
        Meaning::Final(_) | Meaning::Failed(_) => meaning,
    }
}

/// What a response means if the rule's conditions leave that open. `by_status` is its meaning
/// without them.
///
/// The doubt never makes an error final: a proxy's error page must not be stored and replayed.
fn when_unclear(by_status: Meaning, status: u16, described: Described) -> Meaning {
    match (by_status, described) {
        // Whatever the body says, it cannot be a success.
        (Meaning::Failed(_), Described::UnreadableFailure) => by_status,
        // The error may hide a success, so it must not let a retry run as "not done".
        (Meaning::Failed(_), _) if status >= 400 => Meaning::Failed(FailKind::Ambiguous),
        // `Redirected` already leaves open whether money has moved.
        (Meaning::Final(FinalKind::Redirected), Described::OtherHost(_)) => by_status,
        (Meaning::Failed(_) | Meaning::Final(_), _) => Meaning::Final(FinalKind::Unclear),
    }
}

/// The default meaning of `status`, if neither the service's header nor the rule classifies the
/// response.
fn without_word(
    origin: Origin,
    status: u16,
    response: &UpstreamResponse<'_>,
    on_ambiguous: OnAmbiguous,
) -> Meaning {
    // Ignore a challenge if the request had a payment header or was redirected: the work may
    // already be done.
    let is_first_contact = !response.payment.was_sent && !response.redirected;
    let heeds_challenge = is_first_contact && !response.advice.forbids_retry();
    let challenge = if heeds_challenge { response.challenge } else { None };

    let only_corrects_transport =
        response.correction == Some(AddressCorrection::Transport) && !response.redirected;
    if challenge == Some(Challenge::BeforeWork) || only_corrects_transport {
        return Meaning::Failed(FailKind::NotDone);
    }
    if let Origin::Filter(500..) = origin {
        // The outcome is unknown: a later Envoy filter often returns 503 if its own upstream call
        // timed out.
        return Meaning::Failed(FailKind::Ambiguous);
    }
    if response.ending == Some(Ending::Failed(Code::RESOURCE_EXHAUSTED)) {
        // Treat `RESOURCE_EXHAUSTED` as a 503. Unlike a 429, it can follow the work: gRPC's
        // libraries send it if a response is too large.
        return status::usual(Code::UNAVAILABLE.status, on_ambiguous);
    }

    let usual = status::usual(status, on_ambiguous);
    let Meaning::Final(kind) = usual else { return usual };
    match retry_request(status, kind, response, challenge) {
        Some(failure) => Meaning::Failed(failure),
        None => usual,
    }
}

/// How a `response` asks for its request again, although its `status` is usually a final result of
/// this `kind`. `None` if it does not ask.
fn retry_request(
    status: u16,
    kind: FinalKind,
    response: &UpstreamResponse<'_>,
    challenge: Option<Challenge>,
) -> Option<FailKind> {
    // The service may still be working on an earlier attempt with an unknown outcome. It says so
    // with 409 (IETF Idempotency-Key draft, §2.7) or 423. Such a response is not final, whatever
    // its retry headers say.
    let is_still_running = response.follows_unknown && matches!(status, 409 | 423);
    // Ignore retry advice after a redirect: a retry would also go to the first hop, which has not
    // asked for it.
    let asks_again = !response.redirected && response.advice.asks_again(status);
    // `NeedsHeader` says that nothing was done, as before a new token. After `SendAgain`, a part of
    // the work may be done.
    let only_needs_header = if asks_again {
        advice::needs_header(status)
    } else {
        challenge.is_some() && kind == FinalKind::Refused
    };

    if only_needs_header {
        Some(FailKind::NeedsHeader)
    } else if is_still_running || asks_again || challenge.is_some() {
        Some(FailKind::SendAgain)
    } else {
        None
    }
}

impl Meaning {
    /// Whether this meaning says that nothing was done, although `status` looks like a success.
    /// A session stores such a response as a refusal.
    #[must_use]
    pub fn is_not_done_without_error(self, status: u16) -> bool {
        let is_not_done =
            matches!(self, Self::Failed(FailKind::NotDone) | Self::Final(FinalKind::Refused));
        // A form's success is often a 302 or a 303. Other redirects only correct an address.
        is_not_done && matches!(status, 200..300 | 302 | 303)
    }

    /// The word under which statistics count a response with this meaning.
    #[must_use]
    pub const fn headline(self) -> &'static str {
        match self {
            Self::Final(FinalKind::Succeeded) => "succeeded",
            Self::Final(FinalKind::Pending) => "pending",
            Self::Final(FinalKind::Declined) => "declined",
            Self::Final(FinalKind::Refused) => "refused",
            Self::Final(FinalKind::Moved | FinalKind::Redirected) => "redirected",
            Self::Failed(FailKind::NeverSent | FailKind::NotDone | FailKind::NeedsHeader) => {
                "not_done"
            }
            Self::Final(FinalKind::Unclear)
            | Self::Failed(FailKind::SendAgain | FailKind::Unavailable | FailKind::Ambiguous) => {
                "unknown"
            }
        }
    }
}

impl FinalKind {
    /// Whether a final response means that money has moved. Its explicit classification (`word`)
    /// decides. Without one, or with `final`, its `status` does.
    #[must_use]
    pub fn of(status: u16, word: Option<Word>) -> Self {
        match (word, status) {
            (Some(Word::Succeeded), _) => Self::Succeeded,
            (Some(Word::Pending), _) => Self::Pending,
            (Some(Word::Declined), _) => Self::Declined,
            (Some(Word::NotDone | Word::Retryable | Word::Ambiguous), _) => Self::Unclear,
            (_, PENDING_STATUS) => Self::Pending,
            (_, 402) => Self::Declined,
            _ if only_redirects(status) => Self::Redirected,
            (_, ..400) => Self::Succeeded,
            (_, 500..) => Self::Unclear,
            _ if may_hide_success(status) || may_follow_work(status) => Self::Unclear,
            _ => Self::Refused,
        }
    }
}

impl Outcome {
    /// The status that is stored in the key's record, for operators and labels. A failed RPC
    /// gets the status of its gRPC code: a declined gRPC-Web call has HTTP 200, but is no success.
    #[must_use]
    pub fn recorded_status(&self) -> u16 {
        if let Self::Response(Response { status, headers, body, .. }) = self
            && let Some(Ending::Failed(code) | Ending::FailedAfterMessage(code)) =
                Ending::of(*status, headers, Some(body))
        {
            return code.status;
        }
        self.status()
    }

    /// Classifies an outcome that an operator has entered, or that the service has reported when
    /// asked.
    #[must_use]
    pub fn kind(&self) -> FinalKind {
        let headers =
            if let Self::Response(response) = self { response.headers.as_slice() } else { &[] };
        let header = headers.iter().find(|(name, _)| name == OUTCOME_HEADER);
        let word = header.and_then(|(_, value)| Word::read(value));
        FinalKind::of(self.recorded_status(), word)
    }
}

impl Word {
    /// Reads the value of [`OUTCOME_HEADER`].
    ///
    /// A value that lets a request run again, or makes an otherwise unknown outcome final, must be
    /// in lower case. The other values are case-insensitive, because ignoring one could turn a
    /// failure into a success, or the reverse.
    #[must_use]
    pub fn read(value: &[u8]) -> Option<Self> {
        let value = value.trim_ascii();
        Self::ALL.into_iter().find(|word| match word {
            Self::Final | Self::NotDone | Self::Retryable => value == word.name().as_bytes(),
            Self::Succeeded | Self::Pending | Self::Declined | Self::Ambiguous => {
                value.eq_ignore_ascii_case(word.name().as_bytes())
            }
        })
    }

    /// All classifications of a response. A rule's `outcomes` can have a list for each.
    pub const ALL: [Self; 7] = [
        Self::Succeeded,
        Self::Pending,
        Self::Declined,
        Self::Final,
        Self::Retryable,
        Self::NotDone,
        Self::Ambiguous,
    ];

    /// The classification's spelling in `Idempotency-Outcome` and in a rule's `outcomes`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Pending => "pending",
            Self::Declined => "declined",
            Self::Final => "final",
            Self::NotDone => "not_done",
            Self::Retryable => "retryable",
            Self::Ambiguous => "ambiguous",
        }
    }

    /// Whether a response with this classification is stored as its key's final result.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Succeeded | Self::Pending | Self::Declined | Self::Final)
    }

    fn meaning(self, status: u16) -> Meaning {
        match self {
            Self::Succeeded | Self::Pending | Self::Declined | Self::Final => {
                Meaning::Final(FinalKind::of(status, Some(self)))
            }
            Self::NotDone => Meaning::Failed(FailKind::NotDone),
            Self::Retryable => Meaning::Failed(FailKind::of_retryable(status)),
            Self::Ambiguous => Meaning::Failed(FailKind::Ambiguous),
        }
    }
}

impl FailKind {
    /// The kind of failure for a response that is classified as `retryable`. A status such as 503
    /// does not mean "not done": Latchkey's deduplication library for services sends it even after
    /// a handler has charged the customer.
    pub(crate) fn of_retryable(status: u16) -> Self {
        if may_hide_success(status) { Self::SendAgain } else { Self::NotDone }
    }
}
