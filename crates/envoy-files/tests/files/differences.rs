//! When the commands print which rows of the table of differences. `tests/tests/gateway/twin/` shows the rows in Envoy.

use latchkey_envoy_files::{DIFFERENCES, IntoRequest, Stage};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, document};
use crate::into::{RULES, envoy, fitted, run, with_rules};
use crate::manifests::{values, with};
use crate::recorded::{print, read};

const USUAL: [&str; 7] = ["held", "shedding", "store", "timeout", "bodies", "messages", "counters"];

fn rows_in(text: &str) -> Vec<&'static str> {
    DIFFERENCES.iter().filter(|row| text.contains(row.what)).map(|row| row.id).collect()
}

fn rows(envoy: &Bootstrap, request: &IntoRequest) -> Vec<&'static str> {
    rows_in(&run(envoy, request).unwrap().reasons.concat())
}

#[test]
fn into_prints_each_row_when_it_first_concerns_the_file() {
    let observe = IntoRequest { observe: true, ..with_rules(RULES) };
    assert_eq!(rows(&envoy(), &observe), USUAL);
    assert_eq!(rows(&envoy(), &with_rules(RULES)), USUAL);

    let mut guarded = fitted(&envoy(), &with_rules(RULES));
    assert!(rows(&guarded, &with_rules(RULES)).is_empty());

    let action = json!({ "cluster": "payments", "retry_policy": { "retry_on": "5xx" } });
    let routes = &mut guarded.manager(0, "route_config")["virtual_hosts"][0]["routes"];
    *routes = json!([{ "match": { "prefix": "/refunds" }, "route": action }, routes[0]]);
    let wider = RULES.replace(r#""/v1/payments""#, r#""/v1/payments", "/refunds""#);
    assert_eq!(rows(&guarded, &with_rules(&wider)), ["retries", "repeats"]);
}

#[test]
fn a_rule_gets_no_row_about_what_it_has_decided() {
    let decided = r#""outcomes": { "not_done": [503] }, "paths""#;
    let request =
        IntoRequest { attached: true, ..with_rules(&RULES.replace(r#""paths""#, decided)) };
    assert_eq!(rows(&envoy(), &request), ["held", "store", "bodies", "messages"]);
}

#[test]
fn manifests_come_with_the_rows_until_the_filter_runs() {
    let rows = |form, name, stage| {
        let outliers = r#""outlier_detection":{"consecutive_5xx":2},"connect_timeout""#;
        let dump = read(form, name).replace(r#""connect_timeout""#, outliers);
        let printed = print(form, document("dump.json", &dump), Some(stage), &Value::Null);
        assert_eq!(printed.code, 0, "{printed:?}");
        rows_in(&printed.stderr)
    };
    for (form, own) in [("envoy-gateway", "log-gaps"), ("istio-gateway", "repeats")] {
        let first = rows(form, "prepared.json", Stage::Switch);
        assert!(USUAL.iter().chain(&[own, "ejection"]).all(|id| first.contains(id)), "{first:?}");
        assert!(rows(form, "before.json", Stage::Prepare).is_empty());
        assert!(rows(form, "installed.json", Stage::Switch).is_empty());
        assert_eq!(rows_in(&with(RULES, &values(form.parse().unwrap())).stderr), USUAL);
    }
}
