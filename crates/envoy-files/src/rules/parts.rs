//! `latchkey check`: finds likely mistakes in the request *parts* that a rule reads, such as
//! headers and body fields, and in its `outcomes`, which say what each response means.

use std::ops::RangeInclusive;

use latchkey_core::config::{Part, PathMatch, Rule};
use latchkey_core::http::classify::Word;
use serde_json::Value;

use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// `written` is the rule without its defaults.
pub(super) fn check(
    rule: &Rule,
    written: &Value,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    check_bare_words(rule, written, place, found);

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

    if let Some(part) =
        rule.once_per.iter().flat_map(|order| &order.parts).find(|part| is_session(part))
    {
        let what =
            format!("the rule `{name}` names its orders by `{part}`, which seems to be a session");
        let instead = "the order's own number, or `one_at_a_time` in place of `once_per`";
        found.add(Lint::OrderIsSession, place(".once_per"), what, instead);
    }

    check_invisible_texts(rule, place, found);
    if rule.key.is_session {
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

/// Finds spaces and invisible characters in paths and conditions. Validation already refuses such
/// characters in names.
fn check_invisible_texts(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    let mut texts = Vec::new();
    for path in &rule.matches.paths {
        let text = match path {
            PathMatch::Exact(path) | PathMatch::Prefix(path) => path.as_str(),
            PathMatch::Regex(regex) => regex.pattern(),
        };
        texts.push((".match", text));
    }

    let of_outcomes =
        rule.statuses.conditions.iter().map(|(_, condition)| (".outcomes", condition));
    for (field, condition) in
        rule.matches.when.iter().map(|when| (".match.when", when)).chain(of_outcomes)
    {
        let choices = condition.parts.iter().flat_map(|(_, choices)| choices);
        texts.extend(choices.filter_map(|choice| Some((field, choice.text()?))));
    }

    for (field, text) in texts {
        let is_path_with_space = field == ".match" && text.contains(' ');
        if text.trim() != text || is_path_with_space || text.contains(is_invisible) {
            let what = format!(
                "the rule `{}` has a space or an invisible character in \"{}\"",
                rule.name,
                text.escape_default()
            );
            found.add(Lint::InvisibleText, place(field), what, "the text without that character");
        }
    }
}

/// Controls, unusual spaces, and Unicode's `Default_Ignorable_Code_Point`.
fn is_invisible(character: char) -> bool {
    const IGNORABLE: [RangeInclusive<u32>; 14] = [
        0xad..=0xad,
        0x34f..=0x34f,
        0x61c..=0x61c,
        0x115f..=0x1160,
        0x17b4..=0x17b5,
        0x180b..=0x180f,
        0x200b..=0x200f,
        0x202a..=0x202e,
        0x2060..=0x206f,
        0x3164..=0x3164,
        0xfe00..=0xfe0f,
        0xfeff..=0xfeff,
        0xffa0..=0xffa0,
        0xe_0000..=0xe_0fff,
    ];
    character.is_control()
        || character.is_whitespace() && character != ' '
        || IGNORABLE.iter().any(|range| range.contains(&character.into()))
}

/// Whether the part's name suggests a login session. Only cookies and headers count, because
/// elsewhere a `session_id` often names one checkout, which is a good order number.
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

/// Finds parts that lack a prefix such as `header:` or `body:`, and so may be read elsewhere than
/// the user expects.
fn check_bare_words(
    rule: &Rule,
    written: &Value,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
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

    // A bare word in `label` is parsed into two parts: a header, and a field of the body.
    if let (Some(word), [header, field]) = (written["label"].as_str(), &rule.label[..]) {
        let what = format!(
            "the rule `{}` reads `{word}` as a header, or else as a field of the body",
            rule.name
        );
        found.add(Lint::BareWord, place(".label"), what, format!("`{header}` or `{field}`"));
    }
}

/// All strings in `value`, which is a string or nested arrays of them.
fn texts(value: &Value) -> Vec<&str> {
    value.as_array().into_iter().flatten().flat_map(texts).chain(value.as_str()).collect()
}
