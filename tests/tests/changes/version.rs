//! One side of a change: the filter's file, Envoy's listener, and what clients send.

use latchkey_tests::client::{Client, Request};
use serde_json::{Value, json};

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Version {
    pub(crate) file: Value,
    /// `replace` (pairs of texts), `jwt`, `tls` and `restart`.
    pub(crate) envoy: Value,
    request: Value,
}

impl Version {
    /// Applies merge patches to the usual version. `file`, `envoy` and `request` change these.
    /// Other fields change the rule, and `rules` makes one copy of it for each patch in the list.
    pub(crate) fn new(patches: &[&Value]) -> Self {
        // No timeout ends during a test, however slow the machine is.
        let mut rule = json!({
            "name": "payments",
            "match": { "path_prefix": "/payments", "methods": ["POST", "PATCH"] },
            "on_conflict": { "reject": {} },
            "client": { "header": "x-client-id" },
            "execute": { "cluster": "latchkey_execute", "timeout_ms": 600_000 },
            "lease_ms": 600_000,
            "on_ambiguous": "hold",
            "retry": { "budget": null, "client_budget": null },
            "rules": [{}],
            "file": {
                "namespace": "demo",
                "secrets": [{ "id": "1", "env": "LATCHKEY_SECRET" }],
                "state": { "cluster": "latchkey", "token_env": "TOKEN", "timeout_ms": 3000 },
            },
            "envoy": {},
            "request": {
                "path": "/payments/cards",
                "headers": { "idempotency-key": "KEY", "x-same": "acme", "x-other": "tenant-7" },
            },
        });
        patches.iter().for_each(|patch| merge(&mut rule, patch));
        let [rules, mut file, envoy, request] = ["rules", "file", "envoy", "request"]
            .map(|name| rule.as_object_mut().unwrap().remove(name).unwrap());
        let copy = |patch| {
            let mut rule = rule.clone();
            merge(&mut rule, patch);
            rule
        };
        file["rules"] = rules.as_array().unwrap().iter().map(copy).collect();
        Self { file, envoy, request }
    }

    pub(crate) fn observes(&self) -> bool {
        self.file["mode"] == "observe" || self.file["rules"][0]["mode"] == "observe"
    }

    /// The payment with this key.
    pub(crate) fn request(&self, key: &str) -> Request {
        let body = json!({ "amount": 1200, "id": key, "order": format!("order-{key}") });
        let mut request = Request::post(self.request["path"].as_str().unwrap()).json(&body);
        for (name, value) in self.request["headers"].as_object().unwrap() {
            request = request.header(name, value.as_str().unwrap().replace("KEY", key));
        }
        if self.envoy["jwt"] == true {
            let token = crate::jwt::token(&json!({ "sub": "acme", "tenant": "tenant-7" }));
            request = request.header("authorization", format!("Bearer {token}"));
        }
        if self.request["new_api_key"] == true {
            request = request.client(Client::Globex);
        }
        request.header("x-reference", key)
    }
}

/// As in RFC 7396: `null` removes a field.
fn merge(value: &mut Value, patch: &Value) {
    for (name, patch) in patch.as_object().into_iter().flatten() {
        if patch.is_null() {
            value.as_object_mut().unwrap().remove(name);
        } else if patch.is_object() && value[name].is_object() {
            merge(&mut value[name], patch);
        } else {
            value[name] = patch.clone();
        }
    }
}
