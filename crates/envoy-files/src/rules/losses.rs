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

    // A final refusal is replayed to each delivery with the same id and body. If a forger guesses
    // both, the real event gets only that replay.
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
    // A plain HTML form cannot send a header, so a rule for such forms reads its key elsewhere.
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
    // `key.forms` has the lists of request parts from which a key can be made, in the order in
    // which they are tried. Suppose that the first has the whole body and `items.1.id`, as for
    // Adyen. It takes every batch with a second item, so a later list may safely read `items.0.id`
    // alone. `longer_batches` has the paths of such arrays, here `items`.
    let mut longer_batches: Vec<&[String]> = Vec::new();
    let mut paths = Vec::from_iter(rule.key.body.as_deref());
    for form in &rule.key.forms {
        for path in form.iter().filter_map(Part::path) {
            let Some(step) = first_array_index(path) else { continue };
            let array = &path[..step];
            let covers_other_items = form.contains(&Part::Body) || longer_batches.contains(&array);
            let reads_second_item = path[step] == "1";
            if !covers_other_items {
                paths.push(path);
            } else if reads_second_item {
                longer_batches.push(array);
            }
        }
    }

    paths.into_iter().find(|path| first_array_index(path).is_some()).map(|path| path.join("."))
}

/// The position of the first step that is an index into an array: 1 for `events.0.id`.
fn first_array_index(path: &[String]) -> Option<usize> {
    path.iter().position(|step| step.parse::<usize>().is_ok())
}
