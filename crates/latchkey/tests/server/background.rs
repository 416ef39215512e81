//! What the log and the metrics say about background tasks.

use latchkey_harness::latchkey::{Home, Server};
use latchkey_harness::wait::eventually;

use crate::metrics::sample;

const FAILS: &str = "a background task fails";
const WORKS_AGAIN: &str = "a background task works again";

fn of_task(server: &Server, metric: &str, task: &str) -> u64 {
    sample(server, &format!("background_task_{metric}{{task={task:?}}}")).unwrap()
}

#[test]
fn a_task_that_fails_shows_in_the_log_and_in_the_metrics() {
    let home = Home::default();
    let file = home.path("tokens");
    std::fs::write(&file, "0123456789abcdef").unwrap();
    let server = home.serve(&["--token-file", file.to_str().unwrap()], &[]);
    let value = |metric| of_task(&server, metric, "token_file");
    let last_error_is = |kind: &str| {
        let series = format!("background_task_last_error{{task=\"token_file\",kind={kind:?}}}");
        sample(&server, &series) == Some(1)
    };
    eventually("the task has run", || (value("runs_total") > 0).then_some(()));
    assert_eq!((value("failures_total"), value("failing")), (0, 0));
    assert!(value("last_success_timestamp_seconds") > 0 && last_error_is("none"));

    std::fs::write(&file, "short").unwrap();
    eventually("the task has failed twice", || (value("failures_total") >= 2).then_some(()));
    assert_eq!(value("failing"), 1);
    assert!(last_error_is("invalid_file") && !last_error_is("none"));

    std::fs::write(&file, "0123456789abcdef-new").unwrap();
    eventually("the task works again", || server.log().contains(WORKS_AGAIN).then_some(()));
    assert_eq!(value("failing"), 0);
    assert!(last_error_is("invalid_file"));
    let log = server.stop().log;
    let warnings: Vec<_> = log.lines().filter(|line| line.contains(FAILS)).collect();
    assert_eq!(warnings.len(), 1, "{log}");
    for part in ["WARN", "task=\"token_file\"", "A token has at least 16"] {
        assert!(warnings[0].contains(part), "{part} is missing: {log}");
    }
}

#[test]
fn while_the_store_is_down_only_the_ping_warns() {
    let home = Home::default();
    let mut redis = home.start_redis();
    let server = home.serve(&[], &[("LATCHKEY_STORE", &home.redis_url())]);
    redis.kill();
    eventually("a task has failed three times", || {
        (of_task(&server, "failures_total", "data_loss") >= 3).then_some(())
    });
    eventually("the ping warns", || {
        server.log().contains("the store does not answer").then_some(())
    });
    assert_eq!(of_task(&server, "failing", "ping"), 1);
    assert!(!server.log().contains(FAILS), "{}", server.log());
}
