//! Runs several builds at once, and shows how far each is.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::command::Led;
use crate::{Outcome, fail};

const REPORT_EVERY: Duration = Duration::from_secs(10);

/// Lines of Cargo that the report replaces.
const ROUTINE: [&str; 7] =
    ["Blocking", "Compiling", "Downloaded", "Downloading", "Fetch", "Finished", "Updating"];

/// Runs these commands of Cargo. Each has the name of what it builds.
pub(crate) fn build_together(builds: Vec<(&str, Command)>) -> Outcome<()> {
    let states: Vec<_> =
        builds.iter().map(|(name, _)| Mutex::new(format!("{name} is waiting"))).collect();
    // Each Cargo runs one job, and shares these. More jobs than processors take longer.
    let chosen = std::env::var("CARGO_BUILD_JOBS").ok().and_then(|it| it.parse().ok());
    let processors =
        chosen.unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from));
    let jobs = jobserver::Client::new(processors.saturating_sub(2));
    let (jobs, ended) =
        (&jobs.map_err(|error| fail!("cannot share jobs: {error}"))?, &AtomicUsize::new(0));
    thread::scope(|scope| {
        let start = |((name, mut command), state)| {
            scope.spawn(move || {
                jobs.configure(&mut command);
                let built = build(name, command, state);
                // Until the first one ends, there is one job too many.
                if ended.fetch_add(1, Ordering::Relaxed) > 0 {
                    let _only_slower = jobs.release_raw();
                }
                built
            })
        };
        let running: Vec<_> = builds.into_iter().zip(&states).map(start).collect();
        let (started, mut next) = (Instant::now(), REPORT_EVERY);
        while running.iter().any(|it| !it.is_finished()) {
            thread::sleep(Duration::from_millis(50));
            if started.elapsed() >= next {
                let states: Vec<_> =
                    states.iter().filter_map(|it| Some(it.lock().ok()?.clone())).collect();
                eprintln!(
                    "xtask: {}:{:02} {}",
                    next.as_secs() / 60,
                    next.as_secs() % 60,
                    states.join(", ")
                );
                next += REPORT_EVERY;
            }
        }
        running
            .into_iter()
            .try_for_each(|it| it.join().map_err(|_| fail!("a build has panicked"))?)
    })
}

fn build(name: &str, mut command: Command, state: &Mutex<String>) -> Outcome<()> {
    let report = |text: &str| drop(state.lock().map(|mut it| *it = format!("{name} {text}")));
    command.env("CARGO_TERM_PROGRESS_WHEN", "always").env("CARGO_TERM_PROGRESS_WIDTH", "80");
    let mut cargo = Led::start(command.args(["--color", "never"]).stderr(Stdio::piped()))?;
    let output = cargo.child().stderr.take().ok_or_else(|| fail!("Cargo has no output to read"))?;
    for part in BufReader::new(output).split(b'\r').map_while(Result::ok) {
        for line in String::from_utf8_lossy(&part).lines() {
            match line.split_whitespace().next() {
                Some("Building") => {
                    percent(line).into_iter().for_each(|it| report(&format!("{it} %")))
                }
                Some("Downloading") => report("is downloading"),
                Some(word) if !ROUTINE.contains(&word) => eprintln!("{line}"),
                Some(_) | None => {}
            }
        }
    }
    let status = cargo.wait()?;
    report(if status.success() { "is built" } else { "has failed" });
    if status.success() { Ok(()) } else { Err(fail!("could not build {name}: {status}")) }
}

/// Reads Cargo's bar: `Building [=>   ] 12/451: syn`.
fn percent(bar: &str) -> Option<u32> {
    let (done, all) = bar.split([']', ':']).nth(1)?.trim().split_once('/')?;
    (done.parse::<u32>().ok()? * 100).checked_div(all.parse().ok()?)
}
