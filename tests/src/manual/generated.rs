//! The manual's tables that come from the code. Tests of other packages include this file too.

use std::path::Path;

/// Compares the table after `<!-- generated from SOURCE -->` in a page of `docs/` with these rows. With
/// `LATCHKEY_UPDATE` it writes them instead, so only one test of a program may use a page.
///
/// # Panics
/// If the table differs, or its markers are missing.
#[allow(unreachable_pub, reason = "only public in one package")]
pub fn assert_table<const N: usize>(
    page: &str,
    source: &str,
    head: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) {
    let mut table = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells = row.map(|cell| cell.trim().replace('\n', " ").replace('|', "\\|"));
        table += &format!("| {} |\n", cells.join(" | "));
    }
    assert_generated(page, source, &table);
}

/// The same for any Markdown.
///
/// # Panics
/// If the page has another text there, or its markers are missing.
#[allow(unreachable_pub, reason = "only public in one package")]
pub fn assert_generated(page: &str, source: &str, markdown: &str) {
    let folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let path = folders.map(|folder| folder.join("docs").join(page)).find(|path| path.exists());
    let path = path.expect(page);
    let text = std::fs::read_to_string(&path).expect(page);
    let (start, end) = (format!("<!-- generated from {source} -->\n"), "<!-- end -->");
    let (before, rest) = text.split_once(&start).expect(&start);
    let (written, after) = rest.split_once(end).expect(end);
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::write(path, [before, &start, markdown, end, after].concat()).expect(page);
    } else {
        assert_eq!(written, markdown, "Run this test with LATCHKEY_UPDATE=1 to update {page}");
    }
}
