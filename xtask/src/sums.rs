//! Counts the tests that passed, failed and were skipped, from what `cargo test` prints.

use std::collections::BTreeSet;
use std::process::ExitCode;

use crate::command::is_ci;
use crate::test::Times;

/// What the test programs said so far.
#[derive(Default, Debug)]
pub(crate) struct Sums {
    passed: u64,
    pub(crate) failed: u64,
    /// Tests that have left out all or some of their work. Rust's test runner counts them as passed.
    skipped: Vec<String>,
    /// The same for the program that is running. A test can skip several times.
    skipping: BTreeSet<String>,
    pub(crate) times: Times,
}

// === impl Sums ===

impl Sums {
    /// Reads one line of output.
    pub(crate) fn read(&mut self, line: &str) {
        // `skip` in `tests/harness/src/tools.rs` prints this line.
        if let Some((test, _)) = line.strip_prefix("SKIPPED ").and_then(|it| it.split_once(": ")) {
            self.skipping.insert(test.to_owned());
        } else if let Some(failed_test) = line.strip_prefix("    ") {
            // A program lists its failures before its closing line. They do not count twice.
            self.skipping.remove(failed_test);
        } else if let Some((_, result)) = line.split_once("test result: ") {
            let count = |word: &str| -> u64 {
                result
                    .split([';', '.'])
                    .filter_map(|part| part.trim().strip_suffix(word))
                    .find_map(|number| number.trim().parse().ok())
                    .unwrap_or(0)
            };
            self.passed += count(" passed").saturating_sub(self.skipping.len() as u64);
            self.failed += count(" failed");
            self.skipped.extend(std::mem::take(&mut self.skipping));
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped.extend(other.skipped);
        self.times.merge(other.times);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.passed + self.failed == 0 && self.skipped.is_empty()
    }

    /// Prints the closing lines, and returns the exit code.
    pub(crate) fn report(&self) -> ExitCode {
        let is_ci = is_ci();
        if self.is_empty() {
            eprintln!("xtask: no test ran");
        }
        for test in &self.skipped {
            println!("{}: {test}", if is_ci { "skipped, which fails in CI" } else { "skipped" });
        }
        let (line, is_success) = self.closing_line(is_ci);
        println!("{line}");
        if is_success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    /// The last line, and whether the run is a success.
    fn closing_line(&self, is_ci: bool) -> (String, bool) {
        let (passed, skipped) = (self.passed, self.skipped.len() as u64);
        let (failed, rest) = if is_ci {
            (self.failed + skipped, String::new())
        } else {
            (self.failed, format!(", {skipped} skipped"))
        };
        (format!("{passed} passed, {failed} failed{rest}"), failed == 0 && !self.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::Sums;

    fn sums(lines: &[&str]) -> Sums {
        let mut sums = Sums::default();
        lines.iter().for_each(|line| sums.read(line));
        sums
    }

    #[test]
    fn closing_lines_add_up_and_others_count_nothing() {
        let sums = sums(&[
            "running 3 tests",
            "test result: ok. 12 passed; 0 failed; 1 ignored; 0 measured; 3 filtered out; finished in 0.05s",
            "7 passed and what not",
            "test result: FAILED. 4 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.00s",
        ]);
        assert_eq!(sums.closing_line(false), ("16 passed, 2 failed, 0 skipped".into(), false));
    }

    #[test]
    fn a_skipped_test_has_not_passed_and_fails_in_ci() {
        let sums = sums(&[
            "SKIPPED image::formats: the formats: no skopeo",
            "SKIPPED image::formats: the layers: no skopeo",
            "test result: ok. 3 passed; 0 failed; 0 ignored",
            "test result: ok. 1 passed; 0 failed; 0 ignored",
        ]);
        assert_eq!(sums.closing_line(false), ("3 passed, 0 failed, 1 skipped".into(), true));
        assert_eq!(sums.closing_line(true), ("3 passed, 1 failed".into(), false));
    }

    #[test]
    fn a_test_that_skips_a_part_and_then_fails_counts_once() {
        let sums = sums(&[
            "SKIPPED files::readers: the program sqlite3: it is missing",
            "failures:",
            "    files::readers",
            "test result: FAILED. 2 passed; 1 failed; 0 ignored",
        ]);
        assert_eq!(sums.closing_line(false).0, "2 passed, 1 failed, 0 skipped");
    }

    #[test]
    fn a_run_without_tests_is_no_success() {
        assert!(!sums(&["test result: ok. 0 passed; 0 failed; 0 ignored"]).closing_line(false).1);
    }
}
