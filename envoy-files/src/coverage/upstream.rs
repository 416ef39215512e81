//! Applies and reverses a route's path rewrite, so that `latchkey check` can compare the paths that
//! upstreams get.

use std::cell::OnceCell;

use regex_lite::Regex;

use super::listener::Probed;
use crate::read::examples;

/// How a route changes paths.
pub(super) enum Rewrite<'a> {
    None,
    /// `prefix_rewrite`.
    Start {
        /// How many bytes it replaces. `None` for the whole path.
        replaced: Option<usize>,
        start: &'a str,
    },
    /// `regex_rewrite`.
    Regex {
        regex: Regex,
        substitution: String,
        /// Some texts that `regex` matches.
        texts: OnceCell<Vec<String>>,
    },
}

impl<'a> Rewrite<'a> {
    /// `None` if the route does not forward, or if this check cannot follow its rewrite.
    pub(super) fn of(route: &Probed<'a>) -> Option<Self> {
        let node = &route.route.node;
        let action = node.get("route")?;
        if let Some(start) = action.text("prefix_rewrite").filter(|start| !start.is_empty()) {
            let prefix = node.text("match.prefix").or(node.text("match.path_separated_prefix"));
            return Some(Self::Start { replaced: prefix.map(str::len), start });
        }

        if let Some(pattern) = action.text("regex_rewrite.pattern.regex") {
            // Envoy writes a group as `\1`, and our library as `${1}`, for which a plain `$` is
            // `$$`.
            let mut substitution =
                action.text("regex_rewrite.substitution").unwrap_or_default().replace('$', "$$");
            for group in 0..=9 {
                substitution =
                    substitution.replace(&format!("\\{group}"), &format!("${{{group}}}"));
            }
            let regex = Regex::new(pattern).ok()?;
            return Some(Self::Regex { regex, substitution, texts: OnceCell::new() });
        }

        let unknown = ["path_rewrite_policy", "path_rewrite"];
        unknown.iter().all(|field| action.get(field).is_none()).then_some(Self::None)
    }

    pub(super) fn apply(&self, path: &str) -> String {
        match self {
            Self::None => path.to_owned(),
            Self::Start { replaced, start } => {
                let rest = replaced.and_then(|bytes| path.get(bytes..)).unwrap_or_default();
                format!("{start}{rest}")
            }
            Self::Regex { regex, substitution, .. } => {
                regex.replace_all(path, substitution.as_str()).into_owned()
            }
        }
    }

    /// How all paths begin that the route sends.
    pub(super) const fn start(&self, route: &Probed<'a>) -> &'a str {
        match self {
            Self::None => route.start,
            Self::Start { start, .. } => start,
            Self::Regex { .. } => "",
        }
    }

    /// Paths of the route that become `upstream`. For a regular expression, there may be more.
    pub(super) fn sources(&self, route: &Probed<'_>, upstream: &str) -> Vec<String> {
        let mut paths = vec![upstream.to_owned()];
        if !matches!(self, Self::None) {
            paths.extend(self.guess_sources(route, upstream));
        }
        paths.retain(|path| route.has_path(path) && self.apply(path) == upstream);
        paths
    }

    /// Paths that a rewrite may turn into `upstream`: each known beginning of a path, joined to
    /// each ending of `upstream`. The caller keeps only the guesses that prove right.
    fn guess_sources(&self, route: &Probed<'_>, upstream: &str) -> Vec<String> {
        let mut starts = vec![route.start];
        let mut spliced = Vec::new();
        if let Self::Regex { regex, substitution, texts } = self {
            starts.push(literal_start(regex.as_str()));
            starts.extend(route.route.node.text("match.safe_regex.regex").map(literal_start));
            let texts =
                texts.get_or_init(|| examples::matched_by(regex.as_str()).unwrap_or_default());
            starts.extend(texts.iter().map(String::as_str));
            spliced = undo_in_middle(upstream, substitution, texts);
        }

        let mut paths = Vec::new();
        for (head, end) in
            (0..=upstream.len()).filter_map(|offset| upstream.split_at_checked(offset))
        {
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
