//! Parts and outcomes that may not mean what their author thinks.

use latchkey_core::config::{Execute, Part, PathMatch, Rule};
use latchkey_core::http::classify::Word;
use serde_json::Value;

use super::logins::compares_credential;
use super::orders::has_shared_client;
use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// `written` is the rule without its defaults.
pub(super) fn check(
    rule: &Rule,
    written: &Value,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    bare_words(rule, written, place, found);
    let name = &rule.name;
    for path in &rule.matches.paths {
        if let PathMatch::Exact(path) | PathMatch::Prefix(path) = path
            && path.contains("/{")
        {
            let what = format!("the rule `{name}` reads the braces in `{path}` as plain text");
            let instead = "`paths`, where a `{name}` stands for a piece of the path";
            found.add(Lint::RuleUnreached, place(".match"), what, instead);
        }
    }
    if let Some(part) = rule.once_per.iter().flat_map(|it| &it.parts).find(|it| is_session(it)) {
        let what =
            format!("the rule `{name}` names its orders by `{part}`, which seems to be a session");
        let instead =
            "the order's own number, or `one_at_a_time` (`--one-at-a-time`) in place of `once_per`";
        found.add(Lint::OrderIsSession, place(".once_per"), what, instead);
    }
    if let Some(part) = rule.one_at_a_time() {
        if !part.is_credential() && has_shared_client(rule) && !compares_credential(rule) {
            let what = format!("only `{part}` keeps the callers of the rule `{name}` apart");
            let instead = "a value that is random and secret, such as the session's cookie";
            found.add(Lint::SessionGuessable, place(".one_at_a_time"), what, instead);
        }
        if rule.execute == Execute::Attached {
            let what = format!("the rule `{name}` has `one_at_a_time`, and runs attached");
            found.add(Lint::SessionAttached, place(".execute"), what, "a detached mode");
        }
        return;
    }
    for status in [200, 201] {
        if let Some(Word::Declined | Word::NotDone | Word::Retryable) = rule.statuses.word(status) {
            let what =
                format!("the rule `{name}` takes a {status} for a failure by its status alone");
            let instead = format!(
                r#"a condition, such as `{{ "status": {status}, "body:result": "Refused" }}`"#
            );
            found.add(Lint::SuccessRunsAgain, place(".outcomes"), what, instead);
        }
    }
}

/// Outside of headers, `session_id` often names one checkout.
fn is_session(part: &Part) -> bool {
    match part {
        Part::Cookie(_) => true,
        Part::Header(name) => {
            let words = ["cookie", "authorization", "session", "cart-token", "context-token"];
            words.iter().any(|word| name.contains(word)) && !name.contains("checkout")
        }
        Part::Query(_) | Part::Path(_) | Part::Field(_) | Part::Body => false,
    }
}

fn bare_words(rule: &Rule, written: &Value, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    let key = &written["key"];
    for (field, value) in [
        (".once_per", &written["once_per"]),
        (".key.parts", &key["parts"]),
        (".key.fallback", &key["fallback"]),
    ] {
        for word in texts(value).into_iter().filter(|word| !word.contains(':') && *word != "body") {
            let what = format!("the rule `{}` reads `{word}` as the name of a header", rule.name);
            let instead = format!(
                "`header:{word}`, or else `body:FIELD`, `path:NAME`, `query:NAME` or `cookie:NAME`"
            );
            found.add(Lint::BareWord, place(field), what, instead);
        }
    }
    if let (Some(word), [header, field]) = (written["label"].as_str(), &rule.label[..]) {
        let what = format!(
            "the rule `{}` reads `{word}` as a header, or else as a field of the body",
            rule.name
        );
        found.add(Lint::BareWord, place(".label"), what, format!("`{header}` or `{field}`"));
    }
}

fn texts(value: &Value) -> Vec<&str> {
    value.as_array().into_iter().flatten().flat_map(texts).chain(value.as_str()).collect()
}
