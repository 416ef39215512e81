//! Paths with names, cookies and conditions: what operators write, tried on what clients and services send.

use latchkey_core::config::{Config, Part, Rule, Target};
use latchkey_core::http::classify::{Described, Statuses, Word};
use latchkey_core::request::find_key::{Arrived, Request, Selection};
use serde_json::{Value, json};

use crate::bytes::Bytes;

/// Zeros separate a template, a part, its value as JSON, a path, cookies, an encoding and a body.
pub fn run(data: &[u8]) {
    let mut bytes = Bytes::new(data);
    let [template, part, value, path, cookies, encoding] =
        std::array::from_fn(|_| String::from_utf8_lossy(bytes.piece()));
    let body = bytes.rest();
    if let Ok(parsed) = part.parse::<Part>() {
        assert_eq!(parsed.to_string().parse(), Ok(parsed), "a part is read as it is printed");
    }
    let condition =
        json!({ part.as_ref(): serde_json::from_str(&value).unwrap_or_else(|_| json!(value)) });
    let headers = [
        (":path", &*path),
        ("cookie", &cookies),
        ("content-type", "application/json"),
        ("content-encoding", &encoding),
    ];
    let Some(rule) = read(
        &json!({ "paths": [template], "one_at_a_time": "cookie:s", "match": { "when": condition } }),
    ) else {
        return;
    };
    let request = Request::new(&rule, &headers, body);
    assert!(request.key(&rule.key).is_ok(), "no cookie makes a request invalid");
    let target = Target::new(vec![b"POST"], b"", path.as_bytes());
    if template.contains("{id}") && rule.matches.matches(&target) {
        assert!(
            rule.matches.path_value(&target, "id").is_some(),
            "a path that matches has its names"
        );
    }
    let (early, selection) = (
        Request { body: &[], ..request }.selection(Arrived::Headers),
        request.selection(Arrived::Whole),
    );
    assert!(
        selection != Selection::NeedsBody && (early == selection || early == Selection::NeedsBody)
    );

    let Some(rule) = read(
        &json!({ "paths": ["/"], "client": { "fixed": "a" }, "outcomes": { "declined": [condition] } }),
    ) else {
        return;
    };
    let headers = [("content-encoding", encoding), ("location", path)]
        .map(|(name, value)| (name.to_owned(), value.as_bytes().to_vec()));
    let described = rule.statuses.describe(200, &headers, Some(body));
    let at_server =
        Statuses::from_json(&rule.statuses.json).expect("a server reads what a gateway sends");
    assert_eq!(at_server.describe(200, &headers, Some(body)), described);
    if part.starts_with("body:")
        && !value.contains('{')
        && described == Described::As(Word::Declined)
    {
        assert_ne!(
            selection,
            Selection::Other,
            "a field is the same in a request and in a response"
        );
    }
}

fn read(rule: &Value) -> Option<Rule> {
    Config::from_json(json!({ "rules": [rule] }).to_string().as_bytes()).ok()?.rules.pop()
}
