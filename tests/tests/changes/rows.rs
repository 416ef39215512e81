//! The format of `rows.yaml`.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_tests::manual::ROOT;
use serde::Deserialize;
use serde_json::Value;

use crate::version::Version;

/// The payments before a change, and what their retries get if keys are kept.
pub(crate) const STORED: [(&str, &str); 4] = [
    ("finished", "replay"),
    ("held", "outcome-unknown"),
    ("failed", "next attempt"),
    ("running", "request-in-progress"),
];

/// Changes with the same result: one line of the manual's table.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Group {
    pub(crate) change: String,
    pub(crate) keys: Keys,
    /// What `check --against` finds.
    check: BTreeSet<String>,
    /// Whether it prints a fix that keeps the keys.
    pub(crate) fix: bool,
    /// What `check --envoy` finds.
    pub(crate) check_envoy: Option<String>,
    /// The two files do not show the danger.
    pub(crate) unseen: bool,
    pub(crate) advice: String,
    pub(crate) rows: BTreeMap<String, Row>,
}

/// What happens to stored keys.
#[derive(Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Keys {
    #[default]
    Kept,
    Rejected,
    RunAgain,
}

/// One change. Its values are patches for [`Version::new`].
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Row {
    both: Value,
    pub(crate) old: Value,
    /// A version between the two.
    pub(crate) via: Option<Value>,
    pub(crate) new: Value,
    /// What clients change before `previous` is removed.
    pub(crate) later: Value,
    /// Only `previous` guards these requests, so it has to stay.
    pub(crate) needs_previous: bool,
    /// The error of all retries.
    error: Option<String>,
    /// What single payments of [`STORED`] get instead.
    except: BTreeMap<String, String>,
    newer: Option<String>,
    /// Replaces the group's.
    check: Option<BTreeSet<String>>,
}

/// The result of a rollout.
pub(crate) struct Expected {
    pub(crate) keys: Keys,
    /// For each of [`STORED`].
    pub(crate) retries: [String; 4],
    /// An error that newer payments can get, although stored keys are kept.
    pub(crate) newer: Option<String>,
}

pub(crate) fn groups() -> Vec<Group> {
    let text = std::fs::read_to_string(format!("{ROOT}/tests/tests/changes/rows.yaml")).unwrap();
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{error}"))
}

impl Group {
    pub(crate) fn expected(&self, row: &Row) -> Expected {
        let retries = STORED.map(|(kind, kept)| {
            let usual = match self.keys {
                Keys::Kept => kept,
                Keys::Rejected => row.error.as_deref().expect("the row's error"),
                Keys::RunAgain => "runs",
            };
            row.except.get(kind).map_or(usual, String::as_str).to_owned()
        });
        Expected { keys: self.keys, retries, newer: row.newer.clone() }
    }
}

impl Row {
    pub(crate) fn version(&self, patches: &[&Value]) -> Version {
        Version::new(&[&[&self.both], patches].concat())
    }

    pub(crate) fn check(&self, group: &Group) -> BTreeSet<String> {
        self.check.as_ref().unwrap_or(&group.check).clone()
    }
}

impl Expected {
    pub(crate) fn kept() -> Self {
        Group::default().expected(&Row::default())
    }
}
