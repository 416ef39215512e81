//! The request that `latchkey up` invites you to send.

use latchkey_core::config::Part;
use serde_json::{Value, json};

/// A `curl` command that pays with `key`. The key is also the value of each part of the `order`.
pub(super) fn curl(address: &str, key: &str, api_key: Option<&str>, order: &[Part]) -> String {
    let mut headers = vec![format!("idempotency-key: {key}")];
    headers.extend(api_key.map(|api_key| format!("x-api-key: {api_key}")));
    let mut parameters = Vec::new();
    let mut body = json!({ "amount": 1200, "currency": "EUR", "reference": key });
    for part in order {
        match part {
            Part::Header(name) => headers.push(format!("{name}: {key}")),
            Part::Query(name) => parameters.push(format!("{name}={key}")),
            Part::Field(path) => set(&mut body, path, key),
            Part::Cookie(name) => headers.push(format!("cookie: {name}={key}")),
            Part::Path(_) | Part::Body => {}
        }
    }
    let mut command = format!("curl -i http://{address}/payments");
    if !parameters.is_empty() {
        command += &quoted(&format!("?{}", parameters.join("&")));
    }
    for header in headers {
        command += &format!(" -H {}", quoted(&header));
    }
    format!(
        "{command} \\\n    -H 'content-type: application/json' -d {}",
        quoted(&body.to_string())
    )
}

fn set(body: &mut Value, path: &[String], value: &str) {
    let mut field = body;
    for name in path {
        if !field.is_object() {
            *field = json!({});
        }
        field = &mut field[name];
    }
    *field = value.into();
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
