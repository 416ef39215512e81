//! The manual stays short enough to read.

use latchkey_tests::manual::pages;

const WORDS_MAX: usize = 15_000;

/// Counts as `wc -w` does, without the rows of generated tables.
fn words(page: &str) -> usize {
    let mut is_generated = false;
    let written = page.lines().filter(|line| {
        let is_generated_row = is_generated && line.starts_with('|');
        is_generated = is_generated_row || line.starts_with("<!-- generated ");
        !is_generated_row
    });
    written.flat_map(str::split_whitespace).count()
}

#[test]
fn the_manual_is_within_its_word_limit() -> anyhow::Result<()> {
    let mut pages = pages()?;
    pages.retain(|(path, _)| !path.ends_with("CHANGELOG.md") && !path.ends_with("SECURITY.md"));
    let count: usize = pages.iter().map(|(_, text)| words(text)).sum();
    assert!(count <= WORDS_MAX, "the manual has {count} words. Shorten it to {WORDS_MAX}");
    Ok(())
}

#[test]
fn only_generated_rows_are_left_out() {
    assert_eq!(words("<!-- generated -->\n| a |\n| b |\n<!-- end -->\n| c |\ntext"), 10);
}
