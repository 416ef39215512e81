//! Retry budgets: how many re-executions are allowed for a number of first executions.
//!
//! First executions deposit, and re-executions withdraw. The window moves by tenths of its length,
//! on the store's clock. A rule has an account, and so can each of its clients.
//!
//! There are no debts: a rejected withdrawal changes nothing.
//!
//! A *first execution* is a key's first attempt, and a *re-execution* is a retry that reaches the
//! service. Each re-execution needs one *token*. So retries cannot overload a service that is
//! failing.
//!
//! The first retry after an operator's release needs no token. If the last attempt never reached
//! the service, its retry counts only against the rule's budget, and not against the client's.

#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use crate::key::identity::framed_digest;
use crate::time::StoreTime;

/// How many time slots a retry budget's sliding window has.
pub const SLOTS: u64 = 10;

/// A retry budget's highest ratio: one re-execution for each first execution. A higher ratio would
/// limit nothing.
pub const RATIO_PERMILLE_MAX: u32 = 1000;

/// [`RATIO_PERMILLE_MAX`] as the configuration writes it.
pub(crate) const RATIO_MAX: f64 = RATIO_PERMILLE_MAX as f64 / 1000.0;

/// A retry budget's highest `min_per_s`. More would limit nothing. With [`WINDOW_MAX_S`], this also
/// prevents overflow.
pub const MIN_PER_S_MAX: u32 = 1_000_000;

/// A retry budget's longest window, in s. A longer one would keep a spent budget spent for longer
/// than an outage.
pub const WINDOW_MAX_S: u32 = 60 * 60;

/// What a budget allows within its window: re-executions up to
/// `ratio_permille` / 1000 × first executions, rounded down, + `min_per_s` × `window_s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Limits {
    /// Re-executions for a thousand first executions.
    pub ratio_permille: u32,
    /// Re-executions per second that are always allowed, so that rules with little traffic can
    /// retry.
    pub min_per_s: u32,
    /// The length of the retry budget's sliding window, in s; at least 1.
    pub window_s: u32,
}

/// The budgets that must grant a retry token for a claim's re-execution. Without any, no token is
/// needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    /// The retry budget that all clients of the rule share.
    pub rule: Option<Limits>,
    /// The retry budget that each client of the rule has for itself.
    pub client: Option<Limits>,
}

/// Whose retries a retry budget counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// The retry budget is shared by all clients of a rule.
    Rule,
    /// The retry budget belongs to one client of a rule.
    Client,
}

/// Identifies a retry budget's stored counters. It includes the window's length, because counts
/// from time slots of different lengths cannot be added up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccountId {
    /// The deployment's namespace.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// The client that the retry budget belongs to. `None` for the budget that all of the rule's
    /// clients share.
    pub client: Option<String>,
    /// The length of the retry budget's sliding window, in s.
    pub window_s: u32,
}

/// One atomic update of a retry budget's account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Posting {
    /// The retry budget's current limits.
    pub limits: Limits,
    /// First executions to count before a retry token is taken.
    pub firsts: u64,
    /// Whether a retry token is taken or returned.
    pub entry: Entry,
}

/// Whether a [`Posting`] takes a token from the retry budget, or returns one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// Only counts first executions, which earn retry tokens.
    Deposit,
    /// Asks the retry budget for a token for one re-execution.
    Withdraw,
    /// Returns a token to the retry budget, because the granted re-execution did not run.
    Refund,
}

/// The result of an update of a retry budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Posted {
    /// The retry budget was updated.
    Done,
    /// The retry budget is spent, so no token was taken.
    Denied(Denied),
}

/// Why a retry budget has granted no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Denied {
    /// How many re-executions the retry budget currently allows within its window.
    pub quota: u64,
    /// The time until the retry budget allows the next re-execution if it gets no other update.
    /// At most until its window ends.
    pub after: Duration,
}

/// The counts for a tenth of a retry budget's window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    /// The number of this time slot of the retry budget, counted from the epoch of the store's
    /// clock.
    pub number: u64,
    /// How many first executions the retry budget has counted in this time slot.
    pub firsts: u64,
    /// How many re-executions the retry budget has counted in this time slot.
    pub retries: u64,
}

/// A retry budget's counts of first executions and re-executions within its window, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account(Vec<Slot>);

/// The counts of all slots in one window.
#[derive(Clone, Copy, Default)]
struct Totals {
    firsts: u64,
    retries: u64,
}

// === impl Limits ===

impl Limits {
    /// How long one slot of the retry budget's window is, in µs.
    #[must_use]
    pub const fn slot_us(&self) -> u64 {
        // A time slot is a tenth of the window, which is exact in µs. Return 1 for a window of 0,
        // so that a slot's length is never 0.
        if self.window_s == 0 { 1 } else { self.window_s as u64 * (1_000_000 / SLOTS) }
    }

    /// A copy of the retry budget's limits that allows `per_s` more re-executions per second.
    #[must_use]
    pub fn raised(self, per_s: u32) -> Self {
        Self { min_per_s: self.min_per_s.saturating_add(per_s).min(MIN_PER_S_MAX), ..self }
    }

    /// How many re-executions a window allows for this number of first executions.
    #[must_use]
    pub const fn quota(&self, firsts: u64) -> u64 {
        let earned = firsts.saturating_mul(self.ratio_permille as u64) / 1000;
        earned.saturating_add(self.min_per_s as u64 * self.window_s as u64)
    }

    const fn allows_retry(&self, totals: Totals) -> bool {
        totals.retries < self.quota(totals.firsts)
    }
}

// === impl Budget ===

impl Budget {
    /// The retry budget counters, per rule and per client, from which a claim takes its retry
    /// token.
    pub fn accounts(
        &self,
        namespace: &str,
        rule: &str,
        client: &str,
    ) -> impl Iterator<Item = (Scope, AccountId, Limits)> {
        let account = |client: Option<&str>, limits: Limits| AccountId {
            namespace: namespace.to_owned(),
            rule: rule.to_owned(),
            client: client.map(str::to_owned),
            window_s: limits.window_s,
        };

        let of_client =
            self.client.map(|limits| (Scope::Client, account(Some(client), limits), limits));
        let of_rule = self.rule.map(|limits| (Scope::Rule, account(None, limits), limits));
        of_client.into_iter().chain(of_rule)
    }
}

// === impl AccountId ===

impl AccountId {
    /// A fixed-length id for the retry budget's counters: SHA-256 over this struct's
    /// length-prefixed fields.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        let Self { namespace, rule, client, window_s } = self;
        let (scope, client) = match client {
            Some(client) => ("client", client.as_str()),
            None => ("rule", ""),
        };
        framed_digest([namespace, rule, scope, client, &window_s.to_string()].map(str::as_bytes))
    }
}

// === impl Account ===

impl Account {
    /// Parses the text form of an [`Account`]. `None` if it is invalid.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let numbers: Vec<u64> =
            text.split_whitespace().map(str::parse).collect::<Result<_, _>>().ok()?;
        // Three numbers make a slot, as in `170 40 2 171 35 0`.
        let slots = numbers.chunks(3).map(|slot| {
            let [number, firsts, retries] = slot.try_into().ok()?;
            Some(Slot { number, firsts, retries })
        });
        slots.collect::<Option<_>>().map(Self)
    }

    /// The slots of the retry budget's window, oldest first.
    #[must_use]
    pub fn slots(&self) -> &[Slot] {
        &self.0
    }

    /// First executions and re-executions within the window that ends at `now`.
    #[must_use]
    pub fn sums(&self, limits: &Limits, now: StoreTime) -> (u64, u64) {
        let Totals { firsts, retries } = self.totals_at(now.0 / limits.slot_us());
        (firsts, retries)
    }

    /// The counts in the window that ends with the slot number `current`.
    fn totals_at(&self, current: u64) -> Totals {
        let mut totals = Totals::default();
        for slot in self.0.iter().filter(|slot| slot.number.saturating_add(SLOTS) > current) {
            totals.firsts += slot.firsts;
            totals.retries += slot.retries;
        }
        totals
    }

    /// When the retry budget's stored counts expire, for a window of `window_s`.
    #[must_use]
    pub fn expires_at(&self, window_s: u32) -> StoreTime {
        // Only the window matters for the length of a slot.
        let limits = Limits { ratio_permille: 0, min_per_s: 0, window_s };
        let end = self.0.last().map_or(0, |slot| slot.number.saturating_add(SLOTS));
        StoreTime(end.saturating_mul(limits.slot_us()))
    }

    /// Applies one update to the retry budget, at `now` by the store's clock.
    pub fn post(&mut self, posting: &Posting, now: StoreTime) -> Posted {
        let Posting { limits, firsts, entry } = posting;
        let current = now.0 / limits.slot_us();
        // Drop the slots that have left the window.
        self.0.retain(|slot| slot.number.saturating_add(SLOTS) > current);
        if *firsts > 0 {
            self.add_to_slot(current, *firsts, 0);
        }

        match entry {
            Entry::Deposit => Posted::Done,
            Entry::Withdraw => self.withdraw(limits, current, now),
            Entry::Refund => {
                // Take back the newest retry in the window, if there is one.
                if let Some(slot) = self.0.iter_mut().rev().find(|slot| slot.retries > 0) {
                    slot.retries -= 1;
                }
                Posted::Done
            }
        }
    }

    fn withdraw(&mut self, limits: &Limits, current: u64, now: StoreTime) -> Posted {
        let totals = self.totals_at(current);
        if limits.allows_retry(totals) {
            self.add_to_slot(current, 0, 1);
            return Posted::Done;
        }

        // Find the first later slot in which enough retries have left the window.
        let slots_to_wait = (1..=SLOTS)
            .find(|ahead| limits.allows_retry(self.totals_at(current + ahead)))
            .unwrap_or(SLOTS);
        let allowed_at_us = (current + slots_to_wait).saturating_mul(limits.slot_us());
        let after = StoreTime(allowed_at_us).since(now);
        Posted::Denied(Denied { quota: limits.quota(totals.firsts), after })
    }

    /// Adds first executions and retries to the time slot with this number, which must be the
    /// newest.
    fn add_to_slot(&mut self, number: u64, firsts: u64, retries: u64) {
        // If the clock went back, keep counting in the retry budget's newest time slot.
        match self.0.last_mut().filter(|slot| slot.number >= number) {
            Some(slot) => {
                slot.firsts += firsts;
                slot.retries += retries;
            }
            None => self.0.push(Slot { number, firsts, retries }),
        }
    }
}

/// A retry budget's stored form: each time slot's number, first executions and retries, oldest slot
/// first, separated by spaces.
impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, Slot { number, firsts, retries }) in self.0.iter().enumerate() {
            let space = if index == 0 { "" } else { " " };
            write!(f, "{space}{number} {firsts} {retries}")?;
        }
        Ok(())
    }
}
