//! `latchkey envoy-config` and `up`: fits the rules to an `--upstream` with `https://`, which is a
//! payment provider.

use crate::edit::{self, Change};
use crate::input::{Document, InputError};

/// Lets each request keep `Idempotency-Key`. By default, a request without a body lacks it, so that
/// the user's own proxies do not repeat it. But a provider removes duplicates by that header.
pub(super) fn with_key_in_each_request(rules: &Document) -> Result<Document, InputError> {
    let mut changes = Vec::new();
    for (index, rule) in rules.config()?.rules.iter().enumerate() {
        if rule.key.upstream_without_body != rule.key.upstream {
            changes.push(Change::set(format!("rules[{index}].key.upstream"), "derived"));
        }
    }
    Ok(Document { name: rules.name.clone(), text: edit::apply(rules, &changes)? })
}
