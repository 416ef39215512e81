//! Finds the open keys that have a search text as a whole name. It takes one pass over the keys,
//! however many texts there are.

use std::collections::{BTreeSet, HashMap};

use latchkey_api::keys::{IDENTITY_DIGITS_MIN, KeySummary};

use super::terms::SearchTerms;

/// For each of `searches`, the keys among `open` that it [names](SearchTerms::names).
pub(super) fn named<'k>(
    searches: &[&SearchTerms<'_>],
    open: &[&'k KeySummary],
) -> Vec<Vec<&'k KeySummary>> {
    let mut searches_by_name = HashMap::<String, Vec<usize>>::new();
    for (index, terms) in searches.iter().enumerate() {
        for name in possible_names(terms) {
            searches_by_name.entry(name.to_lowercase()).or_default().push(index);
        }
    }

    let mut named = vec![Vec::new(); searches.len()];
    for key in open {
        let mut candidates = BTreeSet::<usize>::new();
        for name in names_of(key) {
            candidates.extend(searches_by_name.get(&name.to_lowercase()).into_iter().flatten());
        }
        for index in candidates {
            if searches[index].names(key) {
                named[index].push(*key);
            }
        }
    }
    named
}

/// If the text is a whole name of a key, one of these is among the [`names_of`] that key, apart
/// from case.
fn possible_names<'t>(terms: &'t SearchTerms<'_>) -> Vec<&'t str> {
    let mut names: Vec<_> = terms.keys.iter().map(String::as_str).collect();
    names.extend(terms.lower.get(..IDENTITY_DIGITS_MIN));
    names.extend(terms.text.split_once(':').map(|(_, order)| order));
    names
}

fn names_of(key: &KeySummary) -> [&str; 5] {
    let first_digits = &key.identity[..IDENTITY_DIGITS_MIN];
    [&key.label, &key.key, &key.upstream_key, &key.request_id, first_digits]
}
