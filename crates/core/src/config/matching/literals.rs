//! The fixed texts that every match of a path's pattern contains.
//!
//! Running a pattern takes microseconds, and a request meets the patterns of all rules. Most of
//! them differ in a fixed text, so a search for those texts rules them out at once.
//!
//! A wrong "no" would let a payment pass unguarded. So a pattern with any unusual syntax has no
//! fixed texts, and always runs.

use std::str::Bytes;

/// For `/carts/[^/]+/complete`, these are `/carts/` and `/complete`.
#[derive(Clone, Debug)]
pub(super) struct Literals(Vec<Vec<u8>>);

impl Literals {
    /// `pattern` is a valid regular expression.
    pub(super) fn of(pattern: &str) -> Self {
        Self(outside_groups(pattern).unwrap_or_default())
    }

    /// Whether `path` has all texts in their order, in upper or lower case.
    pub(super) fn are_in(&self, path: &[u8]) -> bool {
        self.0.iter().try_fold(path, |rest, literal| after(rest, literal)).is_some()
    }
}

/// What follows the first `literal` in `text`.
fn after<'t>(text: &'t [u8], literal: &[u8]) -> Option<&'t [u8]> {
    let first = literal.first()?;
    memchr::memchr2_iter(first.to_ascii_lowercase(), first.to_ascii_uppercase(), text).find_map(
        |start| {
            let (found, rest) = text.get(start..)?.split_at_checked(literal.len())?;
            found.eq_ignore_ascii_case(literal).then_some(rest)
        },
    )
}

/// The runs of plain characters outside the groups of `pattern`. `None` for unusual syntax.
fn outside_groups(pattern: &str) -> Option<Vec<Vec<u8>>> {
    // A flag such as `(?x)` changes what the characters after it mean.
    let has_flags = pattern.split("(?").skip(1).any(|rest| !rest.starts_with([':', 'P', '<']));
    if has_flags || !pattern.is_ascii() {
        return None;
    }

    let (mut runs, mut run) = (Vec::new(), Vec::new());
    let mut depth = 0_usize;
    let mut bytes = pattern.bytes();
    while let Some(byte) = bytes.next() {
        let mut plain = None;
        match byte {
            b'|' if depth == 0 => return None,
            b'(' => depth += 1,
            b')' => depth = depth.checked_sub(1)?,
            b'[' => skip_class(&mut bytes)?,
            // The character before a repetition may be missing.
            b'?' | b'*' | b'+' | b'{' => {
                run.pop();
                if byte == b'{' {
                    bytes.find(|byte| *byte == b'}')?;
                }
            }
            b'\\' => match bytes.next()? {
                b'd' | b'D' | b'w' | b'W' | b's' | b'S' => {}
                b'<' | b'>' => return None,
                escaped if escaped.is_ascii_punctuation() => plain = Some(escaped),
                _ => return None,
            },
            b'.' | b'^' | b'$' | b'|' => {}
            _ => plain = Some(byte),
        }

        match plain {
            Some(byte) if depth == 0 => run.push(byte),
            Some(_) | None => runs.push(std::mem::take(&mut run)),
        }
    }

    runs.push(run);
    runs.retain(|run| !run.is_empty());
    Some(runs)
}

/// Skips the rest of a class such as `[^/]`. `None` if the class has a bracket in it.
fn skip_class(bytes: &mut Bytes<'_>) -> Option<()> {
    let mut has_member = false;
    loop {
        match bytes.next()? {
            b']' if has_member => return Some(()),
            b'[' | b']' => return None,
            b'^' => {}
            b'\\' => {
                bytes.next()?;
                has_member = true;
            }
            _ => has_member = true,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::config::PathRegex;

    fn texts(pattern: &str) -> Vec<String> {
        Literals::of(pattern).0.into_iter().map(|text| String::from_utf8(text).unwrap()).collect()
    }

    #[test]
    fn templates_and_usual_patterns_have_their_fixed_texts() {
        let template = PathRegex::from_template("/v1/{account}/pay-now/{id}", true).unwrap();
        assert_eq!(texts(template.pattern()), ["/v1/", "/pay-now/"]);
        assert_eq!(texts(r"^/v\d+/(carts|orders)/[0-9a-f]{8}/pays?$"), ["/v", "/", "/", "/pay"]);
    }

    #[test]
    fn a_pattern_with_alternatives_or_unusual_syntax_has_no_fixed_texts() {
        for pattern in ["/a|/b", "(?x) /a # b", r"/\x41", "/[]a]b", "/[[:alpha:]]b", "/é?"] {
            assert!(texts(pattern).is_empty(), "{pattern}");
        }
    }

    const TOKENS: &[&str] = &[
        "a", "a", "B", "/", "/", "ab", "1", "?", "*", "+", "{0,1}", "{1}", "|", "(", ")", "(a|/)",
        "(?:b)", "(?i)", "(?x)", " ", "[", "]", "[^/]", "[a|(]", r"[\]a]", "^", "$", ".", r"\.",
        r"\d", r"\b", r"\<", r"\x61", r"\(", "}", "-",
    ];

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(3000))]

        #[test]
        fn every_path_that_a_pattern_matches_has_its_fixed_texts(
            tokens in proptest::collection::vec(select(TOKENS), 1..6),
        ) {
            let pattern = tokens.concat();
            let Ok(compiled) = PathRegex::new(&pattern, true) else { return Ok(()) };
            let letters = ["", "a", "b", "/", "1", "."];
            for number in 0..letters.len().pow(3) {
                let path = [number % 6, number / 6 % 6, number / 36].map(|at| letters[at]).concat();
                let is_ruled_out = !Literals::of(&pattern).are_in(path.as_bytes());
                prop_assert!(!(is_ruled_out && compiled.regex.is_match(&path)), "{pattern} {path}");
            }
        }
    }
}
