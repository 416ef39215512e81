//! The rules that the demo and the tests run under.

use serde_json::{Value, json};

use super::LEASE_MS;

/// Longer than any payment in the tests, and shorter than their deadline.
pub const EXECUTE_TIMEOUT_MS: u64 = 20_000;

/// The filter's configuration, with one rule for each book. If the outcome is unknown, `/payments`
/// holds the key and `/orders` runs it again. `/direct` skips the internal listener.
pub(super) fn configuration() -> Value {
    let mut state = json!({ "cluster": "latchkey" });
    if std::env::var_os("LATCHKEY_HTTP").is_some() {
        state["stream"] = false.into();
    }
    json!({
        "namespace": "demo",
        "secrets": [{ "id": "1", "env": "LATCHKEY_SECRET" }],
        "state": state,
        "rules": [
            rule("payments", &json!({ "cluster": "latchkey_execute" }), "hold"),
            rule("orders", &json!({ "cluster": "latchkey_execute" }), "reexecute"),
            rule("direct", &json!({ "direct": true }), "hold"),
        ],
    })
}

fn rule(book: &str, execute: &Value, on_ambiguous: &str) -> Value {
    let mut rule = json!({
        "name": book,
        "match": { "methods": ["POST"], "path_prefix": format!("/{book}") },
        "client": { "header": "x-client-id", "missing": "reject" },
        "execute": execute,
        "lease_ms": LEASE_MS,
        "on_conflict": { "reject": {} },
        "on_ambiguous": on_ambiguous,
        // Tests need more re-executions than a healthy service.
        "retry": { "budget": { "min_per_s": 1000 }, "client_budget": null },
    });
    rule["execute"]["timeout_ms"] = EXECUTE_TIMEOUT_MS.into();
    rule
}

#[cfg(test)]
mod tests {
    use latchkey_core::config::Config;

    #[test]
    fn the_filter_accepts_the_rules() {
        let config = Config::from_json(super::configuration().to_string().as_bytes()).unwrap();
        assert_eq!(config.rules.len(), 3);
    }
}
