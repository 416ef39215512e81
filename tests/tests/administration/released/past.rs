//! The dump of a release since 0.3.0, at the time when it was written.
//!
//! Some of its times are sealed, signed or chained. So the dump stays as it is, and the server and the
//! store get an earlier clock.

use std::path::Path;

use anyhow::{Context as _, ensure};
use latchkey_state::Collection;
use latchkey_tests::stage::SECRET;
use latchkey_tests::tools::output;
use serde_json::Value;

use super::clock::Clock;
use super::dumps::Dump;
use crate::site::Site;

/// Since 0.6.0, the entries of `observed` last a minute. `written_s` is rounded down, so the clock
/// starts a little later than that, and they have expired however fast the test is.
const CLOCK_STARTS_AFTER_S: u64 = 62;

/// A dump, and a clock that starts soon after it was written.
pub(super) struct Past {
    pub(super) dump: Dump,
    pub(super) clock: Clock,
}

/// The releases that have such dumps. The folders of the two builds before them are named after commits.
pub(super) fn releases() -> Vec<String> {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
    let folders = std::fs::read_dir(released).unwrap().map(Result::unwrap);
    let mut names: Vec<_> = folders.map(|it| it.file_name().into_string().unwrap()).collect();
    names.retain(|name| name.split('.').all(|number| number.parse::<u32>().is_ok()));
    assert!(names.len() >= 7, "a folder in tests/released is missing");
    names.sort();
    names
}

impl Past {
    pub(super) fn of(release: &str, file: &str) -> Self {
        let mut dump = Dump::unchanged(release, file);
        // Later releases have these figures in `tokens.json`.
        if release == "0.3.0" {
            let figures =
                [("audit_entries", 24), ("keys", 18), ("open_keys", 11), ("client_requests", 22)];
            for (name, figure) in figures {
                dump.about[name] = figure.into();
            }
            // It reads the aliases (9), but does not write them.
            dump.about["collections"] = (0..=18).filter(|number| *number != 9).collect();
        }
        // These entries have expired when the clock starts.
        if !["0.3.0", "0.4.0", "0.5.0"].contains(&release) {
            let collections = dump.about["collections"].as_array_mut().unwrap();
            collections.retain(|number| *number != Collection::Observed as u8);
        }
        let written_s = dump.about["written_s"].as_u64().unwrap();
        let clock = Clock::at(written_s + CLOCK_STARTS_AFTER_S).unwrap();
        Self { dump, clock }
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.dump.about[name].as_str().unwrap()
    }

    pub(super) fn key(&self, name: &str) -> String {
        format!("{}-{name}", self.text("key_prefix"))
    }

    /// Runs a command as the second operator, and returns its JSON.
    pub(super) fn latchkey(&self, site: &Site<'_>, arguments: &str) -> anyhow::Result<Value> {
        let mut shell = site.shell(&format!("latchkey {arguments} --json"))?;
        shell.envs(self.clock.variables.clone()).env("LATCHKEY_SECRET", SECRET);
        shell.env("LATCHKEY_ADMIN_TOKEN", self.text("second_operator"));
        Ok(serde_json::from_str(&output(&mut shell).with_context(|| arguments.to_owned())?)?)
    }
}

/// Checks that `whole` has all that is in `part`. It can have more members and more items.
pub(super) fn has(whole: &Value, part: &Value) -> anyhow::Result<()> {
    fn contains(whole: &Value, part: &Value) -> bool {
        match (whole, part) {
            (Value::Object(all), Value::Object(some)) => {
                some.iter().all(|(name, part)| all.get(name).is_some_and(|it| contains(it, part)))
            }
            (Value::Array(all), Value::Array(some)) => {
                some.iter().all(|part| all.iter().any(|it| contains(it, part)))
            }
            _ => whole == part,
        }
    }
    ensure!(contains(whole, part), "{part} is not in {whole}");
    Ok(())
}
