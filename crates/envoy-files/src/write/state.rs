//! `latchkey envoy-config`: edits `state`, the connection to `latchkey serve`, in the filter's JSON
//! configuration.

use serde_json::{Deserializer, Map, Value};

use crate::read::TOKEN;

/// Returns `text` with `state.cluster` set to `cluster`, if given, and with a default for
/// `state.token_env`. The rest of the text stays.
///
/// `token_env` names the variable with the filter's token for the server. Unless the server
/// `needs_token`, the default variable is marked as optional.
pub(super) fn with_state(text: &str, cluster: Option<&str>, needs_token: bool) -> String {
    let Some((before, mut state, after)) = split(text) else {
        // The text has no `state`. The default one has an optional token, which may be enough.
        // Otherwise add an empty `state`, and fill it in.
        let is_default = cluster.is_none() && !needs_token;
        return match text.split_once('{') {
            Some((before, after)) if !is_default => {
                with_state(&format!("{before}{{\n  \"state\": {{}},{after}"), cluster, needs_token)
            }
            Some(_) | None => text.to_owned(),
        };
    };

    let previous = state.clone();
    if let Some(cluster) = cluster {
        state.insert("cluster".to_owned(), cluster.into());
    }
    if state.get("token_env").is_none_or(Value::is_null) {
        state.insert("token_env".to_owned(), TOKEN.into());
        if !needs_token {
            state.insert("token_optional".to_owned(), true.into());
        }
    }

    if state == previous {
        return text.to_owned();
    }

    let fields = state.iter().map(|(name, value)| format!("\"{name}\": {value}"));
    let fields: Vec<String> = fields.collect();
    format!("{before}{{ {} }}{after}", fields.join(", "))
}

/// The text before the value of `state`, that value, and the text after it. A search for the name
/// is enough, because no other field of a valid configuration has this name and an object.
fn split(text: &str) -> Option<(&str, Map<String, Value>, &str)> {
    text.match_indices("\"state\"").find_map(|(offset, name)| {
        let value = text[offset + name.len()..].trim_start().strip_prefix(':')?.trim_start();
        let mut objects = Deserializer::from_str(value).into_iter::<Map<String, Value>>();
        let state = objects.next()?.ok()?;
        let before = &text[..text.len() - value.len()];
        Some((before, state, &value[objects.byte_offset()..]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_the_state_if_its_default_does_not_fit() {
        let text = r#"{ "rules": [] }"#;
        assert_eq!(with_state(text, None, false), text);
        assert_eq!(
            with_state(text, Some("a"), true),
            "{\n  \"state\": { \"cluster\": \"a\", \"token_env\": \"LATCHKEY_TOKEN\" }, \"rules\": [] }"
        );
    }

    #[test]
    fn changes_only_the_state() {
        let text = r#"{ "namespace": "state", "state" : {"cluster":"a","timeout_ms":9}, "b": 1 }"#;
        assert!(
            with_state(text, None, false).contains(r#""LATCHKEY_TOKEN", "token_optional": true }"#)
        );
        assert_eq!(
            with_state(text, Some("b|c"), true),
            r#"{ "namespace": "state", "state" : { "cluster": "b|c", "timeout_ms": 9, "token_env": "LATCHKEY_TOKEN" }, "b": 1 }"#
        );
        let named = r#"{ "state": { "cluster": "a", "token_env": "OWN" } }"#;
        assert_eq!(with_state(named, None, true), named);
    }
}
