//! The errors and warnings that `latchkey check --requests` reports about rules and a recorded
//! purchase, with fixes.

use strum::{EnumIter, IntoStaticStr};

/// What can be wrong with a rule, or with its recording. Its id is its name in kebab case. The
/// errors come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
#[expect(missing_docs, reason = "`explained` has the texts")]
pub enum FindingKind {
    NothingGuarded,
    PaymentUnguarded,
    ConditionsDisagree,
    StepStopped,
    SessionChanges,
    DeclineCountsAsPaid,
    NothingPaid,
    CredentialsMissing,
    RecordingIncomplete,
    MeaningUnknown,
    NextCardIsUnrelated,
    SuccessesDiffer,
    RepeatRuns,
    CooldownDelaysPurchase,
    RouteUncertain,
}

impl FindingKind {
    /// Whether the rule fails the recording.
    #[must_use]
    pub const fn is_error(self) -> bool {
        self as u8 <= Self::NothingPaid as u8
    }

    /// What to do, unless a finding has a remedy of its own.
    pub(super) const fn usual_remedy(self) -> &'static str {
        let (_, remedy) = self.explained();
        remedy
    }

    /// What it means, and what to do unless a finding knows better.
    #[must_use]
    pub const fn explained(self) -> (&'static str, &'static str) {
        match self {
            Self::NothingGuarded => (
                "No rule guards any request of the recording.",
                "Compare your rule with the calls that `latchkey check --requests FILE` lists \
                 without rules. If routes name the rule, add --envoy.",
            ),
            Self::PaymentUnguarded => (
                "A request looks like a rule's payment, but passes unguarded.",
                "Correct the rule. If the request pays nothing, narrow the rule's `paths` or \
                 `match.when`.",
            ),
            Self::ConditionsDisagree => (
                "A response fits conditions in two lists of `outcomes`, so its meaning is unknown. \
                 It can block its order until a person decides.",
                "Narrow the wider condition, so that it fits only its own responses. If no part \
                 allows that, replace it with its bare status, such as `[302]`: the other \
                 condition then wins. Under `declined` or `not_done`, that is safe only if no \
                 other response with this status can follow a charge.",
            ),
            Self::StepStopped => (
                "A request that reached your shop in the recording would be refused or replayed.",
                "Let the rule guard only the call that pays. If you repeated a request on purpose, \
                 record the purchase again without that repeat.",
            ),
            Self::SessionChanges => (
                "The session's cookie keeps changing during one purchase, so two tabs would not \
                 wait for each other.",
                "Choose a part that stays the same. `latchkey check --requests FILE` lists such \
                 parts without rules.",
            ),
            Self::CredentialsMissing => (
                "The recording has no cookie and no `Authorization`. Chromium leaves them out \
                 unless you ask for them.",
                crate::har::SAVE_WITH_COOKIES,
            ),
            Self::RecordingIncomplete => (
                "The recording lacks a decline, a second purchase, a response, or a body that the \
                 rule may need. A body of over 16 MiB counts as missing.",
                "Record a declined card, a good card, and the same purchase again. Use Chrome with \
                 \"Keep log\", or mitmproxy.",
            ),
            Self::MeaningUnknown => (
                "The rule does not say whether a response has paid. Such a response can block its \
                 order until a person decides.",
                "If you know what the response means, add it to the rule's `outcomes`.",
            ),
            Self::NothingPaid => (
                "No guarded response counts as paid, so the recording does not show that a payment \
                 is protected.",
                "Record a purchase with a good card. If you did, the rule guards another step, or \
                 its `outcomes` take the payment for a decline.",
            ),
            Self::DeclineCountsAsPaid => (
                "A response reads like a decline, but counts as paid. It would block a customer \
                 who tries the next card at once.",
                "Add the decline to `outcomes.declined`. `latchkey check --requests FILE` shows \
                 its parts without rules.",
            ),
            Self::NextCardIsUnrelated => (
                "The card after a decline has another order or session. If that part changes with \
                 each try, a second tab pays again.",
                "Name a part that stays the same during one purchase. \
                 `latchkey check --requests FILE` lists such parts without rules.",
            ),
            Self::SuccessesDiffer => (
                "Two responses of different kinds both count as paid. If one is a decline, it can \
                 block the next card.",
                "Add the decline to `outcomes.declined`. `latchkey check --requests FILE` shows \
                 its parts without rules.",
            ),
            Self::RepeatRuns => (
                "A repeat of a payment reaches your shop, and charges again unless the shop \
                 refuses it.",
                "Unless you have seen your shop refuse a repeat before its receipt page, use \
                 `once_per`, or raise `cooldown_s`.",
            ),
            Self::CooldownDelaysPurchase => (
                "A later purchase falls into the cooldown of the one before, so its customer must \
                 try again.",
                "Shorten `cooldown_s` if your customers buy again that fast. If the earlier \
                 response was a decline, add it to `outcomes.declined`.",
            ),
            Self::RouteUncertain => (
                "Envoy has no route for a request, or chooses its route by more than the host, the \
                 method and the path.",
                "Record the purchase at a host of this Envoy, and observe the rule before you \
                 enforce it.",
            ),
        }
    }
}
