//! A copy of a gateway's claim (its request to run), kept to apply it again once the retry budget
//! allows that.
//!
//! A retry budget limits how many retries reach the upstream. The server first applies a claim with
//! its budget. If the claim turns out to be a retry, the server withdraws a *retry token* from the
//! budget's account, and applies the claim again without the budget, so that it can be granted.

use latchkey_core::budget::{AccountId, Budget, Limits, Scope};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Claimed, Event, FilterEvent, Operation};
use latchkey_core::time::StoreTime;

/// Neither the rule nor the client has a budget, so a re-execution needs no retry token.
const NO_BUDGET: Budget = Budget { rule: None, client: None };

/// A claim that has a retry budget.
pub(super) struct BudgetedClaim {
    /// The index of the claim in its batch, and of its result.
    pub(super) index: usize,
    pub(super) identity: Identity,
    /// The claim's deadline, by the store's clock.
    pub(super) void_after: StoreTime,
    claim: Claim,
}

// === impl BudgetedClaim ===

impl BudgetedClaim {
    /// `None` unless `operation` is a claim that has a retry budget.
    pub(super) fn of(index: usize, operation: &Operation) -> Option<Self> {
        let Event::Filter { void_after, event: FilterEvent::Claim(claim) } = &operation.event
        else {
            return None;
        };
        if claim.budget == NO_BUDGET {
            return None;
        }

        Some(Self {
            index,
            identity: operation.identity,
            void_after: *void_after,
            claim: claim.clone(),
        })
    }

    /// Returns this claim, changed to need retry tokens only from `budget`.
    pub(super) fn limited_by(mut self, budget: Budget) -> Self {
        self.claim.budget = budget;
        self
    }

    /// The accounts that must grant the claim a retry token.
    pub(super) fn accounts(&self) -> impl Iterator<Item = (Scope, AccountId, Limits)> {
        let subject = &self.claim.subject;
        self.claim.budget.accounts(&subject.namespace, &subject.rule, &subject.client)
    }

    /// Whether `claimed` grants the key's first execution, and is not the reply to a repeated
    /// claim.
    pub(super) const fn is_first(&self, claimed: &Claimed) -> bool {
        claimed.attempt == 1 && !claimed.repeated
    }

    /// The claim with its budget, so a re-execution still needs a retry token.
    pub(super) fn with_budget(&self) -> Operation {
        self.to_operation(self.claim.budget)
    }

    /// The claim without its budget, to send after its retry tokens are withdrawn.
    pub(super) fn without_budget(&self) -> Operation {
        self.to_operation(NO_BUDGET)
    }

    fn to_operation(&self, budget: Budget) -> Operation {
        let claim = Claim { budget, ..self.claim.clone() };
        let event = Event::Filter { void_after: self.void_after, event: FilterEvent::Claim(claim) };
        Operation { identity: self.identity, event }
    }
}
