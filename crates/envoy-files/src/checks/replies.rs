//! `latchkey check`: whether `local_reply_config` rewrites the filter's responses, which are local
//! replies to Envoy.

use super::{Case, Findings, Lint};
use crate::node::Node;

/// An expression that matches the filter's responses and replays, and no others.
pub(crate) const OWN_REPLIES: &str = "response.code_details.startsWith('latchkey_')";

/// The parts of a response that a mapper can replace.
const REPLACED: [&str; 3] = ["status_code", "body", "body_format_override"];

/// Whether the filter's responses match an access log filter, by which a mapper selects replies.
/// Ordered from the least to the most likely.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Never,
    Unknown,
    May,
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let Some(config) = case.guard.manager.node.get("local_reply_config") else { return };
    let instead =
        "only mappers with a response_flag_filter, which never match Latchkey's responses";

    if let Some(format) = config.get("body_format") {
        let what = "body_format replaces the body of every local reply";
        found.add(Lint::RepliesRewritten, case.place(format.path()), what, instead);
    }

    for mapper in mappers_for_our_replies(&case.guard.manager.node) {
        let replaced: Vec<&str> =
            REPLACED.into_iter().filter(|field| mapper.get(field).is_some()).collect();
        if replaced.is_empty() {
            continue;
        }
        let replaced = replaced.join(", ");
        match mapper.get("filter").map_or(Fit::May, |filter| fit(&filter)) {
            Fit::Never => {}
            Fit::Unknown => {
                let what =
                    format!("a mapper that may match Latchkey's responses replaces {replaced}");
                found.add(Lint::NotJudged, case.place(mapper.path()), what, instead);
            }
            Fit::May => {
                let what =
                    format!("a mapper that matches Latchkey's responses replaces {replaced}");
                found.add(Lint::RepliesRewritten, case.place(mapper.path()), what, instead);
            }
        }
    }
}

/// The mappers of a connection manager that may get the filter's responses.
pub(crate) fn mappers_for_our_replies<'a>(manager: &Node<'a>) -> Vec<Node<'a>> {
    let mut mappers = Vec::new();
    for mapper in manager.items("local_reply_config.mappers") {
        let takes_all =
            mapper.text("filter.extension_filter.typed_config.expression") == Some(OWN_REPLIES);
        let changes =
            REPLACED.iter().chain(&["headers_to_add"]).any(|field| mapper.get(field).is_some());
        if changes && mapper.get("filter").is_none_or(|filter| fit(&filter) != Fit::Never) {
            mappers.push(mapper);
        }
        // Envoy uses the first mapper that matches, so later ones get none of our responses.
        if takes_all {
            break;
        }
    }
    mappers
}

/// Whether the filter's responses match. An `and_filter` matches at most as its weakest part.
fn fit(filter: &Node<'_>) -> Fit {
    if let Some(flags) = filter.get("response_flag_filter") {
        // Without a list it matches any flag. Latchkey's responses have none.
        return if flags.texts("flags").contains(&"-") { Fit::May } else { Fit::Never };
    }
    if filter.get("and_filter").is_some() {
        return filter.items("and_filter.filters").iter().map(fit).min().unwrap_or(Fit::May);
    }
    if filter.get("or_filter").is_some() {
        return filter.items("or_filter.filters").iter().map(fit).max().unwrap_or(Fit::May);
    }
    let unknown = ["extension_filter", "metadata_filter"];
    if unknown.iter().any(|field| filter.get(field).is_some()) { Fit::Unknown } else { Fit::May }
}
