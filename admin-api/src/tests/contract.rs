//! What holds for every operation of the OpenAPI document.

use axum::body::Body;
use axum::http::Request;
use latchkey_api::access::Role;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::string::string_regex;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use super::world::{Response, World, defaults, identity};
use crate::{AdminSettings, Rights, document};

/// An operation, with a valid request.
#[derive(Debug)]
struct Operation {
    method: String,
    path: String,
    /// The path with its parameters filled in.
    filled: String,
    body: Option<Value>,
    public: bool,
}

const KEY: &str = "order-17";

/// Valid bodies, by path.
fn body(path: &str) -> Option<Value> {
    let seen = json!({ "fence": 1, "revision": 1 });
    let identity = identity(KEY).to_hex();
    Some(match path {
        "/keys/find" => json!({ "text": KEY }),
        "/keys/find-many" => json!({ "texts": [KEY], "identities": [identity] }),
        "/keys/release" => {
            json!({ "keys": [{ "identity": identity, "seen": seen }], "reason": "a test" })
        }
        "/keys/resolve" => {
            let keys = json!([{ "identity": identity, "seen": seen }]);
            json!({ "keys": keys, "reason": "a test", "status": 201 })
        }
        "/keys/{identity}/release" | "/keys/{identity}/forget" => {
            json!({ "seen": seen, "reason": "a test" })
        }
        "/keys/{identity}/resolve" => json!({ "seen": seen, "reason": "a test", "status": 201 }),
        "/keys/{identity}/keep" => json!({ "seen": seen, "reason": "a test", "days": 30 }),
        "/keys/keep" => {
            let keys = json!([{ "identity": identity, "seen": seen }]);
            json!({ "keys": keys, "reason": "a test", "days": 30 })
        }
        "/keys/ask" => json!({ "identities": [identity] }),
        "/keys/{identity}/response" => json!({ "key": KEY }),
        "/orders/reopen" => json!({ "upstream_key": "an-upstream-key", "reason": "a test" }),
        "/stored-errors/preview" => json!({ "rule": "payments", "status": 404 }),
        "/stored-errors/rerun" => {
            let errors = json!({ "rule": "payments", "status": 404 });
            let keys = json!([{ "identity": identity, "seen": seen }]);
            json!({ "errors": errors, "keys": keys, "reason": "a test" })
        }
        "/store/acknowledge" => json!({ "until_us": 1, "reason": "a test" }),
        "/budgets/raise" => {
            json!({ "rule": "payments", "per_s": 5, "minutes": 1, "reason": "a test" })
        }
        "/duplicates/check" => json!({ "ids": ["0".repeat(32)], "reason": "a test" }),
        "/report/links" => json!({ "client": "acme", "reason": "a test" }),
        "/keys/{identity}/proposal/withdraw" | "/keys/{identity}/proposal/decline" => {
            json!({ "proposal": "0", "reason": "a test" })
        }
        "/report/links/{id}/revoke" => json!({ "reason": "a test" }),
        "/tokens/{id}/revoke" | "/sessions/{id}/end" => json!({ "reason": "a test" }),
        "/session" => json!({ "token": "lk_none" }),
        _ => return super::settlements::body(path),
    })
}

fn operations() -> Vec<Operation> {
    let document = serde_json::to_value(document()).unwrap();
    let mut all = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let path = path.strip_prefix("/api/v1").unwrap();
        for (method, operation) in item.as_object().unwrap() {
            let has_body = operation.get("requestBody").is_some();
            let body = has_body.then(|| body(path).unwrap_or_else(|| panic!("no body for {path}")));
            all.push(Operation {
                method: method.to_uppercase(),
                path: path.to_owned(),
                filled: path.replace("{identity}", &identity(KEY).to_hex()),
                body,
                public: operation["security"] == json!([{}]),
            });
        }
    }
    assert!(all.len() >= 17, "{all:?}");
    all
}

impl Operation {
    fn changes(&self) -> bool {
        let reads = [
            "/keys/find",
            "/keys/find-many",
            "/stored-errors/preview",
            "/keys/{identity}/response",
            "/session",
        ];
        self.method != "GET" && !reads.contains(&self.path.as_str())
    }

    async fn send(&self, world: &World, change: impl FnOnce(&mut Request<Body>)) -> Response {
        let mut request = world.request(&self.method, &self.filled, self.body.as_ref());
        change(&mut request);
        world.send(request).await
    }
}

async fn world() -> World {
    let world = World::start().await;
    world.complete(KEY).await;
    super::monitoring::outages::use_budget(&world, "acme").await;
    world
}

#[tokio::test]
async fn every_endpoint_needs_a_valid_token() {
    let world = world().await;
    for operation in operations().iter().filter(|it| !it.public) {
        for authorization in [None, Some("Bearer lk_wrong"), Some("Basic eA=="), Some("")] {
            let reply = operation.send(&world, |request| {
                request.headers_mut().remove("authorization");
                if let Some(text) = authorization {
                    request.headers_mut().insert("authorization", text.parse().unwrap());
                }
            });
            reply.await.check(401, "unauthenticated");
        }
    }
}

#[tokio::test]
async fn every_endpoint_rejects_other_host_names() {
    let world = world().await;
    for operation in operations() {
        for host in ["evil.example", "localhost.evil.example:7072", "", "127.0.0.1.nip.io"] {
            let reply = operation.send(&world, |request| {
                request.headers_mut().insert("host", host.parse().unwrap());
            });
            reply.await.check(421, "wrong-host");
        }
    }
}

#[tokio::test]
async fn other_origins_can_only_read() {
    let world = world().await;
    let foreign = [
        ("sec-fetch-site", "cross-site"),
        ("sec-fetch-site", "same-site"),
        ("origin", "http://evil.example"),
        ("origin", "http://localhost:1"),
        ("origin", "null"),
    ];
    for operation in operations().iter().filter(|it| it.method != "GET") {
        for (name, value) in foreign {
            let reply = operation.send(&world, |request| {
                request.headers_mut().insert(name, value.parse().unwrap());
            });
            reply.await.check(403, "cross-origin");
        }
        let own = operation.send(&world, |request| {
            request.headers_mut().insert("origin", "http://localhost:7072".parse().unwrap());
        });
        assert!(!own.await.text.contains("cross-origin"), "{operation:?}");
    }
    assert!(world.audit().await.iter().all(|it| it.actor == "anna"));
}

#[tokio::test]
async fn viewers_change_nothing_and_do_not_see_bodies_and_tokens() {
    let world = world().await;
    let viewer = format!("Bearer {}", world.viewer);
    for operation in operations().iter().filter(|it| !it.public) {
        let reply = operation
            .send(&world, |request| {
                request.headers_mut().insert("authorization", viewer.parse().unwrap());
            })
            .await;
        let for_operators = [
            "/tokens",
            "/sessions",
            "/keys/{identity}/response",
            "/settlements/{id}/result",
            "/report/links",
            "/stored-errors/preview",
        ]
        .contains(&operation.path.as_str());
        if operation.changes() || for_operators {
            reply.check(403, "forbidden");
        } else {
            assert!(reply.status.is_success(), "{operation:?}: {}", reply.text);
        }
    }
    assert!(world.audit().await.is_empty(), "what was refused is no act");
}

/// Any later endpoint has to pass this too.
#[tokio::test]
async fn no_endpoint_shows_or_changes_anything_of_another_namespace() {
    let world = World::start().await;
    super::auth::namespaces::fill(&world, KEY).await;
    let rights =
        Rights { namespaces: vec!["cards".to_owned()], ..Rights::everywhere(Role::Operator, true) };
    let outsider = world.for_user("otto", rights).await;
    let before = world.get("/keys").await;
    let (mut shown_to_all, names) = (0, ["prod", "payments", "label-of", "gateway-1", "anna", KEY]);
    for operation in operations().iter().filter(|it| !it.public) {
        let has_names = |reply: &Response| names.iter().any(|it| reply.text.contains(it));
        let reply = operation.send(&outsider, |_| {}).await;
        assert!(!has_names(&reply), "{operation:?}: {}", reply.text);
        if !operation.changes() {
            shown_to_all += usize::from(has_names(&operation.send(&world, |_| {}).await));
        }
    }
    assert_eq!(world.get("/keys").await["keys"], before["keys"]);
    assert!(shown_to_all >= 12, "only {shown_to_all} endpoints had something to hide");
}

#[tokio::test]
async fn a_read_only_server_changes_nothing_and_answers_everything_else() {
    let world = World::start_with(AdminSettings { read_only: true, ..defaults() }).await;
    world.complete(KEY).await;
    for operation in operations().iter().filter(|it| !it.public) {
        let reply = operation.send(&world, |_| {}).await;
        if operation.changes() {
            reply.check(403, "read-only");
        } else if !operation.path.starts_with("/settlements/") {
            assert!(reply.status.is_success(), "{operation:?}: {}", reply.text);
        }
    }
    let reply = world.get("/me").await;
    assert_eq!(reply["read_only"], true);
}

#[tokio::test]
async fn unknown_fields_and_invalid_json_are_rejected() {
    for operation in operations().iter().filter(|it| it.body.is_some()) {
        // One server for all operations would reach its limit of changes.
        let world = world().await;
        let mut unknown = operation.body.clone().unwrap();
        unknown["unheard_of"] = json!(1);
        let post = |body: String, kind: &'static str| {
            operation.send(&world, move |request| {
                *request.body_mut() = Body::from(body);
                request.headers_mut().insert("content-type", kind.parse().unwrap());
            })
        };
        post(unknown.to_string(), "application/json").await.check(422, "unprocessable");
        post("{".to_owned(), "application/json").await.check(400, "bad-request");
        post("[]".to_owned(), "application/json").await.check(422, "unprocessable");
        post("{}".to_owned(), "text/plain").await.check(415, "unsupported-media-type");
        let large = format!("{{\"a\": \"{}\"}}", "a".repeat(13 << 20));
        post(large, "application/json").await.check(413, "too-large");
    }
    let world = world().await;
    for path in ["/keys?unheard_of=1", "/keys?limit=0", "/keys?limit=10001", "/keys?state=odd"] {
        world.send(world.request("GET", path, None)).await.check(400, "bad-request");
    }
    world.send(world.request("GET", "/audit?unheard_of=1", None)).await.check(400, "bad-request");
}

/// Texts of a schema's pattern.
fn of_pattern(schema: &Value) -> Vec<String> {
    let pattern = schema["pattern"].as_str().unwrap();
    // Without anchors, which text generators do not support.
    let inner = pattern.strip_prefix('^').and_then(|it| it.strip_suffix('$')).unwrap();
    let texts = string_regex(inner).unwrap();
    let mut runner = TestRunner::deterministic();
    (0..40).map(|_| texts.new_tree(&mut runner).unwrap().current()).collect()
}

async fn resolve_with(headers: &[Value]) -> Response {
    let world = World::start().await;
    let response = json!({ "headers": headers });
    let seen = json!({ "fence": 1, "revision": 1 });
    let body = json!({ "seen": seen, "reason": "a test", "status": 201, "response": response });
    world.post(&format!("/keys/{}/resolve", identity(KEY).to_hex()), &body).await
}

#[tokio::test]
async fn numbers_are_accepted_up_to_their_documented_maximum() {
    let world = world().await;
    let document = serde_json::to_value(document()).unwrap();
    for (path, item) in document["paths"].as_object().unwrap() {
        let parameters = item["get"]["parameters"].as_array().into_iter().flatten();
        for parameter in parameters.filter(|it| it["schema"]["type"] == "integer") {
            let name = parameter["name"].as_str().unwrap();
            let most = parameter["schema"]["maximum"].as_u64();
            let most = u128::from(most.unwrap_or_else(|| panic!("{path}: {name} has no maximum")));
            for (value, status) in [(most, 200), (most + 1, 400)] {
                let path = format!("{}?{name}={value}", path.strip_prefix("/api/v1").unwrap());
                let reply = world.send(world.request("GET", &path, None)).await;
                assert_eq!(reply.status, status, "{path}: {}", reply.text);
            }
        }
    }
}

#[tokio::test]
async fn texts_that_the_document_allows_are_accepted() {
    let world = world().await;
    let document = serde_json::to_value(document()).unwrap();
    let schemas = &document["components"]["schemas"];
    for text in of_pattern(&schemas["FindKeys"]["properties"]["text"]) {
        let reply = world.post("/keys/find", &json!({ "text": text })).await;
        assert_eq!(reply.status, 200, "{text:?}: {}", reply.text);
    }
    for act in ["Release", "Resolve", "Forget", "BulkRelease"] {
        for text in of_pattern(&schemas[act]["properties"]["reason"]) {
            // A server limits the changes per minute.
            let world = World::start().await;
            let identity = identity(KEY).to_hex();
            let seen = json!({ "fence": 1, "revision": 1 });
            let path = format!("/keys/{identity}/{}", act.to_lowercase());
            let (path, body) = match act {
                "BulkRelease" => {
                    let keys = json!([{ "identity": identity, "seen": seen }]);
                    ("/keys/release", json!({ "keys": keys, "reason": text }))
                }
                "Resolve" => {
                    (path.as_str(), json!({ "seen": seen, "reason": text, "status": 201 }))
                }
                _ => (path.as_str(), json!({ "seen": seen, "reason": text })),
            };
            let reply = world.post(path, &body).await;
            assert_ne!(reply.status, 422, "{act} {text:?}: {}", reply.text);
        }
    }
    assert_eq!(schemas["SuppliedResponse"]["properties"]["headers"]["maxItems"], 64);
    let line = json!({ "name": "etag", "value": "" });
    assert_ne!(resolve_with(&vec![line.clone(); 64]).await.status, 422);
    resolve_with(&vec![line; 65]).await.check(422, "unprocessable");
}

#[tokio::test]
async fn every_change_is_in_the_audit_log_before_and_after() {
    // These need something that exists, and have their own tests.
    let has_own_test = |it: &Operation| {
        ["/settle", "/duplicates/", "/stored-errors/", "{id}", "/proposal/"]
            .iter()
            .any(|part| it.path.contains(part))
    };
    // A wish for a question changes no key. The answer does, and gets its own entries.
    let changes = |it: &Operation| it.changes() && it.path != "/keys/ask";
    for operation in operations().iter().filter(|it| changes(it) && !has_own_test(it)) {
        let world = world().await;
        operation.send(&world, |_| {}).await;
        let entries = world.audit().await;
        let phases: Vec<_> = entries.iter().map(|it| serde_json::json!(it.phase)).collect();
        assert_eq!(phases, ["intent", "outcome"], "{operation:?}");
        assert_eq!(entries[1].intent, Some(entries[0].number));
        for entry in entries {
            assert_eq!((entry.actor.as_str(), entry.address.as_str()), ("anna", "127.0.0.1"));
            assert_eq!(entry.reason, "a test");
            let is_of_key = operation.path.starts_with("/keys");
            assert_eq!(entry.subject == Some(identity(KEY).to_hex()), is_of_key);
            assert_eq!(entry.seen.map(|seen| seen.fence), is_of_key.then_some(1));
            assert_eq!(entry.request.len(), 16);
        }
    }
}

#[tokio::test]
async fn every_response_has_security_headers() {
    let world = world().await;
    for operation in operations() {
        let reply = operation.send(&world, |_| {}).await;
        for (name, wanted) in [
            ("x-content-type-options", "nosniff"),
            ("x-frame-options", "DENY"),
            ("referrer-policy", "no-referrer"),
            ("cache-control", "no-store"),
        ] {
            assert_eq!(reply.headers[name], wanted, "{operation:?}");
        }
        let policy = reply.headers["content-security-policy"].to_str().unwrap();
        assert!(policy.starts_with("default-src 'none'"), "{policy}");
        assert!(!policy.contains("unsafe-inline"), "{policy}");
    }
    world.send(world.request("GET", "/nowhere", None)).await.check(404, "not-found");
    world.send(world.request("PUT", "/keys", None)).await.check(405, "method-not-allowed");
}

#[test]
fn every_operation_documents_its_errors() {
    let document = serde_json::to_value(document()).unwrap();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let summary = operation["summary"].as_str().unwrap_or_default();
            assert!(!summary.is_empty(), "{method} {path} says nothing of itself");
            let answers = operation["responses"].as_object().unwrap();
            let harmless = path.ends_with("openapi.json");
            assert!(harmless || answers.contains_key("default"), "{method} {path}");
        }
    }
}

#[test]
fn the_published_document_is_that_of_the_handlers() {
    let written = include_str!("../../../docs/openapi.json");
    let made = serde_json::to_string_pretty(&document()).unwrap() + "\n";
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/openapi.json");
        std::fs::write(path, &made).unwrap();
        return;
    }
    assert_eq!(written, made, "LATCHKEY_UPDATE=1 writes docs/openapi.json anew");
}

#[test]
fn each_operation_has_its_own_id() {
    let document = serde_json::to_value(document()).unwrap();
    let paths = document["paths"].as_object().unwrap().values();
    let mut seen = std::collections::BTreeSet::new();
    for operation in paths.flat_map(|it| it.as_object().unwrap().values()) {
        let id = operation["operationId"].as_str().unwrap();
        assert!(seen.insert(id), "`{id}` is used twice. Set `operation_id`");
    }
}
