//! Withdraws retry tokens for the retries of a batch, sends their claims again, and refunds the
//! tokens that were not used.
//!
//! A retry needs one token from each of its budgets' *accounts*: its client's and its rule's. A
//! *posting* is one update of an account.
//!
//! This runs in the server, after it has applied a batch once. The reply to a retry's *claim* (its
//! request to run) was then `NeedsRetryToken`, and the functions here replace that reply.

use std::collections::{BTreeMap, btree_map};
use std::time::Duration;

use latchkey_core::budget::{AccountId, Entry, Limits, Posted, Posting};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Reply, Verdict};

use super::Budgets;
use super::claim::BudgetedClaim;
use crate::{Applied, StoreError};

/// The result of withdrawing retry tokens for claims, each on another key.
#[derive(Default)]
struct Withdrawals {
    /// The claims that got a token from each of their accounts.
    granted: Vec<BudgetedClaim>,
    denied: BTreeMap<Identity, Denial>,
}

/// The result for a claim that did not get all of its retry tokens.
struct Denial {
    /// The index of the claim in its batch.
    index: usize,
    result: Result<Reply, StoreError>,
}

/// The retries of a batch, by whether they are the first claim for their key.
struct ClaimsByKey {
    first_claims: Vec<BudgetedClaim>,
    further_claims: Vec<BudgetedClaim>,
}

/// What the accounts of one claim have answered to its withdrawals.
struct RetryTokens {
    /// The accounts that have granted a token.
    withdrawn: Vec<(AccountId, Limits)>,
    /// `None` if all accounts have.
    denial: Option<Denial>,
}

impl ClaimsByKey {
    fn of(claims: Vec<BudgetedClaim>) -> Self {
        let mut first_per_key = BTreeMap::new();
        let mut further_claims = Vec::new();
        for claim in claims {
            match first_per_key.entry(claim.identity) {
                btree_map::Entry::Vacant(entry) => {
                    entry.insert(claim);
                }
                btree_map::Entry::Occupied(_) => further_claims.push(claim),
            }
        }
        Self { first_claims: first_per_key.into_values().collect(), further_claims }
    }
}

impl RetryTokens {
    /// Takes one result from `posted` for each account of `claim`.
    fn read(
        claim: &BudgetedClaim,
        posted: &mut impl Iterator<Item = Result<Posted, StoreError>>,
    ) -> Self {
        let mut withdrawn = Vec::new();
        let mut over_budget = None;
        let mut store_error = None;
        for (scope, id, limits) in claim.accounts() {
            match posted.next().unwrap_or_else(|| Err(no_result())) {
                Ok(Posted::Done) => withdrawn.push((id, limits)),
                Ok(Posted::Denied(denied)) => {
                    let window_s = limits.window_s;
                    over_budget = Some(Verdict::OverBudget { scope, denied, window_s });
                }
                Err(error) => store_error = Some(error),
            }
        }

        let result = match (store_error, over_budget) {
            (Some(error), _) => Err(error),
            (None, Some(verdict)) => Ok(Reply::NotClaimed(verdict)),
            (None, None) => return Self { withdrawn, denial: None },
        };
        Self { withdrawn, denial: Some(Denial { index: claim.index, result }) }
    }
}

impl Budgets {
    /// Withdraws retry tokens for the claims that need them, sends these claims again, and puts
    /// their replies into `applied`.
    pub(super) async fn grant_retries(&self, retries: Vec<BudgetedClaim>, applied: &mut Applied) {
        // Only one claim of a key can be granted, so only the first takes a retry token.
        let ClaimsByKey { first_claims, further_claims } = ClaimsByKey::of(retries);
        let Withdrawals { granted, denied } = self.withdraw(first_claims).await;

        // If a key's first claim is denied, its further claims get the same result.
        let mut without_token = Vec::new();
        for claim in further_claims {
            match denied.get(&claim.identity) {
                Some(denial) => set_result(applied, claim.index, denial.result.clone()),
                None => without_token.push(claim),
            }
        }
        for denial in denied.into_values() {
            set_result(applied, denial.index, denial.result);
        }

        let results = self.claim_again(&granted, &without_token, applied).await;
        let refunds = unused_tokens(&granted, &results);

        for (claim, result) in granted.iter().chain(&without_token).zip(results) {
            set_result(applied, claim.index, result);
        }
        self.refund(refunds).await;
    }

    /// Withdraws a retry token from each account of `claims`. A claim that gets only some of its
    /// tokens is denied, and these tokens are refunded.
    async fn withdraw(&self, claims: Vec<BudgetedClaim>) -> Withdrawals {
        let postings = self.prepare_withdrawals(&claims);
        let mut posted = self.accounts.post(postings).await.into_iter();

        let mut withdrawals = Withdrawals::default();
        let mut refunds = Vec::new();
        for claim in claims {
            let RetryTokens { withdrawn, denial } = RetryTokens::read(&claim, &mut posted);
            if let Some(denial) = denial {
                withdrawals.denied.insert(claim.identity, denial);
                refunds.extend(withdrawn);
            } else {
                withdrawals.granted.push(claim);
            }
        }

        self.refund(refunds).await;
        withdrawals
    }

    /// One posting for each account of each claim, in their order. A posting also credits the first
    /// executions (`firsts`) that still wait in memory, and its limits include an operator's
    /// increase.
    fn prepare_withdrawals(&self, claims: &[BudgetedClaim]) -> Vec<(AccountId, Posting)> {
        let mut postings = Vec::new();
        for (_, id, limits) in claims.iter().flat_map(BudgetedClaim::accounts) {
            let firsts = self.pending().remove(&id).map_or(0, |deposit| deposit.firsts);
            postings.push((id, Posting { limits, firsts, entry: Entry::Withdraw }));
        }

        let now = self.driver.moment().now;
        self.known.note(postings.iter().map(|(id, posting)| (id, posting.limits)), now);

        for (id, posting) in &mut postings {
            posting.limits = self.raises.applied(id, posting.limits, now);
        }
        postings
    }

    /// Sends the claims again: first those with a retry token, then the other claims for the same
    /// keys. Returns their results in that order. Puts their incidents into `applied`, and their
    /// *standings*, which tell a rejected client whether its key's request has taken effect.
    async fn claim_again(
        &self,
        with_token: &[BudgetedClaim],
        without_token: &[BudgetedClaim],
        applied: &mut Applied,
    ) -> Vec<Result<Reply, StoreError>> {
        let count = with_token.len() + without_token.len();
        if count == 0 {
            return Vec::new();
        }

        // A claim with a token goes without its budget, so that it is not asked for a token again.
        let mut operations = Vec::with_capacity(count);
        operations.extend(with_token.iter().map(BudgetedClaim::without_budget));
        operations.extend(without_token.iter().map(BudgetedClaim::with_budget));
        let Applied { mut results, standings, incidents, .. } =
            match self.driver.apply(operations).await {
                Ok(applied_again) => applied_again,
                Err(error) => return vec![Err(error); count],
            };

        applied.incidents.extend(incidents);
        for (claim, standing) in with_token.iter().chain(without_token).zip(standings) {
            applied.standings[claim.index] = standing;
        }

        for result in &mut results {
            // Answer "retry later": another claim in the batch took this key's retry token, and did
            // not use it.
            if matches!(result, Ok(Reply::NeedsRetryToken(_))) {
                *result = Ok(Reply::NotClaimed(Verdict::RetryLater { after: Duration::ZERO }));
            }
        }
        results
    }
}

/// The accounts to refund, because their claim was refused although it had its tokens. A claim with
/// an error gets no refund, since it may have been granted.
fn unused_tokens(
    with_token: &[BudgetedClaim],
    results: &[Result<Reply, StoreError>],
) -> Vec<(AccountId, Limits)> {
    let mut unused = Vec::new();
    for (claim, result) in with_token.iter().zip(results) {
        if let Ok(reply) = result
            && !matches!(reply, Reply::Claimed(_))
        {
            unused.extend(claim.accounts().map(|(_, id, limits)| (id, limits)));
        }
    }
    unused
}

fn set_result(applied: &mut Applied, index: usize, result: Result<Reply, StoreError>) {
    if let Some(slot) = applied.results.get_mut(index) {
        *slot = result;
    }
}

fn no_result() -> StoreError {
    StoreError::Down("the store gave no result".to_owned())
}
