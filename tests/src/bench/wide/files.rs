//! Commands that read and write files. The cost is the command's CPU time.

use serde_json::{Value, json};

use super::gateway::{INTO, prefix_rules, rule};
use super::row::{Job, Row, Work};
use crate::stage::StoreKind;

const ROUTES: usize = 100;
const RULES: usize = 10;
const RECORDED_CALLS: usize = 100;

/// What a user's Envoy file and rules have.
#[derive(Clone, Copy, Debug)]
enum Shape {
    OneRule,
    RuleForTenRoutes,
    /// One rule, and each route has a `prefix_rewrite`.
    Rewrites,
}

pub(super) fn rows() -> Vec<Row> {
    const VALIDATE: &str = "\"$ENVOY\" --mode validate --log-level off -c envoy.yaml";
    const CHECK: &str = "latchkey check rules.json --envoy guarded.yaml";

    let mut rows = Vec::new();
    for (name, shape, input) in [
        ("one-rule", Shape::OneRule, "100/1,000 routes"),
        ("many-rules", Shape::RuleForTenRoutes, "100/1,000 routes, 10/100 rules"),
        ("rewrites", Shape::Rewrites, "100/1,000 routes"),
    ] {
        let job = Job("Envoy validates the file", on_files(shape, VALIDATE, "OK"));
        let into = on_files(shape, INTO, "latchkey_execute");
        rows.push(Row::new(&format!("files/into/{name}"), input, into, job.clone()));
        let check = on_files(shape, CHECK, "");
        rows.push(Row::new(&format!("files/check/{name}"), input, check, job.clone()));
        if matches!(shape, Shape::RuleForTenRoutes) {
            let start = "latchkey check --start --envoy guarded.yaml";
            rows.push(Row::new(
                "files/check-start",
                input,
                on_files(shape, start, "can start"),
                job,
            ));
        }
    }

    // Each script changes the rules twice, and so ends where it has begun.
    // With Latchkey in the file, Envoy would spend seconds on compiling the filter.
    let validate =
        "\"$ENVOY\" --mode validate --log-level off --config-yaml \"$(< envoy.yaml.bak)\"";
    let validate_twice = on_gateway(validate, "OK").times(2);
    let job = Job("Envoy validates the file twice", validate_twice);
    let apply =
        on_gateway("latchkey apply longer.json; latchkey apply rules.json", "is now 604800");
    rows.push(Row::new("files/apply-twice", "10/100 rules", apply, job.clone()));
    let pause = on_gateway("latchkey pause /r0/; latchkey resume", "No path is paused");
    rows.push(Row::new("files/pause-and-resume", "10/100 rules", pause, job));

    let job = Job("`jq` prints the recording", on_recording("jq . shop.har", "entries"));
    for (name, script) in [
        ("files/recording/calls", "latchkey check --requests shop.har"),
        ("files/recording/rules", "latchkey check rules.json --requests shop.har"),
    ] {
        rows.push(Row::new(name, "100/1,000 calls", on_recording(script, "/pay/"), job.clone()));
    }
    rows
}

/// Runs a script next to `rules.json`, `envoy.yaml`, and the `guarded.yaml` that `--into` makes of them.
fn on_files(shape: Shape, script: &'static str, expected: &'static str) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.any(StoreKind::Redis).await?;
        let rules = match shape {
            Shape::RuleForTenRoutes => prefix_rules(RULES * scale),
            Shape::OneRule | Shape::Rewrites => vec![rule("all", &json!({ "paths": ["/r"] }))],
        };
        let routes: String = (0..ROUTES * scale).map(|number| route(shape, number)).collect();
        // No Envoy runs these files.
        let unused = (([127, 0, 0, 1], 10_000).into(), ([127, 0, 0, 1], 9_901).into());
        let folder = site.write_files(&format!("{shape:?}-{scale}"), &rules, &routes, unused)?;

        if script.contains("guarded.yaml") && !folder.join("guarded.yaml").exists() {
            site.shell(&folder, &format!("{INTO} > guarded.yaml")).await?;
        }
        site.shell(&folder, script).await?.cpu_if_printed(expected)
    })
}

fn route(shape: Shape, number: usize) -> String {
    let rewrite = match shape {
        Shape::Rewrites => format!(", prefix_rewrite: /internal/r{number}/"),
        Shape::OneRule | Shape::RuleForTenRoutes => String::new(),
    };
    let indent = " ".repeat(14);
    format!(
        "{indent}- match: {{ prefix: /r{number}/ }}\n{indent}  route: {{ cluster: service{rewrite} }}\n"
    )
}

/// Runs a script next to a running Envoy. `longer.json` has its rules with another retention.
fn on_gateway(script: &'static str, expected: &'static str) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.any(StoreKind::Redis).await?;
        let folder = site.gateway(prefix_rules(RULES * scale)).await?.folder;
        site.shell(&folder, "jq '.rules[0].ttl_s = 604800' rules.json > longer.json").await?;
        site.shell(&folder, script).await?.cpu_if_printed(expected)
    })
}

/// Runs a script next to `shop.har`, and a rule for its payments.
fn on_recording(script: &'static str, expected: &'static str) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.any(StoreKind::Redis).await?;
        let folder = site.stage.folder().join(format!("recording-{scale}"));
        if !folder.exists() {
            let entries: Vec<_> = (0..RECORDED_CALLS * scale).map(recorded_call).collect();
            let recording = json!({ "log": { "version": "1.2", "entries": entries } });
            let fields = json!({ "client": { "header": "authorization" }, "once_per": "body:id" });
            let rules = json!({ "rules": [rule("pay", &fields)] });
            std::fs::create_dir(&folder)?;
            std::fs::write(folder.join("shop.har"), recording.to_string())?;
            std::fs::write(folder.join("rules.json"), rules.to_string())?;
        }
        site.shell(&folder, script).await?.cpu_if_printed(expected)
    })
}

/// One call a second. Each tenth pays, and the others fill a cart.
fn recorded_call(number: usize) -> Value {
    let path = if number.is_multiple_of(10) { "/pay/" } else { "/cart/items" };
    let header = |name: &str, value: &str| json!({ "name": name, "value": value });
    let is_json = header("content-type", "application/json");
    let key = header("idempotency-key", &format!("0b1c2d3e-0000-4000-8000-{number:012}"));
    let text = json!({ "id": format!("order-{number}"), "note": "gift wrap ".repeat(100) });
    let body = json!({ "mimeType": "application/json", "text": text.to_string() });
    json!({
        "startedDateTime": format!("2026-01-01T12:{:02}:{:02}.000Z", number / 60, number % 60),
        "time": 10,
        "request": {
            "method": "POST",
            "url": format!("http://127.0.0.1:10000{path}"),
            "headers": [is_json, key, header("authorization", "Bearer anna")],
            "postData": body,
        },
        "response": { "status": 201, "headers": [is_json], "content": body },
    })
}
