//! Builds, shows, tests and measures Latchkey: `cargo xtask help` says how.
//!
//! Each command fetches what it lacks (Envoy, a Redis, a wasm target) into the target folder,
//! says so, and works from a fresh clone.

mod bench;
mod build;
mod chaos;
mod check;
mod command;
mod demo;
mod dist;
mod docs;
mod fuzz;
mod last_release;
mod platforms;
mod progress;
mod record;
mod scripts;
mod sums;
mod test;
mod tools;
mod version;
#[path = "../../crates/latchkey/build/wasm.rs"]
#[expect(dead_code, reason = "only the server's build reads the built files")]
mod wasm;

use std::process::ExitCode;

const HELP: &str = "\
Latchkey's commands

  cargo xtask demo [--check] [--no-run] [--store sqlite|redis|postgres]
        Shows what Latchkey saves, through a real Envoy. Then you can pay twice in your browser.
        --check   crashes gateways and stores instead; the exit code says whether every step was right
        --no-run  only downloads and builds
        --store   where keys are remembered: sqlite (default), or a server that it starts

  cargo xtask check [REVISION]
        Runs the lints and the tests that your change can affect, and first says what it chose and why.
        Your change is all that you have done since you left `main` or REVISION, committed or not.
  cargo xtask check --lints
        All lints and no test: format, Clippy, rustdoc, and the linters for scripts and workflows.

  cargo xtask test [--all|--skip-everyday|--full-size] [--tier TIER] [--lane LANE] [--no-run]
        The test for every day: unit tests, the driver, the admin API, the command line, some seeds of
        the simulation, and payments through real Envoy. Downloads only Envoy, and closes with the sums.
        A test that this machine cannot run counts as skipped, and as failed if CI is set.
        --all        the tiers gate and rest, with Redis, Postgres, Chromium and more versions of Envoy
        --skip-everyday
                     as --all, without the tests for every day
        --full-size  for a release: all three tiers, with larger sizes and every execution mode
        --tier       only this tier of xtask/tiers.txt: gate, rest or release
        --lane       only this lane: everyday, stores, gateway, chaos or manual
        --no-run     only downloads and builds
  cargo xtask test [--full-size] [--test PROGRAM] [NAME] [ARGUMENTS FOR cargo test]
        Chooses among all tests, and downloads only what the chosen tests need.

  cargo xtask chaos [--store sqlite|redis|sentinel|cluster|postgres|regions] [--seconds N] [--seed N]
        Kills, freezes and cuts off gateways, servers and stores while clients pay, then checks each
        key against the service's ledger. By default a minute on each store, with a new seed.
        `regions` cuts a long link instead, for half of that time.
  cargo xtask chaos --from FOLDER
        Upgrades a fleet under load from the server and the filter in FOLDER, and goes back.

  cargo xtask bench [--compare] [--rounds N] [--seconds N] [--connections N] [--body BYTES]
                    [--store sqlite|redis|postgres] [--against FOLDER] [--picture FILE]
                    [--workers N] [--tls] [--http] [--labels]
        Measures requests through Envoy alone and through Latchkey, and prints tables of medians.
        --compare  also another proxy that knows idempotency keys, at several sizes of load
        --against  also another build of Latchkey; repeat it for more. A single one is the base of the last ratios
        --http     also with state.stream: false
        --labels   also with a label on each key
  cargo xtask bench outage|groups|hostile|network|questions|scale|snapshot|start|store|strangers|stuck|surge [--help]
        Measures retries in an outage, a surge, the groups of many stuck keys, payments under attack, long links,
        many gateways, an old snapshot in Postgres, the admin API with many keys, a flood of forged
        events, stuck keys among many that wait for a retry, questions about many held keys, or a start
        on a large file. --help builds the benchmark and lists its options.
  cargo xtask bench wide [NAME...] [--list] [--rounds N] [--seconds N]
        Times each feature through Envoy, the commands, the admin API and the dashboard, and marks those
        that cost over three times their job, or grow faster. NAME selects rows, such as envoy or backup.

  cargo xtask fuzz key|fingerprint|config|filter [--seconds N]
        Searches for an input that breaks a property, for a minute or N seconds, and keeps the
        inputs that reach new code in tests/fuzz/corpus, where `cargo xtask test --all` runs them.

  cargo xtask build
        Builds the filter (wasm), the server with its dashboard, and what tests run. Prints
        where the filter and the server are. Their version names the commit, as with `dist`.

  cargo xtask docs
        Builds the manual as a site with search in target/site, and prints the file to open.

  cargo xtask dist
        Builds a release in target/dist: server, filter, images, Debian package, chart, manual,
        man pages, completions, bill of materials and checksums.
        The same commit gives the same bytes.

  cargo xtask last-release
        Builds the last release from git, and runs its manual with today's program. Then runs its filter,
        server and command line next to today's on each store, and upgrades a fleet under load.

  cargo xtask platforms [--istio FOLDER] [--record] [NAME...]
        Follows docs/envoy-gateway.md under the real Envoy Gateway, which it builds, and a real API server.
        --istio   also under Istio, whose programs are in this folder: see tests/platforms/README.md
        --record  saves the dumps and manifests that `cargo xtask test` uses

  cargo xtask record VERSION
        Records this commit as a release in tests/released: its names, its behaviour and its stores.
        Of the release before, only the stores stay.

  cargo xtask tool NAME
  cargo xtask tool envoy VERSION
        Prints the path of a tool that the commands use, after fetching it if it is missing.
        Without a name, lists the tools. xtask/pins has the source and the hash of each download.

Environment
  CI                     if set, a tool with a pinned download is never taken from the path
  LATCHKEY_BUILD_REGISTRY
                         the registry that the packages of `dist` name, such as registry.example.com/team
  LATCHKEY_BUILD_VERSION the version that the server and the filter report, for builds without git
  LATCHKEY_ENVOY         a supported Envoy to use instead of the one on the path
  LATCHKEY_REDIS_SERVER  a redis-server or valkey-server binary, likewise
  LATCHKEY_POSTGRES      the program `postgres`, with Postgres' other programs next to it, likewise
  LATCHKEY_PEER          an idempotent-proxy-server to use instead of the one that is fetched
  LATCHKEY_CHROMIUM      a Chromium binary, likewise
  LATCHKEY_AXE           the script of axe-core to use instead of the one that is fetched
";

/// Why a command ended early, for a person: what happened, why, and what to do.
#[derive(Debug)]
pub(crate) struct Failure(pub(crate) String);

/// The result of each step of a command.
pub(crate) type Outcome<T> = Result<T, Failure>;

/// A [`Failure`] from a format string.
macro_rules! fail {
    ($($argument:tt)*) => { crate::Failure(format!($($argument)*)) };
}
pub(crate) use fail;

/// The part of [`HELP`] that these arguments ask for.
fn help(command: &str, arguments: &[String]) -> Option<&'static str> {
    let mut own = arguments.iter().take_while(|it| *it != "--");
    let command = match (command, arguments.first()?) {
        ("help", command) => command,
        // Each benchmark has its own.
        ("bench", first) if !first.starts_with('-') => return None,
        _ => own.any(|it| it == "--help" || it == "-h").then_some(command)?,
    };
    HELP.split("\n\n").find(|part| part.split_whitespace().take(3).eq(["cargo", "xtask", command]))
}

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let command = arguments.next().unwrap_or_else(|| "help".to_owned());
    let rest: Vec<String> = arguments.collect();
    if let Some(help) = help(&command, &rest) {
        println!("{help}");
        return ExitCode::SUCCESS;
    }
    let outcome = match command.as_str() {
        "demo" => demo::run(&rest),
        "test" => test::run(&rest, &[]),
        "check" => check::run(&rest),
        "chaos" => chaos::run(&rest),
        "bench" => bench::run(&rest),
        "fuzz" => fuzz::run(&rest),
        "build" => build::run(&rest),
        "dist" => dist::run(&rest),
        "docs" => docs::run(&rest),
        "record" => record::run(&rest),
        "last-release" => last_release::run(&rest),
        "platforms" => platforms::run(&rest),
        "tool" => tools::run(&rest),
        test::timed::COMMAND => test::timed::run(&rest),
        "help" | "--help" | "-h" => {
            print!("{HELP}");
            Ok(ExitCode::SUCCESS)
        }
        unknown => Err(fail!("unknown command `{unknown}`\n\n{HELP}")),
    };
    outcome.unwrap_or_else(|Failure(text)| {
        eprintln!("xtask: {text}");
        ExitCode::FAILURE
    })
}
