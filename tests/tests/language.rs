//! Users read plain modern English. This test finds phrases that are not, and says what to write.
//!
//! It reads the documentation, the files to copy, and the strings, comments and function names of the sources.

use std::fs;
use std::path::{Path, PathBuf};

/// What users must not read, and what to write instead. `|` separates phrases.
const PHRASES: &[(&str, &str)] = &[
    ("somebody|someone|anybody|everybody|whoever", "you, an operator, all clients"),
    ("nobody|no one", "not, no client"),
    ("is told|are told|was told|were told|be told", "gets, receives, sees"),
    ("tell of|tells of", "describe, mention"),
    ("came of it|came of each|became of|becomes of|become of", "result, outcome"),
    ("there is no such|there are no such", "does not exist, not found"),
    ("that there is|that there are|there is not|there are not", "exists, unknown, missing"),
    ("that is none|this is none|is none or", "invalid"),
    ("anew", "again"),
    ("beside", "next to, as well as"),
    ("by itself|by themselves", "alone, automatically"),
    ("whereof|thereof|wherein|therein|hitherto|lest", "of which, in which, so far, so that"),
    ("whom", "its, their, with"),
    ("so old|so long ago", "older than"),
    ("by force", "force"),
    ("when unknown", "if the outcome is unknown"),
    ("half of all within|99 of 100 within", "p50, p99"),
    ("is forgotten|are forgotten|forgotten in|forgets", "expires, is deleted"),
    ("all is well", "all clear"),
    ("goes on being|go on being", "is retried, continues"),
    ("heard of|heard from", "seen"),
    ("of ours", "Latchkey's"),
    ("is refused|are refused", "is rejected"),
    ("has to look|have to look|has looked|wait for a person", "needs a decision"),
    ("in vain|for ever", "without effect, forever"),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// The files in `folder` with one of these extensions.
fn files(folder: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, extensions));
        } else if path.extension().is_some_and(|it| extensions.iter().any(|known| it == *known)) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// The comments and function names of a source, and its strings unless they are a test's data.
fn prose(source: &str, is_test: bool) -> String {
    let tests =
        if is_test { 0 } else { source.find("#[cfg(test)]\nmod tests {").unwrap_or(usize::MAX) };
    let (mut text, mut at) = (String::new(), 0);
    while let Some(first) = source[at..].chars().next() {
        let rest = &source[at..];
        let line = rest.find('\n').unwrap_or(rest.len());
        // How much to step over, and which part of it users read.
        let (length, read) = if rest.starts_with("//") {
            (line, rest[..line].trim_start_matches(['/', '!']))
        } else if let Some(name) = rest.strip_prefix("fn ") {
            let name = name.split(['(', '<', '\n']).next().unwrap();
            text += &format!(" | {} | ", name.replace('_', " "));
            (3 + name.len(), "")
        } else if rest.starts_with("'\"'") || rest.starts_with("'\\\"'") {
            (rest[2..].find('\'').unwrap() + 3, "")
        } else if first == '"' {
            let before = source[..at].trim_end_matches('#');
            let mut end = 1;
            if before.ends_with('r') {
                let quote = format!("\"{}", "#".repeat(at - before.len()));
                end += rest[1..].find(&quote).unwrap();
            } else {
                while rest.as_bytes()[end] != b'"' {
                    end += if rest.as_bytes()[end] == b'\\' { 2 } else { 1 };
                }
            }
            if at < tests {
                (end + 1, &rest[..end])
            } else {
                text.extend(rest[..end].matches('\n'));
                (end + 1, "")
            }
        } else {
            (first.len_utf8(), if first == '\n' { "\n" } else { "" })
        };
        text.push_str(&read.replace("\\n", " ").replace('"', " | ").replace("\\\n", "\n"));
        at += length;
    }
    text
}

/// The words of a text in lower case, with the numbers of their lines.
///
/// A mark that stands alone is an empty word, unless it only begins a comment: no phrase
/// continues in the next cell of a table.
fn words(text: &str) -> Vec<(usize, String)> {
    let mut words = Vec::new();
    for (line, text) in text.lines().enumerate() {
        for word in text.split_whitespace().filter(|word| *word != "#") {
            let word = word.trim_matches(|c: char| !c.is_alphanumeric()).to_lowercase();
            words.push((line + 1, word));
        }
    }
    words
}

/// The old phrases in a text: the line, the phrase, and what to write instead.
fn old_phrases(text: &str) -> Vec<(usize, &'static str, &'static str)> {
    let words = words(text);
    let mut found = Vec::new();
    for (phrases, instead) in PHRASES.iter().copied() {
        for phrase in phrases.split('|') {
            let parts: Vec<_> = phrase.split(' ').collect();
            let here = words
                .windows(parts.len())
                .filter(|here| here.iter().zip(&parts).all(|((_, word), part)| word == part));
            found.extend(here.map(|here| (here[0].0, phrase, instead)));
        }
    }
    found.sort_unstable();
    found
}

#[test]
fn users_read_plain_english() {
    let root = root();
    let mut texts: Vec<_> = ["README.md", "CONTRIBUTING.md"].map(|name| root.join(name)).into();
    // The JSON files there are generated from comments, so these are read too.
    texts.extend(files(&root.join("docs"), &["md", "json", "svg"]));
    texts.extend(files(&root.join("deploy"), &["yaml", "json"]));
    let folders = [
        "admin-api",
        "core",
        "dashboard",
        "latchkey",
        "libraries",
        "plugin",
        "state",
        "tests",
        "xtask",
    ];
    let sources = folders.iter().flat_map(|folder| files(&root.join(folder), &["rs"]));
    let mut report = String::new();
    for path in texts.into_iter().chain(sources) {
        let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
        let mut text = fs::read_to_string(&path).unwrap();
        if name.ends_with(".rs") {
            text = prose(&text, name.contains("/tests") || name.contains("/fuzz/"));
        }
        for (line, phrase, instead) in old_phrases(&text) {
            report.push_str(&format!("{name}:{line}: \"{phrase}\". Write: {instead}\n"));
        }
    }
    assert!(report.is_empty(), "old phrases:\n{report}");
}

#[test]
fn strings_comments_and_names_are_read_and_phrases_can_span_lines() {
    let source = r##"
        // anew
        let quote = '"'; // beside
        let text = "A client is \
            told"; let other = r#"say "anew""#;
        fn whoever_pays() {}
    "##;
    let found = |is_test| -> Vec<_> {
        old_phrases(&prose(source, is_test))
            .iter()
            .map(|(line, phrase, _)| (*line, *phrase))
            .collect()
    };
    assert_eq!(found(true), [(2, "anew"), (3, "beside"), (6, "whoever")]);
    assert_eq!(found(false)[2..4], [(4, "is told"), (5, "anew")]);
    assert_eq!(old_phrases("| is | told |"), []);
}
