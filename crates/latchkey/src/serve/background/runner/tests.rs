use std::collections::VecDeque;
use std::io::{Read as _, Seek as _};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::serve::health::PingCounts;

const SECOND: Duration = Duration::from_secs(1);

/// Each run takes a second. The first runs fail with `errors`.
#[derive(Default)]
struct Scripted {
    errors: VecDeque<ErrorKind>,
    starts: Arc<Mutex<Vec<Instant>>>,
}

impl Task for Scripted {
    fn new(_: &Context) -> Option<Self> {
        None
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        self.starts.lock().unwrap().push(Instant::now());
        sleep(SECOND).await;
        self.errors.pop_front().map_or(Ok(()), |kind| Err(error(kind)))
    }
}

fn error(kind: ErrorKind) -> TaskError {
    TaskError { kind, message: "the reason".to_owned() }
}

/// Repeats `task` for a little over `seconds`.
async fn repeat(task: Scripted, period: Period, seconds: u32) -> TaskStatus {
    let (status, mut statuses) = (SharedStatus::new("test"), TaskStatuses::default());
    statuses.add(status.clone());
    let runner = Runner { name: "test", period, health: Arc::new(StoreHealth::up()), status };
    timeout(seconds * SECOND + SECOND / 2, runner.repeat(task)).await.unwrap_err();
    statuses.current()[0]
}

#[tokio::test(start_paused = true)]
async fn a_period_counts_from_the_start_or_from_the_end_of_a_run() {
    for (period, expected_s) in [
        (Period::Every(3 * SECOND), vec![0, 3, 6, 9]),
        (Period::After(3 * SECOND), vec![0, 4, 8]),
        (Period::Every(SECOND / 4), (0..=9).collect()),
    ] {
        let (task, began) = (Scripted::default(), Instant::now());
        let starts = task.starts.clone();
        repeat(task, period, 9).await;
        let starts = starts.lock().unwrap();
        let starts_s: Vec<_> = starts.iter().map(|start| (*start - began).as_secs()).collect();
        assert_eq!(starts_s, expected_s, "{period:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_runs_again_after_failures_and_its_status_keeps_the_last_error() {
    let failing_twice = || Scripted {
        errors: [ErrorKind::StoreDamaged, ErrorKind::StoreLate].into(),
        ..Scripted::default()
    };
    let status = repeat(failing_twice(), Period::After(SECOND), 1).await;
    assert_eq!((status.runs, status.failures, status.is_failing), (1, 1, true));
    assert_eq!((status.last_error, status.last_success_s), (Some(ErrorKind::StoreDamaged), 0));

    let status = repeat(failing_twice(), Period::After(SECOND), 5).await;
    assert_eq!((status.runs, status.failures, status.is_failing), (3, 2, false));
    assert_eq!(status.last_error, Some(ErrorKind::StoreLate));
    assert!(status.last_success_s > 0);
}

/// The lines of level `info` and above for a `story`. In it, `+` and `-` are pings that succeed and fail.
/// `o` is a run that succeeds, `x` a run that fails with `kind`.
fn logged(kind: ErrorKind, story: &str) -> Vec<String> {
    // With only one subscriber, `tracing` turns a line off for all threads if another test reaches it first.
    let _second_subscriber = tracing::Dispatch::new(tracing_subscriber::registry());
    let mut file = tempfile::tempfile().unwrap();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).without_time().with_target(false);
    let subscriber = subscriber.with_writer(file.try_clone().unwrap()).finish();
    tracing::subscriber::with_default(subscriber, || {
        let (mut log, mut pings) = (FailureLog::new("test"), PingCounts::default());
        for event in story.chars() {
            match event {
                '+' => pings.answered += 1,
                '-' => pings.failed += 1,
                'o' => log.note_success(),
                _ => log.note_failure(&error(kind), pings),
            }
        }
    });
    let mut text = String::new();
    file.rewind().unwrap();
    file.read_to_string(&mut text).unwrap();
    text.lines().map(|line| line.trim().to_owned()).collect()
}

#[test]
fn the_log_has_the_start_and_the_end_of_a_failure_but_not_an_outage_of_the_store() {
    assert_eq!(
        logged(ErrorKind::InvalidFile, "oxxxoo"),
        [
            r#"WARN a background task fails. The server keeps trying task="test" kind="invalid_file" error=the reason"#,
            r#"INFO a background task works again task="test""#,
        ]
    );
    for (story, lines, why) in [
        ("o+x+x+x+x+o", 2, "only this task fails"),
        ("x+x+o+x+x", 3, "it fails again later"),
        ("o+xx-x-x-x+o", 0, "the task notices the outage before the ping"),
        ("o+x--++x+o", 0, "the outage ends between two runs"),
        ("o+x-x+x+x", 1, "the task still fails after the outage"),
        ("o+x+o+x+o", 0, "single runs are late"),
    ] {
        assert_eq!(logged(ErrorKind::StoreLate, story).len(), lines, "{why}");
    }
}
