//! What Prometheus gets from a running server.

#[path = "../../../../tests/src/manual/generated.rs"]
mod generated;

use std::time::{Duration, UNIX_EPOCH};

use latchkey_core::operation::{Fail, FailKind, FilterEvent, Reply, Timing};
use latchkey_core::record::ExecutionId;
use latchkey_core::wire;
use latchkey_harness::latchkey::http::get;
use latchkey_harness::latchkey::{Home, Server};

use crate::{batch, claim, result, subject};

/// The value of `latchkey_` and `series`.
pub(crate) fn sample(server: &Server, series: &str) -> Option<u64> {
    let (metrics, start) = (get(server.metrics, "/metrics"), format!("latchkey_{series} "));
    metrics.text().lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
}

#[test]
fn tokens_that_are_made_to_last_show_when_they_expire() {
    let home = Home::default();
    let file = home.path("tokens");
    std::fs::write(&file, "0123456789abcdef-lasting\n0123456789abcdef-old expires=2033-05-17")
        .unwrap();
    for (name, life) in
        [("script", "20d"), ("visit", "1d"), ("renewed", "20d"), ("renewed", "never")]
    {
        home.run(&["token", "create", "--name", name, "--role", "viewer", "--expires", life], &[])
            .ok();
    }
    let server = home.serve(&["--token-file", file.to_str().unwrap()], &[]);
    let end = |kind, name| {
        sample(&server, &format!("expiry_timestamp_seconds{{kind={kind:?},name={name:?}}}"))
    };
    // `date -ud 2033-05-18 +%s`
    assert_eq!(
        [end("gateway_token", "line 1"), end("gateway_token", "line 2")],
        [None, Some(1_999_987_200)]
    );
    let left_s = end("admin_token", "script").unwrap() - UNIX_EPOCH.elapsed().unwrap().as_secs();
    assert_eq!(left_s.div_ceil(86_400), 20);
    assert_eq!([end("admin_token", "visit"), end("admin_token", "renewed")], [None, None]);
}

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
    home.token("script", "viewer");
    // No key of this rule exists, so nothing is asked.
    let secret = [("LATCHKEY_WEBHOOK_SECRET", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")];
    let server = home.serve(&["--ask=refunds=http://127.0.0.1:9/"], &secret);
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
        retry_after: Duration::ZERO,
        subject: subject(),
        timing: Timing::InTime,
    };
    result(&server.batch(&[], &batch(FilterEvent::Fail(fail))));
    let metrics = get(server.metrics, "/metrics");
    let text = metrics.text();
    for name in ["claims_total", "unknown_results_total", "held_keys"] {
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
