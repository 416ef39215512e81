//! Whether Prometheus and Grafana understand the files in `deploy/`, and the metrics in them exist.

mod grafana;
mod promql;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use latchkey_harness::tools::{Tools, can_run, fetched, fetched_or_skip, output, redis_server};
use serde::Deserialize;
use serde_json::Value;

use promql::{Metric, Metrics, check};

const ALERTS: &str = include_str!("../../../../deploy/status-alerts.yaml");
const DASHBOARD: &str = include_str!("../../../../deploy/grafana.json");
const PAGE: &str = include_str!("../../../../docs/metrics.md");
const SCENES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/alerts/scenes.json");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    name: String,
    rules: Vec<Alert>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Alert {
    alert: String,
    expr: String,
    r#for: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

fn alerts() -> Vec<Alert> {
    let file: Value = serde_saphyr::from_str(ALERTS).unwrap();
    let (settings, groups) = file["groups"].as_array().unwrap().split_first().unwrap();
    assert_eq!(settings["name"], "latchkey-settings");
    let fields = |it: &Value| it.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ");
    assert_eq!([fields(&file), fields(settings)], ["groups", "name rules"]);
    let groups: Vec<_> = groups.iter().map(|it| Group::deserialize(it).unwrap()).collect();
    assert!(groups.iter().all(|group| group.name.starts_with("latchkey-")));
    groups.into_iter().flat_map(|group| group.rules).collect()
}

fn dashboard() -> Value {
    serde_json::from_str(DASHBOARD).unwrap()
}

fn panels(dashboard: &Value) -> &[Value] {
    dashboard["panels"].as_array().unwrap()
}

fn targets(panel: &Value) -> &[Value] {
    panel["targets"].as_array().map_or(&[], Vec::as_slice)
}

/// Every expression of these files, with its location.
fn expressions() -> Vec<(String, String)> {
    let dashboard = dashboard();
    let of_panel = |panel: &Value| {
        let title = panel["title"].as_str().unwrap().to_owned();
        let exprs = targets(panel).iter().map(|target| target["expr"].as_str().unwrap().to_owned());
        exprs.map(|expr| (title.clone(), expr)).collect::<Vec<_>>()
    };
    let of_alerts = alerts().into_iter().map(|it| (it.alert, it.expr));
    of_alerts.chain(panels(&dashboard).iter().flat_map(of_panel)).collect()
}

/// The metrics in docs/metrics.md. Other tests compare it with what the server and the filter export.
fn documented() -> Metrics {
    let mut metrics = Metrics::new();
    let is_metric = |line: &&str| line.starts_with("| `latchkey_") || line.starts_with("| `envoy_");
    for line in PAGE.lines().filter(is_metric) {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let (name, kind) = (cells[1].trim_matches('`'), cells[2]);
        let (name, labels) = name.split_once('{').unwrap_or((name, ""));
        let labels: Vec<_> = labels.trim_end_matches('}').split(',').collect();
        if kind == "histogram" {
            for part in ["_bucket", "_sum", "_count"] {
                let labels = if part == "_bucket" { vec!["le"] } else { Vec::new() };
                metrics.insert(format!("{name}{part}"), Metric { kind: "counter", labels });
            }
        } else {
            metrics.insert(name.to_owned(), Metric { kind, labels });
        }
    }
    // Prometheus writes these two.
    metrics.insert("up".to_owned(), Metric { kind: "gauge", labels: Vec::new() });
    let labels = vec!["alertname", "alertstate", "rule"];
    metrics.insert("ALERTS".to_owned(), Metric { kind: "gauge", labels });
    metrics
}

#[test]
fn every_expression_is_valid_and_uses_metrics_that_exist() {
    let metrics = documented();
    for (place, expr) in expressions() {
        assert_eq!(check(&expr, &metrics), Ok(()), "{place}: {expr}");
    }
}

#[test]
fn mistakes_in_expressions_are_found() {
    let metrics = documented();
    for (expr, problem) in [
        ("sum(latchkey_store_up", "unclosed left parenthesis"),
        ("latchkey_store_upp", "no metric latchkey_store_upp"),
        ("rate(latchkey_store_up[5m])", "latchkey_store_up is not a counter"),
        ("latchkey_store_up{rule=\"a\"}", "latchkey_store_up has no label rule"),
        ("max by (job) (sum by (rule) (latchkey_store_up))", "latchkey_store_up has no label rule"),
        ("latchkey_batches_total{result=\"lost\"}", "latchkey_batches_total has no lost"),
    ] {
        let found = check(expr, &metrics).unwrap_err();
        assert!(found.contains(problem), "{expr}: {found}");
    }
}

#[test]
fn every_alert_says_what_happened_and_where_to_read_on() {
    let mut names: Vec<_> = alerts().into_iter().map(|it| it.alert).collect();
    names.sort();
    names.dedup();
    assert_eq!(names.len(), alerts().len(), "names are unique");
    for Alert { alert, r#for, labels, annotations, .. } in alerts() {
        assert!(!r#for.is_empty(), "{alert} does not say for how long");
        assert!(["page", "ticket"].contains(&labels["severity"].as_str()), "{alert}");
        assert!(!annotations["summary"].is_empty(), "{alert}");
        for part in ["Why:", "What to do:"] {
            assert!(annotations["description"].contains(part), "{alert} does not say {part}");
        }
        let (file, section) = match annotations["runbook"].split_once('#') {
            Some((file, section)) => (file, Some(section)),
            None => (annotations["runbook"].as_str(), None),
        };
        assert!(file.starts_with("docs/"), "{alert}: {file}");
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../..");
        let page = std::fs::read_to_string(root.join(file)).unwrap();
        let titles = page.lines().filter(|line| line.starts_with('#'));
        let mut anchors =
            titles.map(|line| line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-"));
        assert!(
            section.is_none_or(|it| anchors.any(|anchor| anchor == it)),
            "{alert}: {section:?}"
        );
    }
}

fn judge_alerts(promtool: &Path, scenes: &str) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/alerts/status.py");
    output(Command::new("python3").args(["-B", script]).arg(promtool).env("SCENES", scenes))
        .unwrap();
}

#[test]
fn a_few_alerts_tell_of_each_finding_and_of_what_the_status_cannot_see() {
    assert!(alerts().len() <= 8);
    if let Some(promtool) = fetched_or_skip("promtool", "the alerts on recorded faults") {
        judge_alerts(&promtool, SCENES);
    }
}

#[test]
#[ignore = "waits for each alert in real time, which takes a quarter of an hour"]
fn prometheus_pages_for_a_second_incident_and_not_for_a_stuck_key() {
    const WHAT: &str = "the alerts in Prometheus";

    let Some(promtool) = fetched_or_skip("promtool", WHAT) else { return };
    let prometheus = promtool.with_file_name("prometheus");
    let needs: [&[&str]; 2] =
        [&["unshare", "-rmn", "true"], &[prometheus.to_str().unwrap(), "--version"]];
    if !needs.iter().all(|command| can_run(command, WHAT)) {
        return;
    }
    let tools = Tools::find().unwrap();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/alerts/live.py");
    let mut scene = Command::new("unshare");
    scene
        .args(["-rmn", "python3", "-B", script])
        .args([tools.latchkey, tools.envoy, prometheus])
        .env("PYTHONPATH", fetched(&["kubernetes"]).unwrap());
    output(&mut scene).unwrap();
}

#[test]
#[ignore = "causes each fault with the real programs, which takes minutes"]
fn alerts_hold_on_freshly_recorded_scenes() {
    const WHAT: &str = "the alerts on fresh scenes";
    const FRESH: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/alert-scenes.json");
    const PRINT_LIBRARY: [&str; 6] = ["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"];

    let Some(promtool) = fetched_or_skip("promtool", WHAT) else { return };
    let needs: [&[&str]; 3] =
        [&["unshare", "-rmn", "true"], &["openssl", "version"], &PRINT_LIBRARY];
    if !needs.iter().all(|command| can_run(command, WHAT)) {
        return;
    }
    let faketime = output(Command::new(PRINT_LIBRARY[0]).args(&PRINT_LIBRARY[1..])).unwrap();
    let tools = Tools::find().unwrap();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/alerts/record.py");
    let mut recorder = Command::new("unshare");
    recorder
        .args(["-rmn", "python3", script, FRESH])
        .args([tools.latchkey, tools.envoy, faketime.trim().into()])
        .args([redis_server().unwrap(), fetched(&["redis-cli"]).unwrap()])
        // These modules include PyYAML.
        .env("PYTHONPATH", fetched(&["kubernetes"]).unwrap());
    output(&mut recorder).unwrap();
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::copy(FRESH, SCENES).unwrap();
    }
    judge_alerts(&promtool, FRESH);
}

#[test]
fn the_dashboard_is_whole() {
    let dashboard = dashboard();
    let variables = dashboard["templating"]["list"].as_array().unwrap();
    assert_eq!(variables.len(), 3);
    assert_eq!(variables[0]["type"], "datasource");
    assert_eq!(variables[0]["name"], "datasource");

    let panels = panels(&dashboard);
    let rows = panels.iter().filter(|panel| panel["type"] == "row");
    let rows: Vec<_> = rows.map(|row| row["title"].as_str().unwrap()).collect();
    assert_eq!(rows, ["Health", "Traffic", "Retries", "State", "Gateways"]);

    let mut ids: Vec<_> = panels.iter().map(|panel| panel["id"].as_u64().unwrap()).collect();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), panels.len(), "ids are unique");

    let mut taken = BTreeMap::new();
    for panel in panels {
        let title = panel["title"].as_str().unwrap();
        let side = |name: &str| panel["gridPos"][name].as_u64().unwrap();
        assert!(side("x") + side("w") <= 24, "{title} is too wide");
        for x in side("x")..side("x") + side("w") {
            for y in side("y")..side("y") + side("h") {
                assert_eq!(taken.insert((x, y), title), None, "{title} covers another");
            }
        }
        if panel["type"] == "row" {
            continue;
        }
        assert!(!targets(panel).is_empty(), "{title} shows nothing");
        assert!(!panel["description"].as_str().unwrap().is_empty(), "{title} explains nothing");
        for target in targets(panel) {
            let expr = target["expr"].as_str().unwrap();
            let metrics = expr.matches("latchkey_").chain(expr.matches("envoy_")).count();
            assert_eq!(expr.matches("$job").count(), metrics, "{title} mixes stores");
        }
        if panel["type"] == "stat" {
            // Grafana shows the first colour if it has no data.
            let first = &panel["fieldConfig"]["defaults"]["thresholds"]["steps"][0];
            assert_eq!(first["color"], "#808080", "{title} is not grey without data");
        }
        for source in targets(panel).iter().chain([panel]).map(|it| &it["datasource"]) {
            assert_eq!(source["uid"], "${datasource}", "{title} has a source of its own");
        }
    }
}
