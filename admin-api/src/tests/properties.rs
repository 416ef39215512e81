//! For any request, the response matches the OpenAPI document and is not a server error.
//!
//! Requests are generated from the document's schemas, sometimes with invalid parts. The status and
//! body of each response must match the document.

use axum::body::Body;
use axum::http::Request;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any};
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use serde_json::{Map, Value, json};

use super::world::{World, identity};
use crate::document;

/// How deep a made value may be.
const DEEP: u32 = 6;

/// Texts that are valid for some fields, or invalid for all.
const TEXTS: [&str; 12] =
    ["", "payments", "acme", "prod", "held", "true", "0", "-1", "\u{0}", "é\u{202e}", "a b", "%"];

/// Choices, one byte each; 0 when there are none left.
struct Choices<'a> {
    bytes: std::slice::Iter<'a, u8>,
    /// The id of the world's request that may have run twice.
    duplicate_id: &'a str,
}

impl Choices<'_> {
    fn below(&mut self, count: usize) -> usize {
        let byte = self.bytes.next().copied().unwrap_or(0);
        usize::from(byte) % count.max(1)
    }

    /// Seldom true.
    fn odd(&mut self) -> bool {
        self.below(16) == 15
    }

    /// A text for the member `name`: mostly one that is good there.
    fn text(&mut self, name: &str) -> String {
        let identity = identity("a").to_hex();
        let good = match name {
            "identity" => identity.as_str(),
            "ids" => self.duplicate_id,
            "namespace" => "prod",
            "client" => "acme",
            "rule" => "payments",
            "key" => "a",
            "reason" => "a test",
            "file" => "b3JkZXIsc3RhdHVzCjE3LHBhaWQK",
            "limit" | "minutes" => "7",
            _ => "",
        };
        if !good.is_empty() && self.below(4) > 0 {
            return good.to_owned();
        }
        match self.below(4) {
            0 => identity,
            1 => "a".to_owned(),
            2 => "a".repeat(self.below(256) * 8),
            _ => TEXTS[self.below(TEXTS.len())].to_owned(),
        }
    }
}

struct Contract {
    document: Value,
    /// Path, method and operation.
    operations: Vec<(String, String, Value)>,
}

impl Contract {
    fn new() -> Self {
        let document = serde_json::to_value(document()).unwrap();
        let mut operations = Vec::new();
        for (path, item) in document["paths"].as_object().unwrap() {
            for (method, operation) in item.as_object().unwrap() {
                operations.push((path.clone(), method.to_uppercase(), operation.clone()));
            }
        }
        Self { document, operations }
    }

    fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        match schema.get("$ref").and_then(Value::as_str) {
            Some(name) => self.document.pointer(name.strip_prefix('#').unwrap()).unwrap(),
            None => schema,
        }
    }

    /// A value of the schema, or now and then another.
    fn make(&self, name: &str, schema: &Value, choices: &mut Choices<'_>, deep: u32) -> Value {
        let schema = self.resolve(schema);
        if choices.odd() || deep == 0 {
            return [json!(null), json!([]), json!({}), json!(-1), json!("odd")][choices.below(5)]
                .clone();
        }
        if let Some(values) = schema["enum"].as_array() {
            return values[choices.below(values.len())].clone();
        }
        for several in ["oneOf", "anyOf"] {
            if let Some(schemas) = schema[several].as_array() {
                return self.make(name, &schemas[choices.below(schemas.len())], choices, deep - 1);
            }
        }
        let kinds = kinds(schema);
        let kind = if kinds.is_empty() { "object" } else { kinds[choices.below(kinds.len())] };
        match kind {
            "boolean" => json!(choices.below(2) == 0),
            "integer" if name == "status" && choices.below(4) > 0 => json!(201),
            "integer" | "number" => {
                let numbers = [0, 1, 2, 200, 201, 500, 1440, u64::from(u32::MAX), u64::MAX];
                json!(numbers[choices.below(numbers.len())])
            }
            "string" => json!(choices.text(name)),
            "array" => {
                let count = choices.below(4);
                (0..count).map(|_| self.make(name, &schema["items"], choices, deep - 1)).collect()
            }
            "null" => Value::Null,
            _ => {
                let mut members = Map::new();
                for (name, member) in schema["properties"].as_object().into_iter().flatten() {
                    if !choices.odd() {
                        members.insert(name.clone(), self.make(name, member, choices, deep - 1));
                    }
                }
                if choices.odd() {
                    members.insert("unheard_of".to_owned(), json!(1));
                }
                Value::Object(members)
            }
        }
    }

    /// An ordinary value of the schema, with only its required members.
    fn plain(&self, name: &str, schema: &Value) -> Value {
        let schema = self.resolve(schema);
        match (name, kinds(schema).first().copied()) {
            (_, Some("array")) => json!([self.plain(name, &schema["items"])]),
            ("status", _) => json!(404),
            (_, Some("integer")) => json!(7),
            ("identity", _) => json!(identity("a").to_hex()),
            (_, Some("string")) => json!("payments"),
            _ => {
                let required = schema["required"].as_array().into_iter().flatten();
                let member =
                    |name: &str| (name.to_owned(), self.plain(name, &schema["properties"][name]));
                Value::Object(required.filter_map(Value::as_str).map(member).collect())
            }
        }
    }

    /// What is wrong with `value` by the schema.
    fn wrong(&self, schema: &Value, value: &Value, at: &str) -> Option<String> {
        let schema = self.resolve(schema);
        for several in ["oneOf", "anyOf"] {
            if let Some(schemas) = schema[several].as_array() {
                let fits = schemas.iter().any(|schema| self.wrong(schema, value, at).is_none());
                return (!fits).then(|| format!("{at}: {value} is none of {schemas:?}"));
            }
        }
        if let Some(all) = schema["allOf"].as_array() {
            return all.iter().find_map(|schema| self.wrong(schema, value, at));
        }
        if let Some(values) = schema["enum"].as_array() {
            return (!values.contains(value))
                .then(|| format!("{at}: {value} is not in {values:?}"));
        }
        let kinds = kinds(schema);
        let is = |kind: &&str| match *kind {
            "boolean" => value.is_boolean(),
            "integer" => value.is_u64() || value.is_i64(),
            "number" => value.is_number(),
            "string" => value.is_string(),
            "array" => value.is_array(),
            "null" => value.is_null(),
            _ => value.is_object(),
        };
        if !kinds.is_empty() && !kinds.iter().any(is) {
            return Some(format!("{at}: {value} is not {kinds:?}"));
        }
        for (nth, item) in value.as_array().into_iter().flatten().enumerate() {
            if let Some(wrong) = self.wrong(&schema["items"], item, &format!("{at}.{nth}")) {
                return Some(wrong);
            }
        }
        let members = value.as_object()?;
        for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            if !members.contains_key(name) {
                return Some(format!("{at}: {name} is missing"));
            }
        }
        let properties = schema["properties"].as_object()?;
        properties.iter().find_map(|(name, schema)| {
            self.wrong(schema, members.get(name)?, &format!("{at}.{name}"))
        })
    }

    fn request(&self, world: &World, choices: &mut Choices<'_>) -> (usize, Request<Body>) {
        let which = choices.below(self.operations.len());
        let is_plain = choices.bytes.as_slice().is_empty();
        let (path, method, operation) = &self.operations[which];
        let mut path = path.strip_prefix("/api/v1").unwrap().to_owned();
        let mut query = String::new();
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            let name = parameter["name"].as_str().unwrap();
            if parameter["in"] == "path" {
                let value = if choices.odd() { "odd".to_owned() } else { identity("a").to_hex() };
                path = path.replace(&format!("{{{name}}}"), &value);
            } else if choices.below(3) == 0 {
                let value = self.make(name, &parameter["schema"], choices, 1);
                let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                query.push_str(&format!("&{name}={}", encode(&text)));
            }
        }
        let body = operation.pointer("/requestBody/content/application~1json/schema");
        let body = body.map(|schema| {
            if is_plain { self.plain("", schema) } else { self.make("", schema, choices, DEEP) }
        });
        let path = if query.is_empty() { path } else { format!("{path}?{}", &query[1..]) };
        (which, world.request(method, &path, body.as_ref()))
    }
}

/// The types of a schema: one, several or none.
fn kinds(schema: &Value) -> Vec<&str> {
    let several = schema["type"].as_array().into_iter().flatten().filter_map(Value::as_str);
    schema["type"].as_str().into_iter().chain(several).collect()
}

fn encode(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

#[test]
fn responses_to_any_request_match_the_document() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let contract = Contract::new();
    let config =
        ProptestConfig { cases: 3_000, failure_persistence: None, ..ProptestConfig::default() };
    let mut answered = std::collections::BTreeMap::<(String, u16), u32>::new();
    let (world, mut used) = (runtime.block_on(ready()), 0_u32);
    let world = std::cell::RefCell::new(world);
    let answered_ref = std::cell::RefCell::new(&mut answered);
    let used = std::cell::RefCell::new(&mut used);
    // The same requests every time: enough of them for each operation to succeed.
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    TestRunner::new_with_rng(config, random)
        .run(&vec(any::<u8>(), 0..200), |bytes| {
            // A server limits the rate of changes.
            **used.borrow_mut() += 1;
            if **used.borrow() % 50 == 0 {
                *world.borrow_mut() = runtime.block_on(ready());
            }
            // Chance seldom makes a large request valid. So each operation also gets a plain one.
            let plain = u8::try_from(**used.borrow() - 1).ok();
            let plain = plain.filter(|which| usize::from(*which) < contract.operations.len());
            let bytes = plain.map_or(bytes, |which| vec![which]);
            let current = world.borrow();
            let (world, duplicate_id) = &*current;
            let mut choices = Choices { bytes: bytes.iter(), duplicate_id };
            let (which, request) = contract.request(world, &mut choices);
            let (path, method, operation) = &contract.operations[which];
            let reply = runtime.block_on(world.send(request));
            let status = reply.status.as_u16();
            let place = format!("{method} {path} {status}: {}", reply.text);
            *answered_ref.borrow_mut().entry((format!("{method} {path}"), status)).or_default() +=
                1;
            assert!(status < 500, "{place}");
            let responses = &operation["responses"];
            let own = responses.get(status.to_string());
            let response = own.or_else(|| responses.get("default").filter(|_| status >= 400));
            let response = response.unwrap_or_else(|| panic!("not in the document: {place}"));
            if own.is_none() {
                assert_eq!(reply.headers["content-type"], "application/problem+json", "{place}");
            }
            if let Some(schema) = response.pointer("/content/application~1json/schema") {
                let wrong = contract.wrong(schema, &reply.json(), "answer");
                assert!(wrong.is_none(), "{}: {place}", wrong.unwrap());
            }
            Ok(())
        })
        .unwrap();
    for (path, method, operation) in &contract.operations {
        let name = format!("{method} {path}");
        let own = |status: &u16| operation["responses"].get(status.to_string()).is_some();
        let good = answered.iter().any(|((it, status), _)| *it == name && own(status));
        // These need the response to an earlier request.
        let later = ["session", "/settlements", "/proposal/", "{id}"];
        let is_later = later.iter().any(|it| path.contains(it));
        assert!(good || is_later, "{name} never succeeds: {answered:#?}");
    }
}

/// A world with a key that most requests are about, and the id of a request that may have run twice.
async fn ready() -> (World, String) {
    let world = World::start().await;
    super::monitoring::outages::use_budget(&world, "acme").await;
    world.complete("a").await;
    super::monitoring::duplicates::run_twice(&world, "twice").await;
    let duplicates = world.get("/duplicates").await;
    let duplicate_id = duplicates["entries"][0]["id"].as_str().unwrap().to_owned();
    (world, duplicate_id)
}
