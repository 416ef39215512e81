mod disagreements;
mod list;
mod reading;
mod secrets;
mod verdicts;

use serde_json::{Value, json};

use crate::har::Recording;
use crate::survey::Survey;
use crate::verdict::Verdict;
use crate::{Route, Rules};

const SESSION: &str = "sessionid=k7Qm2xW9pL4vB8nT6rYz";

/// `request` is a method and a target. The entry has [`SESSION`].
fn entry(request: &str, body: &str, status: u16, response: &str) -> Value {
    let (method, target) = request.split_once(' ').unwrap();
    let kind = |body: &str, other| if body.starts_with('{') { "application/json" } else { other };
    json!({
        "time": 80,
        "request": {
            "method": method, "url": format!("http://127.0.0.1{target}"), "headers": [{"name": "Cookie", "value": SESSION}],
            "postData": (!body.is_empty()).then(|| json!({"mimeType": kind(body, "application/x-www-form-urlencoded"), "text": body})),
        },
        "response": {"status": status, "headers": [], "content": {"mimeType": kind(response, "text/html"), "text": response}},
    })
}

/// Replaces a header of the `request` or the `response`.
fn with(mut entry: Value, message: &str, name: &str, value: &str) -> Value {
    let headers = entry[message]["headers"].as_array_mut().unwrap();
    headers.retain(|header| header["name"] != name);
    headers.push(json!({"name": name, "value": value}));
    entry
}

/// An entry without a time comes a second after the one before it.
fn har(entries: &[Value]) -> Value {
    let mut entries = entries.to_vec();
    for (second, entry) in
        entries.iter_mut().enumerate().filter(|(_, entry)| entry["startedDateTime"].is_null())
    {
        entry["startedDateTime"] =
            json!(format!("2026-03-02T09:{:02}:{:02}.000Z", second / 60, second % 60));
    }
    json!({"log": {"entries": entries}})
}

fn recording(entries: &[Value]) -> Recording {
    Recording::from_bytes(har(entries).to_string().into_bytes()).unwrap()
}

fn verdict(rules: &Value, entries: &[Value]) -> Verdict {
    let rules = Rules::new(&json!({"rules": rules}), &|_, _, _| Route::default()).unwrap();
    Verdict::of(&mut recording(entries), &rules).unwrap()
}

fn survey(entries: &[Value]) -> Survey {
    Survey::of(&mut recording(entries)).unwrap()
}
