//! `latchkey check --against`: builds example values for the request parts that `match.when` reads,
//! such as headers, and finds renamed path parameters (*pieces*), such as `{cart}`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use latchkey_core::config::{Match, Part, PathMatch};
use latchkey_core::http::condition::{Choice, Condition};
use regex_lite::RegexBuilder;

const EXAMPLES_MAX: usize = 4096;

/// Stands for text that no condition names.
const OTHER: &str = "…";

/// The parts that an example request has, with their values.
pub(super) type Values<'a> = Vec<(&'a Part, String)>;

/// Maps the old name of each renamed path parameter to its new name, or to "" if the new rule does
/// not capture it.
pub(super) type Renamed = BTreeMap<String, String>;

/// An example for each kind of request that the conditions tell apart. `None` if there are too
/// many.
pub(super) fn examples<'a>(conditions: &[&'a Condition]) -> Option<Vec<Values<'a>>> {
    let mut parts = BTreeMap::new();
    for (part, choices) in conditions.iter().flat_map(|condition| &condition.parts) {
        let (_, values) = parts.entry(part.to_string()).or_insert((part, BTreeSet::new()));
        values.insert(OTHER.to_owned());
        values.extend(choices.iter().filter_map(|choice| match choice {
            Choice::Text(text) | Choice::Number(text) => Some(text.clone()),
            Choice::Prefix(prefix) => Some(format!("{prefix}{OTHER}")),
            Choice::Contains(text) => Some(format!("{OTHER}{text}{OTHER}")),
            Choice::Present(_) => None,
        }));
    }

    // Build every combination. Each part is either absent, or has one of its values.
    let mut examples = vec![Values::new()];
    for (part, values) in parts.into_values() {
        if examples.len() * (values.len() + 1) > EXAMPLES_MAX {
            return None;
        }
        for without in examples.clone() {
            examples.extend(
                values.iter().map(|value| [&without[..], &[(part, value.clone())]].concat()),
            );
        }
    }
    Some(examples)
}

/// Whether a request with these values meets the condition: each part matches one of its choices.
pub(super) fn fit(values: &Values<'_>, condition: &Condition) -> bool {
    condition.parts.iter().all(|(part, choices)| {
        let value = values.iter().find(|(own, _)| *own == part).map(|(_, value)| value);
        choices.iter().any(|choice| match choice {
            Choice::Text(text) | Choice::Number(text) => value == Some(text),
            Choice::Prefix(prefix) => value.is_some_and(|value| value.starts_with(prefix)),
            Choice::Contains(text) => value.is_some_and(|value| value.contains(text)),
            Choice::Present(is_present) => value.is_some() == *is_present,
        })
    })
}

/// Finds renamed path parameters. Keys and orders are stored by a parameter's value, so
/// `/carts/{cart}` can safely become `/carts/{id}`.
pub(super) fn renamed(old: &Match, new: &Match, path: &str) -> Renamed {
    let mut renamed = Renamed::new();
    if old.paths != new.paths
        && let Some(before) = pieces(old, path)
        && let Some(after) = pieces(new, path)
    {
        for (name, range) in before.into_iter().filter(|piece| !after.contains(piece)) {
            let same = after.iter().find(|(_, other)| *other == range);
            renamed.insert(name, same.map(|(name, _)| name.clone()).unwrap_or_default());
        }
    }
    renamed
}

/// The name and byte range of each parameter in `path`, by the first pattern that matches.
fn pieces(matches: &Match, path: &str) -> Option<Vec<(String, Range<usize>)>> {
    matches.paths.iter().find_map(|listed| {
        let PathMatch::Regex(listed) = listed else { return None };
        let mut builder = RegexBuilder::new(&format!("^(?:{})/?$", listed.pattern()));
        let regex = builder.case_insensitive(matches.ignore_case).build().ok()?;
        let groups = regex.captures(path)?;
        let piece = |name: &str| Some((name.to_owned(), groups.name(name)?.range()));
        Some(regex.capture_names().flatten().filter_map(piece).collect())
    })
}
