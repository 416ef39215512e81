//! Compares a retry budget's sliding window with a plain list of all first executions and retries.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;

use super::{Account, AccountId, Budget, Denied, Entry, Limits, Posted, Posting, SLOTS, Scope};
use crate::time::{StoreTime, micros};

const LIMITS: Limits = Limits { ratio_permille: 100, min_per_s: 1, window_s: 10 };
const SECOND_US: u64 = 1_000_000;

fn post(account: &mut Account, limits: Limits, firsts: u64, entry: Entry, now_us: u64) -> Posted {
    account.post(&Posting { limits, firsts, entry }, StoreTime(now_us))
}

fn withdraw(account: &mut Account, limits: Limits, now_us: u64) -> Posted {
    post(account, limits, 0, Entry::Withdraw, now_us)
}

/// How many retries the budget grants in a row.
fn granted(account: &mut Account, limits: Limits, now_us: u64) -> u64 {
    (0..1000).take_while(|_| withdraw(account, limits, now_us) == Posted::Done).count() as u64
}

#[test]
fn a_budget_without_first_executions_allows_its_minimum_of_retries() {
    assert_eq!(granted(&mut Account::default(), LIMITS, 0), 10);
    let none = Limits { min_per_s: 0, ..LIMITS };
    assert_eq!(granted(&mut Account::default(), none, 0), 0);
}

#[test]
fn first_executions_earn_retry_tokens_by_the_budget_ratio_rounded_down() {
    let limits = Limits { min_per_s: 0, ..LIMITS };
    for (firsts, earned) in [(9, 0), (10, 1), (19, 1), (20, 2), (1000, 100)] {
        let mut account = Account::default();
        post(&mut account, limits, firsts, Entry::Deposit, 0);
        assert_eq!(granted(&mut account, limits, 0), earned, "{firsts} first executions");
    }
}

#[test]
fn one_retry_budget_update_counts_its_first_executions_before_it_takes_a_token() {
    let limits = Limits { min_per_s: 0, ..LIMITS };
    let mut account = Account::default();
    assert_eq!(post(&mut account, limits, 10, Entry::Withdraw, 0), Posted::Done);
}

#[test]
fn a_retry_budget_window_slides_by_tenths_of_its_length() {
    let mut account = Account::default();
    assert_eq!(granted(&mut account, LIMITS, 0), 10);
    let denied = Denied { quota: 10, after: Duration::from_secs(10) };
    assert_eq!(withdraw(&mut account, LIMITS, 0), Posted::Denied(denied));
    let denied = Denied { quota: 10, after: Duration::from_micros(1) };
    assert_eq!(withdraw(&mut account, LIMITS, 10 * SECOND_US - 1), Posted::Denied(denied));
    assert_eq!(granted(&mut account, LIMITS, 10 * SECOND_US), 10);
}

#[test]
fn retry_tokens_return_one_by_one_as_the_window_slides() {
    let mut account = Account::default();
    for second in 0..10 {
        assert_eq!(withdraw(&mut account, LIMITS, second * SECOND_US), Posted::Done);
    }
    let denied = Denied { quota: 10, after: Duration::from_micros(SECOND_US / 2) };
    assert_eq!(
        withdraw(&mut account, LIMITS, 9 * SECOND_US + SECOND_US / 2),
        Posted::Denied(denied)
    );
    assert_eq!(granted(&mut account, LIMITS, 10 * SECOND_US), 1);
}

#[test]
fn a_retry_budget_of_zero_tells_the_client_to_wait_for_a_whole_window() {
    let limits = Limits { ratio_permille: 0, min_per_s: 0, window_s: 2 };
    let denied = Denied { quota: 0, after: Duration::from_secs(2) };
    assert_eq!(withdraw(&mut Account::default(), limits, 0), Posted::Denied(denied));
}

#[test]
fn a_returned_retry_token_can_be_taken_again_but_never_raises_the_budget() {
    let mut account = Account::default();
    assert_eq!(granted(&mut account, LIMITS, 0), 10);
    post(&mut account, LIMITS, 0, Entry::Refund, SECOND_US);
    assert_eq!(granted(&mut account, LIMITS, SECOND_US), 1);
    let mut account = Account::default();
    post(&mut account, LIMITS, 0, Entry::Refund, 0);
    assert_eq!(granted(&mut account, LIMITS, 0), 10, "nothing was there to be refunded");
}

#[test]
fn a_rule_and_each_of_its_clients_have_separate_retry_budgets() {
    let short = Limits { window_s: 1, ..LIMITS };
    let budget = Budget { rule: Some(LIMITS), client: Some(short) };
    let accounts: Vec<_> = budget.accounts("prod", "payments", "acme").collect();
    let told: Vec<_> = accounts
        .iter()
        .map(|(scope, id, limits)| (*scope, id.client.as_deref(), id.window_s, *limits))
        .collect();
    assert_eq!(told, [(Scope::Client, Some("acme"), 1, short), (Scope::Rule, None, 10, LIMITS)]);
    assert_eq!(Budget::default().accounts("prod", "payments", "acme").count(), 0);
}

#[test]
fn retry_budget_counters_round_trip_as_text_and_invalid_text_is_rejected() {
    let mut account = Account::default();
    post(&mut account, LIMITS, 12, Entry::Deposit, 0);
    withdraw(&mut account, LIMITS, 3 * SECOND_US);
    assert_eq!(account.to_string(), "0 12 0 3 0 1");
    assert_eq!(Account::parse("0 12 0 3 0 1"), Some(account));
    assert_eq!(Account::parse(""), Some(Account::default()));
    for wrong in ["1", "1 2", "1 2 x", "1 2 -3", "1 2 3 4"] {
        assert_eq!(Account::parse(wrong), None, "{wrong}");
    }
}

#[test]
fn different_retry_budgets_have_different_names_in_the_store() {
    let account = |namespace: &str, rule: &str, client: Option<&str>, window_s| AccountId {
        namespace: namespace.to_owned(),
        rule: rule.to_owned(),
        client: client.map(str::to_owned),
        window_s,
    };
    let all = [
        account("prod", "payments", None, 10),
        account("prod", "payments", None, 11),
        account("prod", "payments", Some(""), 10),
        account("prod", "payments", Some("acme"), 10),
        account("prod", "orders", None, 10),
        account("prodp", "ayments", None, 10),
    ];
    let names: std::collections::BTreeSet<_> = all.iter().map(AccountId::digest).collect();
    assert_eq!(names.len(), all.len());
}

/// Every update of the retry budget: its time slot, first executions and retries.
#[derive(Default)]
struct Book(Vec<(u64, u64, u64)>);

impl Book {
    /// The first executions and retries in the window that ends with slot `current`.
    fn sums(&self, current: u64) -> (u64, u64) {
        let first = (current + 1).saturating_sub(SLOTS);
        let within = self.0.iter().filter(|(slot, ..)| (first..=current).contains(slot));
        within.fold((0, 0), |sums, (_, firsts, retries)| (sums.0 + firsts, sums.1 + retries))
    }
}

fn limits() -> impl Strategy<Value = Limits> {
    (0..=1000_u32, 0..4_u32, 1..=20_u32).prop_map(|(ratio_permille, min_per_s, window_s)| Limits {
        ratio_permille,
        min_per_s,
        window_s,
    })
}

proptest! {
    #[test]
    fn a_retry_budget_grants_exactly_the_retries_that_its_ratio_and_minimum_allow(
        limits in limits(),
        steps in vec((0..3_000_000_u64, 0..40_u64, any::<bool>()), 1..200),
    ) {
        let (mut account, mut book, mut now) = (Account::default(), Book::default(), 0);
        for (pause, firsts, asks) in steps {
            now += pause;
            let slot = now / limits.slot_us();
            book.0.push((slot, firsts, 0));
            let entry = if asks { Entry::Withdraw } else { Entry::Deposit };
            let posted = post(&mut account, limits, firsts, entry, now);
            let (firsts, retries) = book.sums(slot);
            let quota = firsts * u64::from(limits.ratio_permille) / 1000
                + u64::from(limits.min_per_s * limits.window_s);
            match posted {
                Posted::Done if asks => {
                    prop_assert!(retries < quota, "{retries} of {quota}");
                    book.0.push((slot, 0, 1));
                }
                Posted::Done => {}
                Posted::Denied(denied) => {
                    prop_assert!(asks && retries + 1 > quota, "{retries} of {quota}");
                    prop_assert_eq!(denied.quota, quota);
                    prop_assert!((1..=u64::from(limits.window_s) * SECOND_US).contains(&micros(denied.after)));
                    let mut then = account.clone();
                    let again = withdraw(&mut then, limits, now + micros(denied.after));
                    let whole = denied.after > Duration::from_micros((SLOTS - 1) * limits.slot_us());
                    prop_assert!(again == Posted::Done || whole, "told to come in vain");
                    if denied.after > Duration::from_micros(1) {
                        let mut early = account.clone();
                        let again = withdraw(&mut early, limits, now + micros(denied.after) - 1);
                        prop_assert!(again != Posted::Done, "could have come earlier");
                    }
                }
            }
            prop_assert_eq!(account.sums(&limits, StoreTime(now)), book.sums(slot));
            prop_assert!(account.slots().len() <= SLOTS as usize, "it grows without end");
        }
    }
}
