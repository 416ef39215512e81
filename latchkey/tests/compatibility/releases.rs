//! Reads what the releases in `tests/released` offered.

use std::fs;
use std::path::Path;

use super::facts::{Facts, missing, unexplained};
use super::{FILES, facts, read, root};

/// The releases with whole copies of the [`FILES`], oldest first.
const WHOLE: [&str; 4] = ["ee00a7c", "0e6f6bf", "0.2.0", "0.3.0"];

/// What later releases have in the place of the [`FILES`]: a line for each fact that no earlier release has.
pub(super) const NEW_FACTS: [&str; 4] =
    ["openapi.txt", "filter.schema.txt", "commands.txt", "names.txt"];

pub(super) struct Release {
    pub(super) facts: Facts,
    exceptions: String,
}

impl Release {
    fn in_folder(folder: &Path, facts: Facts) -> Self {
        let exceptions = fs::read_to_string(folder.join("exceptions.txt")).unwrap_or_default();
        Self { facts, exceptions }
    }
}

/// Oldest first.
pub(super) fn all() -> Vec<Release> {
    let released = root().join("tests/released");
    let mut releases = Vec::new();
    for folder in WHOLE.map(|name| released.join(name)) {
        let files = FILES.map(|name| read(folder.join(name)));
        releases.push(Release::in_folder(&folder, facts(&files)));
    }
    let mut later = Vec::new();
    for entry in fs::read_dir(&released).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let version: Result<Vec<u32>, _> = name.split('.').map(str::parse).collect();
        if let Ok(version) = version
            && !WHOLE.contains(&name.as_str())
        {
            later.push((version, released.join(name)));
        }
    }
    later.sort();
    for (_, folder) in later {
        let lines = NEW_FACTS.map(|name| read(folder.join(name))).concat();
        releases.push(Release::in_folder(&folder, lines.lines().map(str::to_owned).collect()));
    }
    releases
}

/// The facts of `releases` that are no longer true, and have no exception.
///
/// An exception counts for its own release and all earlier ones. So a fact needs only one, however many
/// releases had it.
pub(super) fn lost(releases: &[Release], today: &Facts, manual: &str) -> Facts {
    let mut lost = Facts::new();
    for release in releases {
        lost.extend(missing(&release.facts, today));
        lost = unexplained(lost, &release.exceptions, manual);
    }
    lost
}

#[test]
fn an_exception_counts_for_earlier_releases_but_not_for_later_ones() {
    let wide = || Facts::from(["latchkey keys list --wide".to_owned()]);
    let release = |exceptions: &str| Release { facts: wide(), exceptions: exceptions.to_owned() };
    let lost_with = |releases: [Release; 2]| lost(&releases, &Facts::new(), "`--wide` is gone");
    assert!(lost_with([release(""), release("list `--wide`")]).is_empty());
    assert_eq!(lost_with([release("list `--wide`"), release("")]), wide());
}
