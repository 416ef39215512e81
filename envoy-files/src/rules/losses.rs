//! `latchkey check`: finds rules under which replaying a stored response silently drops a webhook
//! event or a cookie.

use latchkey_core::config::{Part, Rule};
use latchkey_core::fingerprint::{BodyMode, Format};
use serde_json::Value;

use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// The statuses with which services refuse a wrong signature.
const WRONG_SIGNATURE: [u16; 3] = [400, 401, 403];

/// `written` is the rule without its defaults.
pub(super) fn check(
    rule: &Rule,
    written: &Value,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    let Some(recipe) = rule.fingerprints.first() else { return };
    let name = &rule.name;
    if let Some(item) = one_item(rule)
        && recipe.body == BodyMode::Ignore
    {
        let what = format!("the rule `{name}` names a whole batch by `{item}`");
        let instead =
            format!(r#"`"parts": ["body", "body:{item}"]`. Keep the old `key` in `previous`"#);
        found.add(Lint::KeyNamesOneItem, place(".key"), what, instead);
    }

    let final_refusal = rule.statuses.finals.iter().find(|status| WRONG_SIGNATURE.contains(status));
    if let Some(status) = final_refusal
        && rule.terms_for("").allows_forged_events()
    {
        let what = format!("the rule `{name}` stores a {status}, which a forged event may get");
        let instead = format!("`outcomes.final` without {status}");
        found.add(Lint::ForgeryIsFinal, place(".outcomes"), what, instead);
    }

    let reads_forms =
        [Format::Form, Format::Multipart].iter().any(|format| recipe.normalize.contains(format));
    // A plain form cannot send a header.
    let is_for_browsers = reads_forms && !rule.is_for_events() && rule.key.headers.is_empty();
    if is_for_browsers && written["store"]["set_cookie"].is_null() {
        let what =
            format!("the rule `{name}` seems to guard forms, and its replays have no cookies");
        let instead =
            r#"`"store": { "set_cookie": true }`, or `false` if the response sets no cookie"#;
        found.add(Lint::FormLosesCookie, place(".store"), what, instead);
    }
}

/// The path of a field in one item of an array, such as `events.0.id`, if the rest of that array is
/// no part of the key. Batches that differ only in their other items would then share a key.
fn one_item(rule: &Rule) -> Option<String> {
    let first_index = |path: &[String]| path.iter().position(|step| step.parse::<usize>().is_ok());
    // Each `form` is one list of parts from which the key can be made, and they are tried in order.
    // A form with the whole body and a field of item 1 takes all batches with several items, as for
    // Adyen. Later forms may then read item 0 of the same array.
    let mut longer_batches: Vec<&[String]> = Vec::new();
    let mut paths = Vec::from_iter(rule.key.body.as_deref());
    for form in &rule.key.forms {
        for path in form.iter().filter_map(Part::path) {
            let Some(step) = first_index(path) else { continue };
            if !form.contains(&Part::Body) && !longer_batches.contains(&&path[..step]) {
                paths.push(path);
            } else if path[step] == "1" {
                longer_batches.push(&path[..step]);
            }
        }
    }

    paths.into_iter().find(|path| first_index(path).is_some()).map(|path| path.join("."))
}
