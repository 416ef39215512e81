//! Finds routes by how their paths begin, so that a large table need not be searched from top to
//! bottom. Case never counts here. Callers test each result with the route's own matcher.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use regex_lite::Regex;

/// Positions in a list, by their *start*: the text that all their paths begin with.
#[derive(Default)]
pub(crate) struct Starts {
    positions: BTreeMap<Vec<u8>, Vec<usize>>,
    lengths: BTreeSet<usize>,
}

impl Starts {
    pub(crate) fn insert(&mut self, start: &str, position: usize) {
        self.lengths.insert(start.len());
        self.positions.entry(start.as_bytes().to_ascii_lowercase()).or_default().push(position);
    }

    /// The positions whose start begins `path`, in order.
    pub(crate) fn before(&self, path: &str) -> Vec<usize> {
        in_order(self.shorter(&path.as_bytes().to_ascii_lowercase()))
    }

    /// The positions that can have a path which begins with `start`, in order.
    pub(crate) fn around(&self, start: &str) -> Vec<usize> {
        let start = start.as_bytes().to_ascii_lowercase();
        let later =
            self.positions.range::<[u8], _>((Bound::Excluded(&start[..]), Bound::Unbounded));
        let longer = later.take_while(|(other, _)| other.starts_with(&start));
        in_order(self.shorter(&start).chain(longer.map(|(_, positions)| positions)))
    }

    fn shorter(&self, path: &[u8]) -> impl Iterator<Item = &Vec<usize>> {
        self.lengths.range(..=path.len()).filter_map(|length| self.positions.get(&path[..*length]))
    }
}

/// From the start of each item of a list.
impl<T: AsRef<str>> FromIterator<T> for Starts {
    fn from_iter<I: IntoIterator<Item = T>>(starts: I) -> Self {
        let mut all = Self::default();
        for (position, start) in starts.into_iter().enumerate() {
            all.insert(start.as_ref(), position);
        }
        all
    }
}

/// Joins lists of positions, without duplicates.
pub(crate) fn in_order(lists: impl IntoIterator<Item = impl AsRef<[usize]>>) -> Vec<usize> {
    let mut all = Vec::new();
    for list in lists {
        all.extend_from_slice(list.as_ref());
    }
    all.sort_unstable();
    all.dedup();
    all
}

/// A text that each match of a regular expression begins with. It is empty if in doubt.
pub(crate) fn start_of_regex(pattern: &str) -> &str {
    // A `|` in brackets, or after a backslash, has no whole expression before it.
    let mut bars = pattern.match_indices('|');
    let has_alternatives = bars.any(|(offset, _)| Regex::new(&pattern[..offset]).is_ok());
    if has_alternatives || !pattern.is_ascii() || Regex::new(pattern).is_err() {
        return "";
    }

    let pattern = pattern.trim_start_matches("(?i)").trim_start_matches('^');
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || "/-_".contains(sign);
    let rest = pattern.trim_start_matches(is_plain);
    let is_last_optional = rest.starts_with(['?', '*', '{', '+']);
    &pattern[..(pattern.len() - rest.len()).saturating_sub(is_last_optional.into())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_shorter_and_longer_starts_in_any_case() {
        let starts = Starts::from_iter(["/api/Pay", "/api/", "/web", "", "/api/payouts"]);
        assert_eq!(starts.before("/API/pay/1"), [0, 1, 3]);
        assert_eq!(starts.around("/api/p"), [0, 1, 3, 4]);
    }

    #[test]
    fn a_regular_expression_starts_with_what_all_its_matches_have() {
        for (pattern, start) in [
            ("^/api/[0-9]+", "/api/"),
            ("(?i)/api/(pay|refund)", "/api/"),
            ("/orders?", "/order"),
            ("/pay{0,1}", "/pa"),
            ("/pay|/refund", ""),
            ("/pay/(a)|/refund", ""),
            ("/pay/(", ""),
        ] {
            assert_eq!(start_of_regex(pattern), start, "{pattern}");
        }
    }
}
