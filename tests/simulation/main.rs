//! A deterministic simulation of whole payments in virtual time: a seed always gives the same run.
//!
//! The shipped code runs here: the filter on the model of Envoy (`fleet`), and the driver and the admin API on
//! the memory store (`server`). Around it are a `service`, `clients`, an `operator` and `faults`. None of them
//! knows a rule of Latchkey. `judge` compares the `ledger` with what they have seen. Other runs have `deliveries`
//! of webhooks and JSON-RPC calls in place of payments. `modes` has no faults, and so can predict each answer.
//! `monitoring` compares the counts and the status with what clients get.
//!
//! `tests/README.md` says how to search longer, and how to repeat a seed.

mod clients;
mod counts;
mod deliveries;
mod faults;
mod fleet;
mod judge;
mod ledger;
mod modes;
mod monitoring;
mod operator;
mod pending;
mod plan;
mod searches;
mod server;
mod service;
mod store_link;
mod story;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::catch_unwind;

use fastrand::Rng;
use latchkey_core::record::OnAmbiguous;
use latchkey_fuzz::envoy::Manner;

use judge::{Judgement, Promise};
use plan::{Duplicates, Faults, Plan};
use story::Story;
use world::World;

/// The seeds for every day. `searches` goes on from their end.
const SEEDS: Range<u64> = 0..15;
const DELIVERY_SEEDS: Range<u64> = 0..8;

struct Run {
    seed: u64,
    plan: Plan,
    judgement: Judgement,
    story: Story,
}

impl Run {
    /// Runs the plan of `seed`, after `change` has changed that plan.
    fn of(seed: u64, change: impl FnOnce(&mut Plan)) -> Self {
        let mut random = Rng::with_seed(seed);
        let mut plan = Plan::draw(&mut random);
        change(&mut plan);
        let running = catch_unwind(|| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = runtime.enable_time().start_paused(true).build().unwrap();
            runtime.block_on(World::run(plan, random))
        });
        let (judgement, story) = running
            .unwrap_or_else(|_| panic!("seed {seed} has panicked, as shown above. {plan:?}"));
        Self { seed, plan, judgement, story }
    }

    /// The first broken promise, and the story of its order.
    fn failure(&self) -> Option<String> {
        let Self { seed, plan, judgement, story } = self;
        let breach = judgement.breaches.first()?;
        Some(format!(
            "Seed {seed} breaks the promise {:?}. {}.\n\n{plan:?}\n\n{}\n\
             To repeat it: LATCHKEY_SEEDS={seed} cargo test -p latchkey-simulation promise",
            breach.promise,
            breach.text,
            story.of_order(breach.order),
        ))
    }
}

/// One seed such as `17`, or a range such as `1000..5000`.
fn chosen_seeds() -> Option<Range<u64>> {
    let text = std::env::var("LATCHKEY_SEEDS").ok()?;
    let number = |text: &str| {
        text.parse::<u64>().expect("LATCHKEY_SEEDS is a seed, or a range such as 0..5000")
    };
    Some(match text.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(&text)..number(&text) + 1,
    })
}

#[test]
fn no_seed_breaks_a_promise() {
    check_payments(chosen_seeds().unwrap_or(SEEDS));
}

fn check_payments(seeds: Range<u64>) {
    let (mut charges, mut exceptions) = (0, BTreeMap::new());
    for seed in seeds {
        let run = Run::of(seed, |_| {});
        if let Some(failure) = run.failure() {
            panic!("{failure}");
        }
        charges += run.judgement.charges;
        for (exception, count) in run.judgement.exceptions {
            *exceptions.entry(exception).or_insert(0) += count;
        }
        if seed % 100 == 99 {
            println!("up to seed {seed}: {charges} charges, with the exceptions {exceptions:?}");
        }
    }
    assert!(charges > 0, "no payment went through");
}

#[test]
fn no_seed_breaks_a_promise_to_senders_of_events_and_calls() {
    check_deliveries(chosen_seeds().unwrap_or(DELIVERY_SEEDS));
}

fn check_deliveries(seeds: Range<u64>) {
    let (mut confirmations, mut replays) = (0, 0);
    for seed in seeds {
        let run = Run::of(seed, |plan| *plan = plan.with_deliveries());
        if let Some(failure) = run.failure() {
            panic!("{failure}");
        }
        confirmations += run.judgement.confirmations;
        replays += run.judgement.replays;
    }
    assert!(
        replays > confirmations && confirmations > 0,
        "{replays} replays, {confirmations} to forgers"
    );
}

#[test]
fn without_faults_no_exception_is_needed_and_nothing_is_listed() {
    for seed in 0..12 {
        let run = Run::of(seed, |plan| (plan.faults, plan.second_tabs) = (Faults::default(), 0));
        assert_eq!(run.failure(), None);
        let Judgement { exceptions, charges, listed_duplicates, .. } = run.judgement;
        assert_eq!((exceptions.len(), listed_duplicates), (0, 0), "seed {seed}");
        assert!(charges > 0, "seed {seed}");
    }
}

/// A rule that holds and listens, in front of a slow service with gone hosts.
fn deploy(seed: u64, manner: Manner, false_proofs: bool) -> Run {
    Run::of(seed, |plan| {
        let faults = Faults { service: 90, gone_hosts: 50, false_proofs, ..Faults::default() };
        *plan = Plan {
            policy: OnAmbiguous::Hold,
            duplicates: Duplicates::Run,
            listen_ms: None,
            manner,
            faults,
            ..*plan
        };
    })
}

#[test]
fn gateways_repeat_refused_calls_and_clients_wait_for_late_answers() {
    // The second seed has orders.
    for (seed, manner) in [(0, Manner::Direct), (3, Manner::Cluster)] {
        let run = deploy(seed, manner, false);
        assert_eq!(run.failure(), None);
        assert!(
            run.judgement.repeats > 0 && run.judgement.responses_while_listening > 0,
            "seed {seed}"
        );
    }
}

#[test]
fn a_repeat_after_a_call_that_was_sent_fails_the_ledger() {
    let fails = |seed| {
        let breaches = deploy(seed, Manner::Direct, true).judgement.breaches;
        [Promise::OnlyUnsentCallsRepeat, Promise::ChargedOnce]
            .iter()
            .all(|promise| breaches.iter().any(|breach| breach.promise == *promise))
    };
    assert!((0..20).any(fails));
}
