//! Reads and applies a route's path rewrite, so that `latchkey check` can compare the paths that
//! upstreams get.

use std::cell::OnceCell;

use regex_lite::Regex;

use crate::node::Node;
use crate::read::start_of_regex;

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
        /// How each path begins in which `regex` has matched. Empty if it can match in the middle.
        start: &'a str,
        /// Some texts that `regex` matches.
        texts: OnceCell<Vec<String>>,
    },
}

impl<'a> Rewrite<'a> {
    /// `None` if the route does not forward, or if this check cannot follow its rewrite.
    pub(super) fn of(node: &Node<'a>) -> Option<Self> {
        let action = node.get("route")?;
        if let Some(start) = action.text("prefix_rewrite").filter(|start| !start.is_empty()) {
            let prefix = node.text("match.prefix").or(node.text("match.path_separated_prefix"));
            return Some(Self::Start { replaced: prefix.map(str::len), start });
        }

        if let Some(pattern) = action.text("regex_rewrite.pattern.regex") {
            // Envoy writes a group as `\1`, and our library as `${1}`, for which a plain `$` is
            // `$$`.
            let written = action.text("regex_rewrite.substitution").unwrap_or_default();
            let mut substitution = written.replace('$', "$$");
            for group in 0..=9 {
                substitution =
                    substitution.replace(&format!("\\{group}"), &format!("${{{group}}}"));
            }
            let regex = Regex::new(pattern).ok()?;
            let is_anchored = pattern.starts_with('^') && !start_of_regex(pattern).is_empty();
            let start = written.split('\\').next().filter(|_| is_anchored).unwrap_or_default();
            return Some(Self::Regex { regex, substitution, start, texts: OnceCell::new() });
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
}
