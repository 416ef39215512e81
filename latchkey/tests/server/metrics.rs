//! What Prometheus gets from a running server.

#[path = "../../../tests/src/manual/generated.rs"]
mod generated;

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

    let after = |start| text.lines().filter_map(move |it| it.strip_prefix(start)?.split_once(' '));
    let rows = after("# TYPE ").zip(after("# HELP ")).map(|((name, kind), (_, help))| {
        [format!("`{name}{}`", labels(text, name)), kind.to_owned(), help.to_owned()]
    });
    generated::assert_table("metrics.md", "HELP", ["metric", "type", "meaning"], rows);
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
