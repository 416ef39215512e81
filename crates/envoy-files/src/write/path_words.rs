//! `envoy-config --for`: finds the path words and methods by which a script in the manifests can
//! tell that a request matches no rule.

use std::collections::BTreeSet;

use latchkey_core::config::{Config, OnUnmatched, PathMatch, RuleMode};

/// One word from each path that an enforcing rule guards: `/v1/payments` gives `payments`. `None`
/// if a request with any path can be guarded.
///
/// Every spelling of a guarded path, in lower case, contains one of these words or a `%` escape.
pub(super) fn path_words(config: &Config) -> Option<BTreeSet<String>> {
    let enforcing = config.rules.iter().filter(|rule| rule.mode == RuleMode::Enforce);
    if config.on_unmatched != OnUnmatched::Pass
        || enforcing.clone().any(|rule| rule.matches.paths.is_empty())
    {
        return None;
    }
    enforcing.flat_map(|rule| &rule.matches.paths).map(longest_word).collect()
}

/// The safe methods that no rule guards.
pub(super) fn unguarded_methods(config: &Config) -> Vec<&'static str> {
    let guarded = config.rules.iter().flat_map(|rule| &rule.matches.methods);
    ["GET", "HEAD", "OPTIONS"]
        .into_iter()
        .filter(|safe| guarded.clone().all(|method| method != safe))
        .collect()
}

/// The longest run of letters and digits in the fixed parts of `path`, in lower case. `None` if no
/// word is sure to be in every request that matches.
fn longest_word(path: &PathMatch) -> Option<String> {
    let text = match path {
        PathMatch::Prefix(text) | PathMatch::Exact(text) => text,
        PathMatch::Regex(regex) => regex.template()?,
    };
    // No word is sure to be in every spelling of a path that has an escape itself.
    if text.contains('%') {
        return None;
    }

    // Braces alternate, so every second part is the name of a variable.
    let fixed = text.split(['{', '}']).step_by(2);
    let words = fixed.flat_map(|part| part.split(|sign: char| !sign.is_ascii_alphanumeric()));
    words.max_by_key(|word| word.len()).filter(|word| !word.is_empty()).map(str::to_ascii_lowercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(matches: &str) -> Option<Vec<String>> {
        let text =
            format!(r#"{{ "rules": [ {{ {matches}, "client": {{ "fixed": "shop" }} }} ] }}"#);
        path_words(&Config::from_json(text.as_bytes()).unwrap()).map(Vec::from_iter)
    }

    #[test]
    fn each_path_gives_its_longest_fixed_word() {
        let paths = r#""paths": ["/v1/Payments", "/carts/{a_long_name}/pay"]"#;
        assert_eq!(words(paths).unwrap(), ["carts", "payments"]);
    }

    #[test]
    fn a_rule_that_only_observes_gives_no_word() {
        assert_eq!(words(r#""paths": ["/"], "mode": "observe""#), Some(Vec::new()));
    }

    #[test]
    fn a_path_without_a_fixed_word_can_be_any_request() {
        assert_eq!(words(r#""paths": ["/payments", "/"]"#), None);
        assert_eq!(words(r#""match": { "path_regex": "/pay|/charge" }"#), None);
    }
}
