//! `latchkey envoy-config` and `up`: fits the rules to an `--upstream` with `https://`, which is a
//! payment provider.

use latchkey_core::config::UpstreamKey;

use crate::edit::{self, Change};
use crate::input::{Document, InputError};

/// Lets each request keep `Idempotency-Key`. By default, a request without a body lacks it, so that
/// the user's own proxies do not repeat it. But a provider removes duplicates by that header.
pub(super) fn with_key_in_each_request(rules: &Document) -> Result<Document, InputError> {
    let mut changes = Vec::new();
    for (index, rule) in rules.config()?.rules.iter().enumerate() {
        // Write it under each policy, so that `--into` keeps it after a change to `hold`.
        if rule.key.upstream == UpstreamKey::Derived {
            changes.push(Change::set(format!("rules[{index}].key.upstream"), "derived"));
        }
    }
    Ok(Document { name: rules.name.clone(), text: edit::apply(rules, &changes)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_policy_gets_the_setting_but_a_chosen_upstream_key_stays() {
        for (fields, expected) in [
            (r#""on_ambiguous": "hold""#, "derived"),
            (r#""on_ambiguous": "ask""#, "derived"),
            (r#""key": { "upstream": "operation" }"#, "operation"),
        ] {
            let rule =
                format!(r#"{{ "paths": ["/"], "client": {{ "fixed": "shop" }}, {fields} }}"#);
            let text = format!(r#"{{ "rules": [{rule}] }}"#);
            let rules = with_key_in_each_request(&Document { name: "rules.json".to_owned(), text });
            assert_eq!(rules.unwrap().json()["rules"][0]["key"]["upstream"], expected);
        }
    }
}
