//! Every target on its seeds, and on inputs that are made from them: the same ones every time.
//!
//! `LATCHKEY_FUZZ_INPUTS=1000000 cargo test --release -p latchkey-fuzz` looks longer, and
//! `cargo xtask fuzz` in new places.

mod corpus {
    pub(crate) mod mutation;
}

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::{env, fs};

use corpus::mutation::Mutations;
use latchkey_fuzz::{TARGETS, Target};
use latchkey_harness::sizes::size;

/// The seeds of a target. Each line has one in hex, and can have a comment after `#`.
fn seeds(target: &str) -> Vec<Vec<u8>> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("corpus/{target}.txt"));
    let seed = |line: &str| {
        let hex = line.split('#').next().unwrap().trim();
        base16ct::mixed::decode_vec(hex).unwrap_or_else(|_| panic!("{file:?}: invalid seed {line}"))
    };
    fs::read_to_string(&file).unwrap().lines().map(seed).collect()
}

fn try_one(name: &str, run: Target, input: &[u8]) {
    if catch_unwind(AssertUnwindSafe(|| run(input))).is_ok() {
        return;
    }
    let hex = base16ct::lower::encode_string(input);
    panic!(
        "the target {name} fails on this input (the reason is above):\n{hex}\n\
         To keep it as a seed, which runs first:\n\
         echo {hex} >> tests/fuzz/corpus/{name}.txt && \
         cargo test -p latchkey-fuzz --test corpus {name}"
    );
}

/// Runs a target on its seeds and on `inputs` more.
fn run(name: &str, inputs: u64) {
    let (_, target) = TARGETS.into_iter().find(|(it, _)| *it == name).unwrap();
    let seeds = seeds(name);
    assert!(!seeds.is_empty(), "{name} has no seeds");
    for seed in &seeds {
        try_one(name, target, seed);
    }
    let chosen = env::var("LATCHKEY_FUZZ_INPUTS").ok();
    let inputs = chosen.map_or(inputs, |inputs| inputs.parse().expect("a number of inputs"));
    let mut mutations = Mutations::of(&seeds);
    for _ in 0..inputs {
        try_one(name, target, &mutations.next());
    }
}

#[test]
fn key() {
    run("key", size(50_000, 200_000));
}

#[test]
fn fingerprint() {
    run("fingerprint", size(25_000, 100_000));
}

#[test]
fn config() {
    run("config", size(2_500, 10_000));
}

#[test]
fn filter() {
    run("filter", size(1_500, 6_000));
}

#[test]
fn parts() {
    run("parts", size(5_000, 50_000));
}

#[test]
fn recording() {
    run("recording", size(2_000, 20_000));
}
