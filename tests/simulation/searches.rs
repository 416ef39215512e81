//! The long searches, which `cargo xtask test` leaves to `--all`.

use latchkey_core::record::OnAmbiguous;
use latchkey_core::transition::Safeguard;
use latchkey_fuzz::envoy::Manner;

use crate::judge::Promise;
use crate::plan::{Duplicates, Plan};
use crate::{DELIVERY_SEEDS, Run, SEEDS, check_deliveries, check_payments};

/// Within how many seeds the lack of a safeguard must show.
const SAFEGUARD_SEEDS: u64 = 300;

/// Few seeds need these safeguards. To begin with a seed that has needed one saves most of the search.
const FIRST_SEEDS: [(Safeguard, u64); 3] = [
    (Safeguard::SuccessOutranks, 138),
    (Safeguard::FailureOfLatestOnly, 75),
    (Safeguard::OpenCallBlocksRetries, 51),
];

#[test]
fn payments_are_right_with_further_seeds() {
    check_payments(SEEDS.end..100);
}

#[test]
fn events_and_calls_are_right_with_further_seeds() {
    check_deliveries(DELIVERY_SEEDS.end..30);
}

/// Each run passes, and one of them fails without the safeguard. So a change that loses it fails here.
#[test]
fn each_safeguard_of_the_rule_for_attempts_is_needed() {
    use Duplicates::{Refused, RolledBack, Run as RunAgain};
    use OnAmbiguous::{Ask, Hold, Reexecute};
    for (safeguard, policy, duplicates, promise) in [
        (Safeguard::SuccessOutranks, Reexecute, Refused, Promise::NoAttemptAfterSuccess),
        (Safeguard::FailureOfLatestOnly, Reexecute, RolledBack, Promise::DeclineIsTrue),
        (Safeguard::UnknownIsRemembered, Reexecute, Refused, Promise::DeclineIsTrue),
        (Safeguard::UnseenEndMayRun, Hold, RunAgain, Promise::ChargedOnce),
        (Safeguard::ContradictionsKept, Hold, RunAgain, Promise::ContradictionIsShown),
        (Safeguard::ClosedAttemptsAreFree, Ask, RunAgain, Promise::AskingNeedsNoPerson),
        (Safeguard::OpenCallBlocksRetries, Reexecute, RolledBack, Promise::ChargedOnce),
        (Safeguard::OtherKeysCount, Hold, RunAgain, Promise::NoReleasedKeyAfterPayment),
        (Safeguard::OneTryAtATime, Hold, RunAgain, Promise::OrderChargedOnce),
    ] {
        let run = |seed, without| {
            Run::of(seed, |plan| {
                let once_per = safeguard == Safeguard::OneTryAtATime;
                let (keyless, steps) = (false, false);
                *plan = Plan {
                    policy,
                    once_per,
                    keyless,
                    steps,
                    duplicates,
                    without,
                    ..plan.on_a_bad_day()
                };
                if safeguard == Safeguard::OpenCallBlocksRetries {
                    (plan.manner, plan.listen_ms) = (Manner::Direct, Some(20_000));
                }
            })
        };
        let is_broken =
            |run: Run| run.judgement.breaches.iter().any(|breach| breach.promise == promise);
        let first =
            FIRST_SEEDS.iter().find(|(rare, _)| *rare == safeguard).map_or(0, |(_, seed)| *seed);
        let mut seeds = first..first + SAFEGUARD_SEEDS;
        let Some(seed) = seeds.find(|seed| is_broken(run(*seed, Some(safeguard)))) else {
            panic!("no seed needs {safeguard:?}")
        };
        println!("Without {safeguard:?}, seed {seed} breaks {promise:?}.");
        if let Some(failure) = run(seed, None).failure() {
            panic!(
                "{failure}\nThis run had the plan for {safeguard:?}, so repeat it with this test instead."
            );
        }
    }
}

#[test]
fn a_seed_repeats_exactly() {
    for seed in 0..3 {
        let (first, second) = (Run::of(seed, |_| {}), Run::of(seed, |_| {}));
        assert_eq!((first.story, first.judgement), (second.story, second.judgement), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_status_is_right_on_many_days() {
    crate::monitoring::ledger::check_days(4..60).await;
}

#[tokio::test(start_paused = true)]
async fn a_hundred_thousand_paths_leave_the_counts_small() {
    crate::monitoring::reports::flood(100_000).await;
}
