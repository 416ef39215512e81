//! Retry budgets.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use latchkey_core::budget::{AccountId, Budget, Denied, Entry, Limits, Posted, Posting, Scope};
use latchkey_core::operation::{Claim, FailKind, Operation, Reply, Verdict};
use latchkey_core::record::Terms;
use latchkey_core::time::SECOND;
use latchkey_state::budgets::{Accounts, Budgets};
use latchkey_state::faulty::Fault;
use tokio::task::JoinSet;

use crate::support::{World, claim, claiming, fail, identity, in_time, subject};

/// A retry budget of ten retries in ten seconds, plus one for every ten first executions.
pub(crate) const LIMITS: Limits = Limits { ratio_permille: 100, min_per_s: 1, window_s: 10 };
/// Two re-executions in two seconds, however many first executions there are.
const TIGHT: Limits = Limits { ratio_permille: 0, min_per_s: 1, window_s: 2 };

pub(crate) fn account(limits: Limits) -> AccountId {
    let subject = subject();
    AccountId {
        namespace: subject.namespace,
        rule: subject.rule,
        client: None,
        window_s: limits.window_s,
    }
}

fn accounts_of(world: &World) -> Accounts {
    Accounts::new(world.driver().side_data().clone())
}

pub(crate) async fn post(accounts: &Accounts, limits: Limits, firsts: u64, entry: Entry) -> Posted {
    let posting = (account(limits), Posting { limits, firsts, entry });
    accounts.post(vec![posting]).await.remove(0).unwrap()
}

/// Takes all tokens that are left in the retry budget, and returns their number.
pub(crate) async fn left(accounts: &Accounts, limits: Limits) -> u32 {
    let mut left = 0;
    while post(accounts, limits, 0, Entry::Withdraw).await == Posted::Done {
        left += 1;
    }
    left
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_budget_that_is_not_stored_yet_allows_only_its_minimum() {
    let world = World::start().await;
    let accounts = accounts_of(&world);
    assert_eq!(accounts.post(vec![]).await, []);
    assert_eq!(post(&accounts, LIMITS, 0, Entry::Refund).await, Posted::Done);
    assert_eq!(left(&accounts, LIMITS).await, 10);
    let denied = Denied { quota: 10, after: 10 * SECOND };
    assert_eq!(post(&accounts, LIMITS, 0, Entry::Withdraw).await, Posted::Denied(denied));
    assert_eq!(post(&accounts, LIMITS, 10, Entry::Withdraw).await, Posted::Done);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_withdrawals_never_exceed_the_retry_budget() {
    let world = World::start().await;
    post(&accounts_of(&world), LIMITS, 50, Entry::Deposit).await;
    let accounts = Arc::new(accounts_of(&world));
    let mut servers = JoinSet::new();
    for _ in 0..20 {
        let accounts = Arc::clone(&accounts);
        servers.spawn(async move {
            let posting =
                (account(LIMITS), Posting { limits: LIMITS, firsts: 1, entry: Entry::Withdraw });
            let posted = accounts.post(vec![posting; 5]).await;
            posted.into_iter().filter(|posted| *posted == Ok(Posted::Done)).count()
        });
    }
    let granted: usize = servers.join_all().await.into_iter().sum();
    let more = left(&accounts_of(&world), LIMITS).await as usize;
    assert_eq!(granted + more, 25, "a tenth of the 150 first executions, and the minimum");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sweep_does_not_refill_a_retry_budget_before_its_window_ends() {
    let world = World::start().await;
    let accounts = accounts_of(&world);
    assert_eq!(left(&accounts, LIMITS).await, 10);
    world.pass(9 * SECOND).await;
    world.driver().sweep(None, 1000).await.unwrap();
    assert_eq!(left(&accounts, LIMITS).await, 0);
    world.pass(SECOND).await;
    world.driver().sweep(None, 1000).await.unwrap();
    assert_eq!(left(&accounts, LIMITS).await, 10);
}

// === retry tokens for claims ===

/// A claim under two retry budgets, with the limits `rule` and `client`.
fn budgeted(execution: u8, rule: Limits, client: Limits) -> Claim {
    let terms = Terms { attempts_max: 100, ..claim(execution).terms };
    let budget = Budget { rule: Some(rule), client: Some(client) };
    Claim { budget, terms, ..claim(execution) }
}

async fn apply(budgets: &Budgets, operations: Vec<Operation>) -> Vec<Reply> {
    let applied = budgets.apply(operations).await.unwrap();
    applied.results.into_iter().map(Result::unwrap).collect()
}

/// Claims `key`, which must be granted, and fails so that it may be executed again.
async fn execute_and_fail(budgets: &Budgets, key: u8, claim: Claim) {
    let reply = apply(budgets, vec![claiming(identity(key), claim.clone())]).await.remove(0);
    let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
    let fail = fail(&claim.ticket(claimed), FailKind::NotDone);
    let event = in_time(latchkey_core::operation::FilterEvent::Fail(fail));
    let settled = apply(budgets, vec![Operation { identity: identity(key), event }]).await;
    assert_eq!(settled, [Reply::Reported]);
}

fn over_budget(reply: &Reply) -> Option<(Scope, Denied, u32)> {
    match reply {
        Reply::NotClaimed(Verdict::OverBudget { scope, denied, window_s }) => {
            Some((*scope, *denied, *window_s))
        }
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
        | Reply::Operator(_) => None,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_re_execution_takes_a_retry_token_from_the_rule_and_the_client() {
    let world = World::start().await;
    let budgets = Budgets::new(world.driver());
    execute_and_fail(&budgets, 1, budgeted(1, LIMITS, LIMITS)).await;
    for n in 2..=4 {
        execute_and_fail(&budgets, 1, budgeted(n, LIMITS, LIMITS)).await;
    }
    assert_eq!(world.record(1).await.unwrap().attempt, 4);
    let accounts = accounts_of(&world);
    assert_eq!(left(&accounts, LIMITS).await, 7, "the rule's");
    let client = AccountId { client: Some(subject().client), ..account(LIMITS) };
    let withdraw = Posting { limits: LIMITS, firsts: 0, entry: Entry::Withdraw };
    let posted = accounts.post(vec![(client, withdraw); 20]).await;
    assert_eq!(posted.iter().filter(|it| **it == Ok(Posted::Done)).count(), 7, "the client's");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_over_the_clients_budget_leaves_the_record_and_the_rules_budget_untouched() {
    let world = World::start().await;
    let budgets = Budgets::new(world.driver());
    for n in 1..=3 {
        execute_and_fail(&budgets, 1, budgeted(n, LIMITS, TIGHT)).await;
    }
    let before = world.record(1).await;
    for n in 4..=9 {
        let operation = claiming(identity(1), budgeted(n, LIMITS, TIGHT));
        let reply = apply(&budgets, vec![operation]).await.remove(0);
        let denied = Denied { quota: 2, after: 2 * SECOND };
        assert_eq!(over_budget(&reply), Some((Scope::Client, denied, 2)), "{reply:?}");
    }
    assert_eq!(world.record(1).await, before);
    assert_eq!(left(&accounts_of(&world), LIMITS).await, 8, "the rule's");
    world.pass(2 * SECOND).await;
    let reply = apply(&budgets, vec![claiming(identity(1), budgeted(10, LIMITS, TIGHT))]).await;
    let (scope, ..) = over_budget(&reply[0]).expect("nothing was left of the rule's");
    assert_eq!(scope, Scope::Rule);
    world.pass(10 * SECOND).await;
    execute_and_fail(&budgets, 1, budgeted(11, LIMITS, TIGHT)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unused_retry_tokens_go_back_to_the_budget() {
    let world = World::start().await;
    execute_and_fail(&Budgets::new(world.driver()), 1, budgeted(1, LIMITS, LIMITS)).await;
    let mut retries = JoinSet::new();
    for n in 2..=9 {
        let server = Budgets::new(world.driver());
        let operation = claiming(identity(1), budgeted(n, LIMITS, LIMITS));
        retries.spawn(async move { apply(&server, vec![operation]).await.remove(0) });
    }
    let replies = retries.join_all().await;
    let claimed = replies.iter().filter(|reply| matches!(reply, Reply::Claimed(_))).count();
    assert_eq!(claimed, 1, "{replies:?}");
    assert_eq!(left(&accounts_of(&world), LIMITS).await, 9, "those who were too late paid nothing");
}

#[tokio::test(start_paused = true)]
async fn thirty_two_servers_take_and_return_retry_tokens_at_once_and_lose_none() {
    let roomy = Limits { min_per_s: 5, ..LIMITS };
    let world = World::start().await;
    // All writes take equally long, so only one server wins each compare-and-swap round.
    world.store.fail_all(Fault::IsSlow);
    let server = async |_| {
        let accounts = accounts_of(&world);
        assert_eq!(post(&accounts, roomy, 0, Entry::Withdraw).await, Posted::Done);
        assert_eq!(post(&accounts, roomy, 0, Entry::Refund).await, Posted::Done);
    };
    join_all((0..32).map(server)).await;
    assert_eq!(left(&accounts_of(&world), roomy).await, 50);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_execution_adds_to_the_retry_budget_once_even_if_its_claim_is_repeated() {
    let earning = Limits { ratio_permille: 1000, min_per_s: 0, window_s: 10 };
    let world = World::start().await;
    let budgets = Budgets::new(world.driver());
    let batch: Vec<_> =
        (1..=5).map(|key| claiming(identity(key), budgeted(key, earning, earning))).collect();
    apply(&budgets, batch.clone()).await;
    world.pass(Duration::from_micros(1)).await;
    apply(&budgets, batch).await;
    budgets.flush().await.unwrap();
    budgets.flush().await.unwrap();
    assert_eq!(
        left(&accounts_of(&world), earning).await,
        5,
        "a repeated claim is no other execution"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retries_of_one_key_in_one_batch_take_one_retry_token() {
    let world = World::start().await;
    let budgets = Budgets::new(world.driver());
    execute_and_fail(&budgets, 1, budgeted(1, LIMITS, LIMITS)).await;
    let retries = (2..=40).map(|n| claiming(identity(1), budgeted(n, LIMITS, LIMITS))).collect();
    let replies = apply(&budgets, retries).await;
    let claimed = replies.iter().filter(|reply| matches!(reply, Reply::Claimed(_))).count();
    let running = |reply: &&Reply| matches!(reply, Reply::NotClaimed(Verdict::InProgress { .. }));
    assert_eq!((claimed, replies.iter().filter(running).count()), (1, 38), "{replies:?}");
    assert_eq!(left(&accounts_of(&world), LIMITS).await, 9);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_servers_run_no_more_retries_than_the_budget_allows() {
    let world = World::start().await;
    let servers: Vec<_> = (0..4).map(|_| Arc::new(Budgets::new(world.driver()))).collect();
    for key in 1..=60 {
        execute_and_fail(&servers[usize::from(key) % 4], key, budgeted(1, LIMITS, LIMITS)).await;
    }
    for server in &servers {
        server.flush().await.unwrap();
    }
    let mut retries = JoinSet::new();
    for key in 1..=60 {
        let server = Arc::clone(&servers[usize::from(key) % 4]);
        let operation = claiming(identity(key), budgeted(2, LIMITS, LIMITS));
        retries.spawn(async move { apply(&server, vec![operation]).await.remove(0) });
    }
    let replies = retries.join_all().await;
    let claimed = replies.iter().filter(|reply| matches!(reply, Reply::Claimed(_))).count();
    assert!(claimed <= 16, "{claimed} of a tenth of 60 and 10");
    assert_eq!(replies.iter().filter_map(over_budget).count(), 60 - claimed);
    let left = left(&accounts_of(&world), LIMITS).await as usize;
    assert_eq!(claimed + left, 16, "nothing is lost where a withdrawal of two is denied by one");
}
