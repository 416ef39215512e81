//! `latchkey check --round-trip-ms`.

use std::num::NonZeroU32;

use latchkey_envoy_files::{Findings, Network, check_against, human};
use serde_json::json;

use crate::bootstrap::{Bootstrap, document, ids};

const SHORT: &str = "state-timeout-too-short";
const SLOW: &str = "write-too-slow";
pub(crate) const LINTS: [&str; 2] = [SHORT, SLOW];

/// A configuration under which a claim needs the fewest round trips.
fn plain() -> Bootstrap {
    let mut it = Bootstrap::plain();
    it.configure(|config| config["previous_namespace"] = json!(null));
    it.rule(|rule| rule["on_store_loss"] = json!("continue"));
    it
}

fn over(it: &Bootstrap, round_trip_ms: u32, mbit_per_s: u32) -> Findings {
    let network = Network { round_trip_ms, mbit_per_s: NonZeroU32::new(mbit_per_s) };
    check_against(None, Some(&document("envoy", &it.0.to_string())), None, network).unwrap()
}

#[test]
fn findings_name_the_values_to_set() {
    for (round_trip_ms, mbit_per_s, lints, part) in [
        (200, 0, &[][..], "0 errors"),
        (260, 0, &[SHORT], "`state.timeout_ms` to 600."),
        (90, 10, &[SHORT], "`state.timeout_ms` to 1500."),
        (90, 10, &[SHORT], "Or only set `store.response_body_max_bytes` to 247500"),
        (90, 1, &[SHORT, SLOW], "to 18000 or more, and `store.response_body_max_bytes` to 233125"),
        (900, 0, &[SHORT; 3], "connect_timeout: 2s"),
        (u32::MAX, u32::MAX, &[SHORT, SHORT, SHORT, SLOW], "move the store closer"),
    ] {
        let found = over(&plain(), round_trip_ms, mbit_per_s);
        assert!(ids(&found) == lints && human(&found).contains(part), "{}", human(&found));
    }
}

#[test]
fn the_advised_size_fits_and_tls_needs_more_time() {
    let mut it = plain();
    it.rule(|rule| rule["store"]["response_body_max_bytes"] = json!(247_500));
    assert_eq!(ids(&over(&it, 90, 10)), [""; 0]);
    assert_eq!(ids(&over(&it, 220, 0)), [""; 0]);
    *it.at("static_resources.clusters.1.transport_socket.name") = json!("tls");
    assert_eq!(ids(&over(&it, 220, 0)), [SHORT]);
}
