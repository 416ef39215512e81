//! Which tests the arguments of `cargo xtask test` ask for.

use super::tiers::{EVERYDAY, LANES, Row, Schedule, TIERS};
use crate::{Outcome, fail};

/// Flags with which Cargo chooses test programs.
const TARGET_FLAGS: [&str; 5] = ["--bin", "--bins", "--doc", "--lib", "--test"];

/// Unlike `--tests`, this includes the programs with `test = false`.
const EVERY_PROGRAM: [&str; 4] = ["--lib", "--bins", "--test", "*"];

/// The tests that are in one of these tiers and in one of these lanes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Suite<'a> {
    tiers: Vec<&'a str>,
    lanes: Vec<&'a str>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection<'a> {
    Suite(Suite<'a>),
    /// The arguments for each run of `cargo test`.
    Chosen(Vec<Vec<&'a str>>),
}

impl<'a> Selection<'a> {
    pub(super) fn of(arguments: &[&'a str], is_full_size: bool) -> Outcome<Self> {
        let mut suite = Suite::of_a_push();
        if is_full_size {
            suite.tiers = TIERS.into();
        } else if arguments.iter().all(|word| *word == "--no-run") {
            suite = Suite::everyday();
        }
        let mut names_a_part = false;
        let mut names_tests = false;
        let mut words = arguments.iter().flat_map(|argument| argument.split('='));
        while let Some(word) = words.next() {
            names_a_part |= ["--tier", "--lane"].contains(&word);
            match word {
                "--all" | "--no-run" => {}
                // `--rest` is the old name.
                "--skip-everyday" | "--rest" => suite.lanes.retain(|lane| *lane != EVERYDAY),
                "--tier" => suite.tiers = vec![one_of(&TIERS, word, words.next())?],
                "--lane" => suite.lanes = vec![one_of(&LANES, word, words.next())?],
                _ => names_tests = true,
            }
        }
        match (names_tests, names_a_part) {
            (false, _) => Ok(Self::Suite(suite)),
            (true, false) => Ok(Self::chosen(arguments)),
            (true, true) => {
                Err(fail!("choose tests by name, or with --tier and --lane, but not both"))
            }
        }
    }

    fn chosen(arguments: &[&'a str]) -> Self {
        let mut for_cargo = arguments.to_vec();
        for_cargo.retain(|word| !["--all", "--skip-everyday", "--rest"].contains(word));
        if let Some(at) =
            for_cargo.iter().position(|word| ["--tests", "--all-targets"].contains(word))
        {
            for_cargo.splice(at..=at, EVERY_PROGRAM);
        }
        let mut flags = for_cargo.iter().filter_map(|word| word.split('=').next());
        if flags.any(|flag| TARGET_FLAGS.contains(&flag)) {
            return Self::Chosen(vec![for_cargo]);
        }
        let mut runs = vec![[&EVERY_PROGRAM[..], &for_cargo].concat()];
        // Cargo refuses `--doc` next to other targets, and with `--no-run`.
        if !arguments.contains(&"--no-run") {
            runs.push([&["--doc"][..], &for_cargo].concat());
        }
        Self::Chosen(runs)
    }
}

fn one_of<'a>(known: &[&str], flag: &str, value: Option<&'a str>) -> Outcome<&'a str> {
    value
        .filter(|value| known.contains(value))
        .ok_or_else(|| fail!("use {flag} {}", known.join("|")))
}

impl Suite<'_> {
    pub(super) fn everyday() -> Self {
        Self { tiers: vec!["gate"], lanes: vec![EVERYDAY] }
    }

    /// What CI runs for each push.
    pub(super) fn of_a_push() -> Self {
        Self { tiers: vec!["gate", "rest"], lanes: LANES.into() }
    }

    pub(super) fn is_everyday(&self) -> bool {
        self.lanes == [EVERYDAY]
    }

    pub(super) fn has(&self, row: &Row) -> bool {
        row.schedule != Schedule::OnDemand
            && self.tiers.contains(&row.tier)
            && self.lanes.contains(&row.lane)
    }

    /// What the suite does not run, and how to run that.
    pub(super) fn left_out(&self) -> &'static str {
        if self.is_everyday() {
            "Left out: Redis and Postgres, the server's listeners, the browser, most cases through Envoy, chaos, the manual,\n\
             packaging, the replay of releases, large inputs, fuzzing, the exhaustive model, and the rest of the simulation.\n\
             Add them with `cargo xtask test --all`, or run some tests with `cargo xtask test NAME`."
        } else {
            "Left out: the other rows of xtask/tiers.txt. xtask/README.md says when to run them."
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Selection;
    use crate::test::tiers::{LANES, Schedule, rows};

    fn select(line: &str) -> Selection<'_> {
        let words: Vec<_> = line.split_whitespace().filter(|word| *word != "--full-size").collect();
        Selection::of(&words, line.contains("--full-size")).unwrap()
    }

    /// The table's lines that these commands run, each as often as it runs.
    fn lines_run_by(commands: &[impl AsRef<str>]) -> Vec<usize> {
        let mut lines = Vec::new();
        for command in commands {
            let Selection::Suite(suite) = select(command.as_ref()) else { panic!("no suite") };
            lines.extend(rows().unwrap().iter().filter(|row| suite.has(row)).map(|row| row.line));
        }
        lines.sort_unstable();
        lines
    }

    #[test]
    fn the_tiers_together_run_each_row_once() {
        let scheduled =
            rows().unwrap().into_iter().filter(|row| row.schedule != Schedule::OnDemand);
        let all: Vec<_> = scheduled.map(|row| row.line).collect();
        let tiers = ["", "--skip-everyday --tier gate", "--tier rest", "--tier=release"];
        assert_eq!(lines_run_by(&tiers), all);
        assert_eq!(lines_run_by(&["--full-size"]), all);
        assert_eq!(lines_run_by(&LANES.map(|lane| format!("--full-size --lane {lane}"))), all);
    }

    #[test]
    fn the_lanes_together_run_the_gate_and_the_rest_once() {
        let both = lines_run_by(&["--tier gate", "--tier rest"]);
        assert_eq!(lines_run_by(&LANES.map(|lane| format!("--lane {lane}"))), both);
        assert_eq!(lines_run_by(&["--all --no-run"]), both);
        assert_eq!(lines_run_by(&["--no-run", "--rest"]), both);
        assert_eq!(lines_run_by(&["--no-run", "--skip-everyday"]), both);
    }

    #[test]
    fn a_lane_or_a_tier_needs_a_known_name_and_no_name_of_a_test() {
        for (invalid, advice) in [
            (&["--lane"][..], "stores|gateway"),
            (&["--lane", "store"], "stores|gateway"),
            (&["--tier", "chaos"], "gate|rest|release"),
            (&["orders", "--lane", "chaos"], "not both"),
        ] {
            assert!(Selection::of(invalid, false).unwrap_err().0.contains(advice), "{invalid:?}");
        }
    }

    #[test]
    fn a_name_is_searched_in_every_program_unless_a_program_is_named() {
        for (line, runs) in [
            ("orders", &["--lib --bins --test * orders", "--doc orders"][..]),
            ("--all orders --no-run", &["--lib --bins --test * orders --no-run"]),
            ("--tests orders", &["--lib --bins --test * orders"]),
            ("--test=gateway orders", &["--test=gateway orders"]),
        ] {
            let runs = runs.iter().map(|run| run.split(' ').collect()).collect();
            assert_eq!(select(line), Selection::Chosen(runs), "{line}");
        }
    }
}
