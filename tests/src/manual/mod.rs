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

/// The blocks in `language` between `heading` and the next heading. Use all of them.
///
/// `tests/pages/inventory.py` looks for these calls, so write their arguments as literals.
///
/// # Errors
/// If the page has no such block.
pub fn snippets(page: &str, heading: &str, language: &str) -> anyhow::Result<Vec<String>> {
    let text = std::fs::read_to_string(Path::new(ROOT).join(page)).context(page.to_owned())?;
    let mut lines = text.lines();
    let mut is_in_section = false;
    let mut blocks = Vec::new();

    while let Some(line) = lines.next() {
        if line.starts_with('#') {
            is_in_section = line.trim_start_matches(['#', ' ']).replace('`', "") == heading;
        }
        let Some(block_language) = line.strip_prefix("```") else { continue };
        let content: Vec<_> = lines.by_ref().take_while(|inner| *inner != "```").collect();
        if is_in_section && block_language == language {
            blocks.push(content.join("\n") + "\n");
        }
    }

    ensure!(!blocks.is_empty(), "{page} has no {language} block under `{heading}`");
    Ok(blocks)
}

/// The only block of [`snippets`].
///
/// # Errors
/// If the page has no such block, or several.
pub fn snippet(page: &str, heading: &str, language: &str) -> anyhow::Result<String> {
    let blocks = snippets(page, heading, language)?;
    ensure!(blocks.len() == 1, "{page} has several {language} blocks under `{heading}`");
    Ok(blocks.concat())
}
