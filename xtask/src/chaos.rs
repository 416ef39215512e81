//! `cargo xtask chaos`: the tests with random faults, for longer and with a new seed.

use std::hash::{BuildHasher as _, RandomState};
use std::process::ExitCode;

use crate::{Outcome, fail, test};

const STORES: [&str; 6] = ["sqlite", "redis", "sentinel", "cluster", "postgres", "regions"];

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    if let [flag, folder] = arguments
        && flag == "--from"
    {
        let folder = std::fs::canonicalize(folder)
            .map_err(|error| fail!("cannot read {folder}: {error}"))?;
        let arguments = ["--test", "chaos", "upgrades::", "--", "--nocapture"].map(str::to_owned);
        return test::run(&arguments, &[("LATCHKEY_CHAOS_FROM", folder.display().to_string())]);
    }
    let (mut store, mut seconds, mut seed) = ("", 60, RandomState::new().hash_one(0) % 1_000_000);
    let mut words = arguments.iter().flat_map(|it| it.split('='));
    while let Some(flag) = words.next() {
        let value = words.next().unwrap_or_default();
        match (flag, value.parse()) {
            ("--store", _) if STORES.contains(&value) => store = value,
            ("--seconds", Ok(number)) => seconds = number,
            ("--seed", Ok(number)) => seed = number,
            _ => {
                let stores = STORES.join("|");
                return Err(fail!(
                    "invalid `{flag} {value}`. Use --store {stores}, --seconds N and --seed N"
                ));
            }
        }
    }
    let tests = format!("promises_hold_on::{store}");
    let arguments = ["--test", "chaos", &tests, "--", "--nocapture", "--test-threads=1"];
    let variables = [("LATCHKEY_CHAOS_SECONDS", seconds), ("LATCHKEY_CHAOS_SEED", seed)];
    test::run(&arguments.map(str::to_owned), &variables.map(|(name, it)| (name, it.to_string())))
}
