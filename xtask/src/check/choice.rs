//! Chooses the lints and the tests for a change. For each changed file, the first row that fits decides:
//!
//! | the file is | it selects |
//! |---|---|
//! | A page | The lane `manual`, and the tests whose sources name the page |
//! | A part of a test program | That program |
//! | In no crate, or in a crate of [`SHARED`] | Everything |
//! | In another crate | The tests of that crate, and of the crates that depend on it. [`OPTIONAL_PARTS`] limits the latter. |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use super::change::ChangedFile;
use super::crates::{Crate, Crates};
use super::lints::Lints;
use crate::scripts::may_be_script;
use crate::test::tiers::{DOC, EVERYDAY, LANES, Row, UNIT};

/// The tests of all crates read files in these folders, or run through them.
const SHARED: [&str; 2] = ["tests", "xtask"];

/// These crates take no part in a payment's way to the store. So of the crates that depend on them, only the
/// everyday tests run, and the lanes and programs that are named here.
pub(super) const OPTIONAL_PARTS: [(&str, &[&str]); 7] = [
    ("crates/envoy-files", &["gateway", "manual"]),
    ("crates/recordings", &["gateway", "manual", "corpus"]),
    ("crates/settlements", &["gateway", "manual", "cli", UNIT]),
    ("dashboard", &["gateway", "manual"]),
    ("libraries/client", &["gateway", "manual"]),
    ("libraries/inbox", &["gateway", "manual"]),
    ("xtask/dist", &["manual"]),
];

/// What to run for a change, and why. It prints as a report for the contributor.
pub(super) struct Choice<'a> {
    crates: &'a Crates,
    table: &'a [Row],
    pub(super) lints: Lints,
    /// The chosen rows of the table, by their lines.
    lines: BTreeSet<usize>,
    unit_crates: BTreeSet<&'a str>,
    /// The changed files, by the reason for which they select tests.
    reasons: BTreeMap<String, Vec<&'a Path>>,
}

impl<'a> Choice<'a> {
    /// Chooses among the rows of `table`.
    pub(super) fn of(files: &'a [ChangedFile], crates: &'a Crates, table: &'a [Row]) -> Self {
        let mut choice = Self {
            crates,
            table,
            lints: Lints::default(),
            lines: BTreeSet::new(),
            unit_crates: BTreeSet::new(),
            reasons: BTreeMap::new(),
        };
        for file in files {
            let (path, reason) = match file {
                ChangedFile::Page { path, readers } => (path, choice.add_page(readers)),
                ChangedFile::Other(path) => (path, choice.add_file(path)),
            };
            choice.reasons.entry(reason).or_default().push(path);
            choice.lints.rust |= path.extension().is_some_and(|it| it == "rs" || it == "toml");
            choice.lints.scripts |= may_be_script(path);
        }
        choice
    }

    /// In the order of the table.
    pub(super) fn rows(&self) -> Vec<Row> {
        self.table.iter().filter(|row| self.lines.contains(&row.line)).copied().collect()
    }

    /// The crates whose unit tests run.
    pub(super) fn unit_crates(&self) -> Vec<&str> {
        self.unit_crates.iter().copied().collect()
    }

    /// Returns the reason.
    fn add_page(&mut self, readers: &[PathBuf]) -> String {
        for any_crate in &self.crates.0 {
            self.add(any_crate, |row| row.lane == "manual");
        }
        for reader in readers {
            let Some(owner) = self.crates.owner_of(reader) else { continue };
            match owner.program_with(reader) {
                Some(program) => self.add(owner, |row| row.program == program),
                None => self.add(owner, |row| [UNIT, DOC].contains(&row.program)),
            }
        }
        "a page, so the lane manual and the tests that name the page".to_owned()
    }

    /// Returns the reason.
    fn add_file(&mut self, file: &Path) -> String {
        let Some(owner) = self.crates.owner_of(file) else {
            self.add_everything();
            return "in no crate, so everything".to_owned();
        };
        if let Some(program) = owner.program_with(file) {
            self.add(owner, |row| row.program == program);
            return format!("in the test program {program}, so that program");
        }
        if SHARED.iter().any(|folder| owner.folder == Path::new(folder)) {
            self.add_everything();
            return "shared by the tests of all crates, so everything".to_owned();
        }

        self.add(owner, |_| true);
        let limit =
            OPTIONAL_PARTS.into_iter().find(|(folder, _)| owner.folder == Path::new(folder));
        let is_affected = |row: &Row| match limit {
            Some((_, names)) => {
                row.lane == EVERYDAY || names.contains(&row.lane) || names.contains(&row.program)
            }
            None => true,
        };
        for dependent in self.crates.dependents_of(owner) {
            self.add(dependent, is_affected);
        }

        let which = if limit.is_some() {
            "an optional part, so its tests and some"
        } else {
            "so its tests and all"
        };
        format!("in {}, {which} tests of the crates that depend on it", owner.name)
    }

    fn add_everything(&mut self) {
        self.lints = Lints::ALL;
        for any_crate in &self.crates.0 {
            self.add(any_crate, |_| true);
        }
    }

    /// Adds the wanted rows that have tests of `owner`.
    fn add(&mut self, owner: &'a Crate, is_wanted: impl Fn(&Row) -> bool) {
        for row in self.table {
            if has_tests_of(row, owner) && is_wanted(row) {
                self.lines.insert(row.line);
                if row.program == UNIT {
                    self.unit_crates.insert(&owner.name);
                }
            }
        }
    }
}

fn has_tests_of(row: &Row, owner: &Crate) -> bool {
    // The names of unit tests begin with their crate.
    if row.program == UNIT
        && let Some((crate_name, _)) = row.prefix.split_once("::")
    {
        return crate_name == owner.name.replace('-', "_");
    }
    owner.programs.iter().any(|program| program.name == row.program)
}

impl fmt::Display for Choice<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (reason, files) in &self.reasons {
            write!(out, "  {}", files[0].display())?;
            if files.len() > 1 {
                write!(out, " and {} more", files.len() - 1)?;
            }
            writeln!(out, ": {reason}")?;
        }

        writeln!(out, "Chosen:")?;
        let lints = [("Rust", self.lints.rust), ("scripts", self.lints.scripts)];
        let lints = lints.into_iter().filter(|(_, is_chosen)| *is_chosen).map(|(name, _)| name);
        write_list(out, "lints", lints)?;
        write_list(out, "unit tests of", self.unit_crates())?;
        for lane in LANES {
            let rows = self.rows().into_iter().filter(|row| row.lane == lane);
            let programs: BTreeSet<_> = rows.map(|row| row.program).collect();
            write_list(out, &format!("lane {lane}"), programs)?;
        }
        Ok(())
    }
}

fn write_list<'a>(
    out: &mut fmt::Formatter<'_>,
    title: &str,
    names: impl IntoIterator<Item = &'a str>,
) -> fmt::Result {
    let names = Vec::from_iter(names).join(", ");
    writeln!(out, "  {title:14} {}", if names.is_empty() { "none" } else { &names })
}
