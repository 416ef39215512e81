//! The workspace's crates, their test programs and their dependencies, from `cargo metadata`.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::command::{cargo, output};
use crate::test::tiers::{DOC, UNIT};
use crate::{Outcome, fail};

/// Cargo does not know these dependencies: the first crate embeds or starts the second.
const HIDDEN_DEPENDENCIES: [(&str, &str); 5] = [
    ("latchkey", "latchkey-dashboard"),
    ("latchkey", "latchkey-plugin"),
    ("latchkey-deploy-tests", "latchkey"),
    ("latchkey-tests", "latchkey"),
    ("latchkey-tests", "latchkey-dist"),
];

pub(super) struct Crates(pub(super) Vec<Crate>);

pub(super) struct Crate {
    pub(super) name: String,
    /// From the repository's root, like all paths here.
    pub(super) folder: PathBuf,
    /// Also those that only its tests or its build need.
    dependencies: Vec<String>,
    pub(super) programs: Vec<Program>,
}

/// A program of `xtask/tiers.txt`.
pub(super) struct Program {
    pub(super) name: String,
    /// Its own file or folder. `unit` and `doc` have none, because they are among the crate's sources.
    source: Option<PathBuf>,
}

// === impl Crates ===

impl Crates {
    pub(super) fn read() -> Outcome<Self> {
        let printed = output(cargo()?.args(["metadata", "--no-deps", "--format-version=1"]))
            .ok_or_else(|| fail!("`cargo metadata` has failed. Run it to see why"))?;
        let metadata: Value = serde_json::from_str(&printed)
            .map_err(|error| fail!("cannot read the output of `cargo metadata`: {error}"))?;

        let root = Path::new(text(&metadata["workspace_root"]));
        Ok(Self(items(&metadata["packages"]).map(|package| Crate::new(package, root)).collect()))
    }

    /// The innermost crate whose folder has this file.
    pub(super) fn owner_of(&self, file: &Path) -> Option<&Crate> {
        let around = self.0.iter().filter(|it| file.starts_with(&it.folder));
        around.max_by_key(|it| it.folder.components().count())
    }

    /// All other crates that depend on `changed`, directly or not.
    pub(super) fn dependents_of(&self, changed: &Crate) -> Vec<&Crate> {
        let mut dependents = Vec::new();
        let mut remaining: Vec<_> = self.0.iter().filter(|it| it.name != changed.name).collect();
        let mut to_visit = vec![&changed.name];
        while let Some(name) = to_visit.pop() {
            for dependent in remaining.extract_if(.., |it| it.dependencies.contains(name)) {
                to_visit.push(&dependent.name);
                dependents.push(dependent);
            }
        }
        dependents
    }
}

// === impl Crate ===

impl Crate {
    fn new(package: &Value, root: &Path) -> Self {
        let name = text(&package["name"]);
        let path = |value| {
            let path = Path::new(text(value));
            path.strip_prefix(root).unwrap_or(path).to_owned()
        };
        let mut folder = path(&package["manifest_path"]);
        folder.pop();

        let declared = items(&package["dependencies"]).map(|dependency| text(&dependency["name"]));
        let hidden = HIDDEN_DEPENDENCIES.into_iter().filter(|(user, _)| *user == name);
        let dependencies =
            declared.chain(hidden.map(|(_, used)| used)).map(str::to_owned).collect();

        let mut programs = Vec::new();
        for target in items(&package["targets"]) {
            if target["kind"][0] == "test" {
                let mut source = path(&target["src_path"]);
                if source.ends_with("main.rs") {
                    source.pop();
                }
                programs.push(Program { name: text(&target["name"]).into(), source: Some(source) });
            } else if target["test"] == true {
                programs.push(Program { name: UNIT.into(), source: None });
            }
            if target["doctest"] == true {
                programs.push(Program { name: DOC.into(), source: None });
            }
        }
        Self { name: name.to_owned(), folder, dependencies, programs }
    }

    /// The test program that this file is a part of.
    pub(super) fn program_with(&self, file: &Path) -> Option<&str> {
        let has_file = |program: &&Program| {
            program.source.as_ref().is_some_and(|source| file.starts_with(source))
        };
        self.programs.iter().find(has_file).map(|program| program.name.as_str())
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
