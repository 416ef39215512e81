//! No recording crashes `latchkey check --requests`, or makes it print a control character or the session.

use latchkey_recordings::har::Recording;
use latchkey_recordings::survey::Survey;
use latchkey_recordings::verdict::Verdict;
use latchkey_recordings::{Route, Rules};
use serde_json::json;

const SESSION: &str = "a-session-of-words";

/// Reads `input` as a file. Few inputs are valid JSON, so its lines also fill the members of valid entries.
pub fn run(input: &[u8]) {
    check(input.to_vec());
    let text = String::from_utf8_lossy(input).replace('$', SESSION);
    let lines: Vec<_> = text.split('\n').take(24).collect();
    let entry = |[time, method, target, kind, body, status, location, response]: &[&str; 8]| {
        json!({
            "startedDateTime": time,
            "request": {
                "method": method.replace(SESSION, ""), "url": format!("http://127.0.0.1/{target}"),
                "cookies": [{"name": "id", "value": SESSION}], "postData": {"mimeType": kind, "text": body},
            },
            "response": {"status": status, "redirectURL": location, "content": {"text": response}},
        })
    };
    let entries: Vec<_> = lines.as_chunks().0.iter().map(entry).collect();
    let output = check(json!({"log": {"entries": entries}}).to_string().into_bytes())
        .expect("the file is valid");
    assert!(!output.contains(SESSION), "{output}");
}

fn check(file: Vec<u8>) -> Option<String> {
    let rules = json!({"rules": [
        {"name": "a", "paths": ["/pay"], "one_at_a_time": "cookie:id", "cooldown_s": 9, "match": {"when": {"body:op": "pay"}}},
        {"name": "b", "paths": ["/orders/{id}"], "once_per": "path:id", "client": {"fixed": "shop"}, "open_to_strangers": false, "key": {"required": false}},
    ]});
    let mut recording = Recording::from_bytes(file).ok()?;
    let rules = Rules::new(&rules, &|_, _, _| Route::default()).expect("valid rules");
    let output = format!(
        "{}{}",
        Survey::of(&mut recording).ok()?,
        Verdict::of(&mut recording, &rules).ok()?
    );
    assert!(
        !output.contains(|character: char| character.is_control() && character != '\n'),
        "{output:?}"
    );
    Some(output)
}
