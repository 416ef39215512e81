//! Which tests the arguments of `cargo xtask test` ask for.

use super::lanes::Lane;
use crate::{Outcome, fail};

/// Flags with which Cargo chooses test programs.
const TARGET_FLAGS: [&str; 5] = ["--bin", "--bins", "--doc", "--lib", "--test"];

/// Unlike `--tests`, this includes the programs with `test = false`.
const EVERY_PROGRAM: [&str; 4] = ["--lib", "--bins", "--test", "*"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Suite {
    Everyday,
    /// [`Self::All`] without [`Self::Everyday`].
    Rest,
    /// A part of [`Self::Rest`].
    Lane(Lane),
    All,
    FullSize,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection<'a> {
    Suite(Suite),
    /// The arguments for each run of `cargo test`.
    Chosen(Vec<Vec<&'a str>>),
}

impl<'a> Selection<'a> {
    pub(super) fn of(arguments: &[&'a str], is_full_size: bool) -> Outcome<Self> {
        let words = arguments.iter().flat_map(|argument| argument.split('='));
        let words: Vec<_> = words.filter(|word| *word != "--no-run").collect();
        if !words.contains(&"--lane") {
            return Ok(Self::without_lane(arguments, is_full_size));
        }
        match Lane::ALL.into_iter().find(|lane| words == ["--lane", lane.name()]) {
            Some(lane) if !is_full_size => Ok(Self::Suite(Suite::Lane(lane))),
            Some(_) | None => Err(fail!(
                "use --lane {}, alone or with --no-run",
                Lane::ALL.map(Lane::name).join("|")
            )),
        }
    }

    fn without_lane(arguments: &[&'a str], is_full_size: bool) -> Self {
        let has = |flag| arguments.contains(&flag);
        let mut for_cargo = arguments.to_vec();
        for_cargo.retain(|word| !["--all", "--rest"].contains(word));
        if for_cargo.iter().all(|word| *word == "--no-run") {
            return Self::Suite(match (is_full_size, has("--all"), has("--rest")) {
                (true, _, _) => Suite::FullSize,
                (_, true, _) => Suite::All,
                (_, _, true) => Suite::Rest,
                (false, false, false) => Suite::Everyday,
            });
        }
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
        if !has("--no-run") {
            runs.push([&["--doc"][..], &for_cargo].concat());
        }
        Self::Chosen(runs)
    }
}

impl Suite {
    pub(super) const fn has_everyday(self) -> bool {
        matches!(self, Self::Everyday | Self::All | Self::FullSize)
    }

    pub(super) fn lanes(self) -> Vec<Lane> {
        match self {
            Self::Everyday => Vec::new(),
            Self::Lane(lane) => vec![lane],
            Self::Rest | Self::All | Self::FullSize => Lane::ALL.into(),
        }
    }

    /// What the suite does not run, and how to run that.
    pub(super) const fn left_out(self) -> &'static str {
        match self {
            Self::Everyday => {
                "Left out: Redis and Postgres, the server's listeners, the browser, most cases through Envoy, chaos, the manual,\n\
                 packaging, the replay of releases, large inputs, fuzzing, the exhaustive model, and the rest of the simulation.\n\
                 Run everything with `cargo xtask test --all`, or some tests with `cargo xtask test NAME`."
            }
            Self::Rest => "Left out: the tests for every day. Run them with `cargo xtask test`.",
            Self::Lane(_) => {
                "Left out: the other lanes. Run everything with `cargo xtask test --all`."
            }
            Self::All => {
                "Left out: full sizes, second setups, `cargo install` and reproducible packing. Before a release, run `cargo xtask test --full-size`."
            }
            Self::FullSize => "Left out: the last release. Try it with `cargo xtask last-release`.",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Lane, Selection, Suite};

    fn select(line: &str) -> Selection<'_> {
        Selection::of(&line.split_whitespace().collect::<Vec<_>>(), false).unwrap()
    }

    #[test]
    fn flags_alone_choose_a_suite() {
        assert_eq!(select(""), Selection::Suite(Suite::Everyday));
        assert_eq!(select("--all --no-run"), Selection::Suite(Suite::All));
        assert_eq!(select("--rest"), Selection::Suite(Suite::Rest));
        assert_eq!(Selection::of(&[], true).unwrap(), Selection::Suite(Suite::FullSize));
    }

    #[test]
    fn a_lane_needs_a_known_name_and_no_other_choice() {
        for line in ["--lane chaos", "--no-run --lane=chaos"] {
            assert_eq!(select(line), Selection::Suite(Suite::Lane(Lane::Chaos)));
        }
        for invalid in [&["--lane"][..], &["--lane", "store"], &["--lane", "chaos", "--all"]] {
            assert!(Selection::of(invalid, false).unwrap_err().0.contains("stores|gateway"));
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
