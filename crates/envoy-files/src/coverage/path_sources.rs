//! Reverses a route's path rewrite for `latchkey check`: finds the paths that a client can send so
//! that the upstream gets a given path.

use super::listener::{Probed, starts_alike};
use super::path_rewrite::Rewrite;
use crate::read::examples;

impl<'a> Rewrite<'a> {
    /// Each path that the route sends begins with one of these.
    pub(super) const fn starts(&self, route: &Probed<'a>) -> [&'a str; 2] {
        match self {
            Self::None => [route.choice.start; 2],
            Self::Start { start, .. } => [*start; 2],
            // A path without a match stays as it is.
            Self::Regex { start, .. } => [*start, route.choice.start],
        }
    }

    /// Paths of the route that become `upstream`. For a regular expression, there may be more.
    pub(super) fn sources(&self, route: &Probed<'a>, upstream: &str) -> Vec<String> {
        if !self.starts(route).iter().any(|start| starts_alike(start, upstream)) {
            return Vec::new();
        }

        let mut paths = vec![upstream.to_owned()];
        if !matches!(self, Self::None) {
            paths.extend(self.guess_sources(route, upstream));
        }
        paths.retain(|path| {
            starts_alike(path, route.choice.start)
                && self.apply(path) == upstream
                && route.has_path(path)
        });
        paths
    }

    /// Paths that a rewrite may turn into `upstream`: each known beginning of a path, joined to
    /// each ending of `upstream`. The caller keeps only the guesses that prove right.
    fn guess_sources(&self, route: &Probed<'_>, upstream: &str) -> Vec<String> {
        let mut starts = vec![route.start];
        let mut spliced = Vec::new();
        if let Self::Regex { regex, substitution, texts, .. } = self {
            starts.push(literal_start(regex.as_str()));
            starts.extend(route.route.node.text("match.safe_regex.regex").map(literal_start));
            let texts =
                texts.get_or_init(|| examples::matched_by(regex.as_str()).unwrap_or_default());
            starts.extend(texts.iter().map(String::as_str));
            spliced = undo_in_middle(upstream, substitution, texts);
        }

        // After a rewrite of the route's prefix, only one ending is possible.
        let offsets = match self {
            Self::Start { replaced: Some(bytes), start } if *bytes == route.start.len() => {
                start.len()..=start.len()
            }
            Self::None | Self::Start { .. } | Self::Regex { .. } => 0..=upstream.len(),
        };

        let mut paths = Vec::new();
        for (head, end) in offsets.filter_map(|offset| upstream.split_at_checked(offset)) {
            // Skip guesses that glue two words together. A rewrite of `/orders` to `/` does turn
            // `/orderspayments` into `/payments`, but no client sends that.
            let joins_words = |start: &str| {
                head.ends_with('/')
                    && !start.ends_with('/')
                    && end.starts_with(char::is_alphanumeric)
            };
            let starts = starts.iter().filter(|start| !joins_words(start));
            paths.extend(starts.map(|start| format!("{start}{end}")));
        }

        paths.extend(route.taken.first().map(|(request, _)| request.path.clone()));
        paths.extend(spliced);
        paths
    }
}

/// Guesses for a pattern that matches in the middle of a path: `upstream` with one occurrence of
/// `substitution` replaced by one of the `texts` that the pattern matches.
fn undo_in_middle(upstream: &str, substitution: &str, texts: &[String]) -> Vec<String> {
    let mut paths = Vec::new();
    for (offset, _) in upstream.match_indices(substitution) {
        let head = &upstream[..offset];
        let end = &upstream[offset + substitution.len()..];
        let splits_word = !substitution.ends_with('/') && end.starts_with(char::is_alphanumeric);
        if !splits_word {
            paths.extend(texts.iter().map(|text| format!("{head}{text}{end}")));
        }
    }
    paths
}

/// The text before the first special character of a regular expression.
fn literal_start(pattern: &str) -> &str {
    let mut parts =
        pattern.trim_start_matches('^').split(|character| r"\.+*?()|[{$".contains(character));
    parts.next().unwrap_or_default()
}
