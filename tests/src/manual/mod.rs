//! The README and the manual, for tests that do what they say.

pub mod generated;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

/// The folder of the README.
pub const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// All pages, with their texts.
///
/// # Errors
/// If one is unreadable.
pub fn pages() -> anyhow::Result<Vec<(PathBuf, String)>> {
    let mut pages = Vec::new();
    for entry in std::fs::read_dir(ROOT)?.chain(std::fs::read_dir(Path::new(ROOT).join("docs"))?) {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "md") {
            let text = std::fs::read_to_string(&path)?;
            pages.push((path, text));
        }
    }
    Ok(pages)
}

/// The blocks of shell commands between `heading` and the next heading.
///
/// # Errors
/// If the heading is missing, or has no commands.
pub fn commands<'a>(page: &'a str, heading: &str) -> anyhow::Result<Vec<&'a str>> {
    let found = page.split_once(&format!("## {heading}\n"));
    let (_, rest) = found.with_context(|| format!("no heading `{heading}`"))?;
    let blocks = rest.split("\n##").next().unwrap_or_default().split("```sh\n").skip(1);
    let blocks: Vec<_> = blocks.filter_map(|it| it.split("```").next()).collect();
    ensure!(!blocks.is_empty(), "no commands under `{heading}`");
    Ok(blocks)
}
