//! Where the time of a run goes: wall and CPU time of each test program, and the slowest tests.

use std::fmt::Write as _;

const SLOWEST_TESTS_SHOWN: usize = 20;

/// Faster programs have no row. Most of them have run no test.
const SHOWN_FROM_S: f64 = 0.1;

/// The first word of the line that `timed` prints.
const MARK: &str = "TIMED ";

/// The times of a test program, with those of all processes that it has started.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ProgramTime {
    pub(super) name: String,
    pub(super) threads: usize,
    pub(super) wall_s: f64,
    pub(super) cpu_s: f64,
}

/// What the test programs said so far.
#[derive(Debug, Default)]
pub(crate) struct Times {
    programs: Vec<ProgramTime>,
    /// The name and the seconds of each test.
    tests: Vec<(String, f64)>,
    /// When the program that is running has begun its tests.
    began_s: f64,
    /// Its tests that have ended and when, in that order.
    ended: Vec<(String, f64)>,
}

// === impl ProgramTime ===

impl ProgramTime {
    pub(super) fn line(&self) -> String {
        let Self { name, threads, wall_s, cpu_s } = self;
        format!("{MARK}{name} {threads} {wall_s:.1} {cpu_s:.1}")
    }

    fn parse(line: &str) -> Option<Self> {
        let mut words = line.strip_prefix(MARK)?.split(' ');
        Some(Self {
            name: words.next()?.to_owned(),
            threads: words.next()?.parse().ok()?,
            wall_s: words.next()?.parse().ok()?,
            cpu_s: words.next()?.parse().ok()?,
        })
    }
}

// === impl Times ===

impl Times {
    /// Reads a line that was printed at `now_s`. Returns whether it was only meant for us.
    pub(crate) fn read(&mut self, line: &str, now_s: f64) -> bool {
        if let Some(program) = ProgramTime::parse(line) {
            self.end_program(program);
            return true;
        }
        if line.starts_with("running ") {
            (self.began_s, self.ended) = (now_s, Vec::new());
        } else if let Some((test, _)) =
            line.strip_prefix("test ").and_then(|it| it.split_once(" ... "))
        {
            self.ended.push((test.to_owned(), now_s));
        }
        false
    }

    /// Stable Rust prints no time for a test. But a program starts its tests in the order of their names: first one
    /// for each thread, and then the next one whenever a test ends.
    fn end_program(&mut self, program: ProgramTime) {
        let ended = std::mem::take(&mut self.ended);
        let starts = std::iter::repeat_n(self.began_s, program.threads)
            .chain(ended.iter().map(|(_, at)| *at));
        let mut by_name: Vec<_> = ended.iter().collect();
        by_name.sort_by_key(|(name, _)| name);
        for ((name, end_s), start_s) in by_name.into_iter().zip(starts) {
            self.tests.push((format!("{} {name}", program.name), end_s - start_s));
        }
        self.programs.push(program);
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.programs.extend(other.programs);
        self.tests.extend(other.tests);
    }

    /// Two tables, each with the slowest first.
    pub(crate) fn tables(&self) -> String {
        let (mut programs, mut tests) = (self.programs.clone(), self.tests.clone());
        programs.retain(|program| program.wall_s >= SHOWN_FROM_S);
        programs.sort_by(|a, b| b.cpu_s.total_cmp(&a.cpu_s));
        tests.sort_by(|(_, a), (_, b)| b.total_cmp(a));
        let mut text = String::from("\n wall s   CPU s  program\n");
        for ProgramTime { name, wall_s, cpu_s, .. } in programs {
            let _infallible = writeln!(text, "{wall_s:7.1} {cpu_s:7.1}  {name}");
        }
        text.push_str("\n wall s  slowest tests\n");
        for (name, wall_s) in tests.iter().take(SLOWEST_TESTS_SHOWN) {
            let _infallible = writeln!(text, "{wall_s:7.1}  {name}");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::{ProgramTime, Times};

    #[test]
    fn a_test_begins_when_a_thread_is_free() {
        let program = ProgramTime { name: "shop/pay".into(), threads: 2, wall_s: 9.0, cpu_s: 1.5 };
        let mut times = Times::default();
        for (line, now_s) in [
            ("running 4 tests", 10.0),
            ("test b ... ok", 11.0),
            ("test c ... FAILED", 14.0),
            ("test d ... ignored", 14.0),
            ("test a ... ok", 19.0),
        ] {
            assert!(!times.read(line, now_s));
        }
        assert!(times.read(&program.line(), 20.0));
        let tables = times.tables();
        let rows: Vec<_> = tables.lines().map(str::trim).filter(|it| it.contains("shop")).collect();
        let tests = ["9.0  shop/pay a", "3.0  shop/pay c", "1.0  shop/pay b", "0.0  shop/pay d"];
        assert_eq!((rows[0], &rows[1..]), ("9.0     1.5  shop/pay", &tests[..]));
    }
}
