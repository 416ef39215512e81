//! For random sequences of writes, each store behaves like the store in memory.

use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::StoreTime;
use latchkey_state::{Change, Collection, Kept, Store, Swapped, Version, Write};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};

use crate::support::{EVER, Fixture, Memory, listed, name, value};

const HISTORIES: u32 = 24;
const STEPS: std::ops::Range<usize> = 10..60;
const NAMES: u8 = 5;

/// One randomly generated write. The version that it expects can come from the store's last reply.
#[derive(Clone, Debug)]
struct Step {
    name: u8,
    expected: Expected,
    act: Act,
    late: bool,
    counter: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
enum Expected {
    Absent,
    Right,
    Other,
}

#[derive(Clone, Copy, Debug)]
enum Act {
    Check,
    Put { listed: bool },
    Delete,
}

fn step() -> impl Strategy<Value = Step> {
    let expected = prop_oneof![
        2 => Just(Expected::Absent),
        5 => Just(Expected::Right),
        1 => Just(Expected::Other),
    ];
    let act = prop_oneof![
        1 => Just(Act::Check),
        5 => any::<bool>().prop_map(|listed| Act::Put { listed }),
        1 => Just(Act::Delete),
    ];
    let counter = prop::option::weighted(0.2, 0..Counter::ALL.len());
    (0..NAMES, expected, act, prop::bool::weighted(0.05), counter).prop_map(
        |(name, expected, act, late, counter)| Step { name, expected, act, late, counter },
    )
}

/// Generates a batch of writes to different entries.
fn batch() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec(step(), 1..4).prop_map(|mut steps| {
        steps.sort_by_key(|step| step.name);
        steps.dedup_by_key(|step| step.name);
        steps
    })
}

pub(crate) async fn random_write_sequences_give_the_same_results_as_the_in_memory_store<
    F: Fixture + Send + 'static,
>(
    fixture: F,
) {
    let config = Config {
        cases: HISTORIES,
        // Use the same write sequences in every run, so that a failure can be repeated.
        rng_seed: RngSeed::Fixed(0x1a7c_4ee1),
        failure_persistence: None,
        max_shrink_iters: 200,
        ..Config::default()
    };
    let runtime = tokio::runtime::Handle::current();
    let play = move || {
        let store = fixture.store();
        TestRunner::new(config).run(&prop::collection::vec(batch(), STEPS), |history| {
            runtime.block_on(run(&*store, history));
            Ok(())
        })
    };
    // Run proptest on a thread of its own, since a runtime's threads must not block.
    if let Err(failure) = tokio::task::spawn_blocking(play).await.unwrap() {
        panic!("{failure}");
    }
}

async fn run(store: &dyn Store, history: Vec<Vec<Step>>) {
    let memory = Memory::start().await.store();
    let before = store.counts().await.unwrap();
    let mut known: [Option<Version>; NAMES as usize] = [None; NAMES as usize];
    for steps in history {
        let writes: Vec<_> = steps.iter().map(|step| write(step, &known)).collect();
        let expected = memory.swap(Collection::Records, writes.clone()).await;
        let answers = store.swap(Collection::Records, writes.clone()).await;
        for (at, (answer, expected)) in answers.into_iter().zip(expected).enumerate() {
            let (answer, expected) = (answer.unwrap().result, expected.unwrap().result);
            assert_eq!(answer, expected, "{:?}", writes[at]);
            let version = &mut known[usize::from(steps[at].name)];
            match (&answer, &writes[at].change) {
                (Swapped::Done, Change::Put(value, _)) => *version = Some(value.version),
                (Swapped::Done, Change::Delete) => *version = None,
                (Swapped::Changed(value), _) => *version = value.as_ref().map(|it| it.version),
                (Swapped::Done | Swapped::Void, _) => {}
            }
        }
    }
    let kept = listed(store, Collection::Records, 2).await;
    assert_eq!(kept, listed(&*memory, Collection::Records, 100).await);
    let mut counts = memory.counts().await.unwrap();
    counts.add_all(&before);
    assert_eq!(store.counts().await.unwrap(), counts);
    clear(store, &known).await;
}

/// Empties the store for the next random sequence of writes.
async fn clear(store: &dyn Store, known: &[Option<Version>]) {
    let present = (0..).zip(known).filter_map(|(n, version)| Some((n, (*version)?)));
    let delete =
        |(n, version)| Write { change: Change::Delete, ..Write::check(name(n), Some(version)) };
    for answer in store.swap(Collection::Records, present.map(delete).collect()).await {
        assert_eq!(answer.unwrap().result, Swapped::Done);
    }
}

fn write(step: &Step, known: &[Option<Version>]) -> Write {
    let Step { name: n, expected, act, late, counter } = *step;
    let expected = match expected {
        Expected::Absent => None,
        Expected::Right => known[usize::from(n)],
        Expected::Other => Some(Version(7)),
    };
    let change = match act {
        Act::Check => Change::Nothing,
        Act::Put { listed: true } => Change::Put(value("listed"), Kept::Listed),
        Act::Put { listed: false } => Change::Put(value("kept"), Kept::Until(EVER)),
        Act::Delete => Change::Delete,
    };
    let mut counts = Counts::default();
    if let Some(counter) = counter {
        counts.add(Counter::ALL[counter], 1);
    }
    let void_after = if late { StoreTime(1) } else { EVER };
    Write { change, void_after, counts, ..Write::check(name(n), expected) }
}
