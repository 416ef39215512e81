//! What Prometheus gets from a running server.

use latchkey_core::operation::{Fail, FailKind, FilterEvent, Reply};
use latchkey_core::record::ExecutionId;
use latchkey_core::wire;
use latchkey_harness::latchkey::Home;
use latchkey_harness::latchkey::http::get;

use crate::{batch, claim, result, subject};

#[test]
fn metrics_are_on_a_listener_of_their_own() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    server.batch(&[], &claim(1));
    let metrics = get(server.metrics, "/metrics");
    assert_eq!(metrics.status, 200);
    let counted = "\nlatchkey_operations_total{kind=\"claim\",result=\"claimed\"} 1\n";
    assert!(metrics.text().contains(counted), "{}", metrics.text());
    assert_eq!(server.get("/metrics").status, 404);
    assert_eq!(get(server.metrics, "/readyz").status, 404);
}

#[test]
fn every_metric_and_its_labels_are_documented_and_no_other_is() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let claimed = result(&server.batch(&[], &claim(1)));
    let wire::OperationResult::Reply(Reply::Claimed(claimed)) = claimed else {
        panic!("not claimed: {claimed:?}")
    };
    let fail = Fail {
        execution: ExecutionId([1; 16]),
        fence: Some(claimed.fence),
        fingerprint: None,
        kind: FailKind::Ambiguous,
        status: None,
        retry_after_us: 0,
        subject: subject(),
    };
    result(&server.batch(&[], &batch(FilterEvent::Fail(fail))));
    let metrics = get(server.metrics, "/metrics");
    let text = metrics.text();
    for name in ["unknown_results_total", "held_keys"] {
        let sample = format!("\nlatchkey_{name}{{rule=\"payments\"}} 1\n");
        assert!(text.contains(&sample), "{sample} is missing: {text}");
    }

    let row = |line: &str| {
        let (name, kind) = line.split_once(' ').unwrap();
        format!("| `{name}{}` | {kind} |", labels(text, name))
    };
    let mut exported: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")).map(row).collect();
    // The filter's tests check the rest of the page.
    let page = include_str!("../../../docs/metrics.md");
    let (page, _) = page.split_once("## What the filter counts").unwrap();
    let rows = page.lines().filter(|line| line.starts_with("| `latchkey_"));
    let mut documented: Vec<_> =
        rows.map(|line| line.splitn(4, '|').take(3).collect::<Vec<_>>().join("|") + "|").collect();
    exported.sort();
    documented.sort();
    assert_eq!(documented, exported);
}

/// The names of a metric's labels, like `{kind,result}`.
fn labels(text: &str, metric: &str) -> String {
    let start = format!("{metric}{{");
    let Some(sample) = text.lines().find_map(|line| line.strip_prefix(&start)) else {
        return String::new();
    };
    let (labels, _) = sample.split_once('}').unwrap();
    let names: Vec<_> = labels.split(',').map(|label| label.split_once('=').unwrap().0).collect();
    format!("{{{}}}", names.join(","))
}
