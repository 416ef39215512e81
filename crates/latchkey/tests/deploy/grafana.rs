//! Whether Grafana understands the dashboard, by the schema in its SDK.

use std::io::Write as _;
use std::process::{Command, Stdio};

use latchkey_harness::tools::fetched;

use crate::DASHBOARD;

/// What is wrong with a dashboard.
fn problems(dashboard: &str) -> String {
    let mut python = Command::new("python3")
        .env("PYTHONPATH", fetched(&["grafana-sdk"]).unwrap())
        .args(["-c", include_str!("grafana.py")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("this test needs python3");
    python.stdin.take().unwrap().write_all(dashboard.as_bytes()).unwrap();
    let output = python.wait_with_output().unwrap();
    assert!(output.status.success(), "Python failed");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn grafana_understands_all_of_the_dashboard() {
    assert_eq!(problems(DASHBOARD), "");
}

#[test]
fn mistakes_in_a_dashboard_are_found() {
    for (right, wrong, problem) in [
        (r#""graphMode""#, r#""graphMood""#, "options has no field graphMood"),
        (r#""lineWidth""#, r#""lineWide""#, "custom has no field lineWide"),
        (r#""type": "stat""#, r#""type": "stats""#, "unknown panel type stats"),
        (r#""name": "datasource""#, r#""name": "source""#, "unknown variable datasource"),
    ] {
        assert!(DASHBOARD.contains(right), "{right}");
        let found = problems(&DASHBOARD.replace(right, wrong));
        assert!(found.contains(problem), "{wrong}: {found}");
    }
}
