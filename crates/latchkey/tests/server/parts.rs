//! The state endpoint and the admin API as processes of their own.

use std::net::SocketAddr;

use latchkey_harness::latchkey::http::{connect, get};
use latchkey_harness::latchkey::{Home, Server};
use latchkey_harness::wait::eventually;
use serde_json::Value;

use crate::output::claims;

/// Where the server has said that it serves `part`.
fn address(server: &Server, part: &str) -> SocketAddr {
    eventually("it logs its address", || {
        let log = server.log();
        let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.find(|line| line["message"] == part)?["address"].as_str()?.parse().ok()
    })
}

#[test]
fn the_state_endpoint_survives_the_end_of_the_admin_api() {
    let (home, log) = (Home::default(), ["--log-format", "json"]);
    let start = |home: &Home, part| home.start(&[&log[..], &["--only", part]].concat(), &[]);
    let mut state = start(&home, "state");
    state.address = address(&state, "state endpoint");
    assert!(!state.log().contains("admin API"));
    // A directory for its log, and the same store.
    let store = home.path(".local/share/latchkey");
    let other = Home::default();
    let flags = [&log[..], &["--only", "admin", "--data-dir", store.to_str().unwrap()]].concat();
    let admin = other.start(&flags, &[]);
    let at = address(&admin, "admin API");
    assert_eq!(get(at, "/api/v1/me").status, 421, "it responds, to another host name");
    assert!(!admin.log().contains("state endpoint"));
    admin.kill();
    assert!(connect(at).is_err());
    claims(&state);
}
