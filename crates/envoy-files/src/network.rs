//! Whether the timeouts fit the latency from gateway to store: `latchkey check --round-trip-ms`.
//!
//! The filter's *call* to a server must fit into `state.timeout_ms`. It takes several round trips,
//! plus the time to send a stored response.

use std::num::NonZeroU32;
use std::time::Duration;

use latchkey_core::config::{Config, Rule};
use latchkey_core::network::{
    LEASE_MIN_STATE_TIMEOUTS, TIMEOUT_MAX_MS, WRITE_LIVES, store_timeout_ms, timeout_needed_ms,
};
use latchkey_core::time::micros;

use crate::finding::{Findings, Place};
use crate::lint::Lint;
use crate::read::{Case, has_tls};

/// Envoy's default.
const CONNECT_TIMEOUT_MS: u64 = 5_000;

const BYTES_PER_MS_AT_ONE_MBIT: u64 = 125;

/// The way from gateway to store. The default takes no time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Network {
    /// Through the server, and back.
    pub round_trip_ms: u32,
    /// The speed of its slowest part.
    pub mbit_per_s: Option<NonZeroU32>,
}

impl Network {
    fn bytes_per_ms(self) -> Option<u64> {
        self.mbit_per_s.map(|speed| u64::from(speed.get()) * BYTES_PER_MS_AT_ONE_MBIT)
    }

    /// How long the rule's largest stored response takes to send. 0 if the speed is unknown.
    fn transfer_ms(self, rule: &Rule) -> u64 {
        let bytes = u64::from(rule.store.response_body_max_bytes);
        self.bytes_per_ms().map_or(0, |speed| bytes.div_ceil(speed))
    }

    /// The timeout that a call of this rule needs, if its response takes `transfer_ms` to send.
    fn needed_ms(self, rule: &Rule, transfer_ms: u64) -> u64 {
        timeout_needed_ms(rule.round_trips(), self.round_trip_ms.into(), transfer_ms)
    }

    /// The advice to limit stored responses so that each rule's calls fit into `timeout_ms`. `None`
    /// if no size would fit, or if the speed is unknown.
    fn smaller_responses(self, config: &Config, timeout_ms: u64) -> Option<String> {
        let fits =
            |ms: &u64| config.rules.iter().all(|rule| self.needed_ms(rule, *ms) <= timeout_ms);
        self.responses_within((1..timeout_ms).rfind(fits)?)
    }

    /// The advice to limit stored responses to what can be sent in `ms`. `None` if the speed is
    /// unknown.
    fn responses_within(self, ms: u64) -> Option<String> {
        let bytes = ms * self.bytes_per_ms()?;
        Some(format!("`store.response_body_max_bytes` to {bytes} or less"))
    }

    /// Reports a `state.timeout_ms` that is too short, and writes that expire on their way.
    pub(crate) fn check_filter(
        self,
        config: &Config,
        place: &dyn Fn(&str) -> Place,
        found: &mut Findings,
    ) {
        let round_trip_ms = u64::from(self.round_trip_ms);
        let transfer_ms = config.rules.iter().map(|rule| self.transfer_ms(rule)).max().unwrap_or(0);
        let needed = config.rules.iter().map(|rule| self.needed_ms(rule, self.transfer_ms(rule)));
        let needed_ms = needed.max().unwrap_or(0);
        let set_ms = config.state.timeout_ms;
        if u64::from(set_ms) < needed_ms {
            let what = format!("`state.timeout_ms` is {set_ms}, but a call needs {needed_ms} ms");
            let instead = self.advice(config, needed_ms).unwrap_or_else(|| {
                format!("move the store closer. `state.timeout_ms` can be {TIMEOUT_MAX_MS} at most")
            });
            found.add(Lint::StateTimeoutTooShort, place("state.timeout_ms"), what, instead);
        }

        // The store refuses a write that is older than `WRITE_LIVES`, whatever the timeouts are.
        let write_ms = round_trip_ms + transfer_ms;
        let lives_ms = micros(WRITE_LIVES) / 1_000;
        if write_ms >= lives_ms {
            let what =
                format!("a write takes up to {write_ms} ms, and expires after {lives_ms} ms");
            // Advise a size that takes two thirds of the time that the round trip leaves.
            let smaller = lives_ms
                .checked_sub(round_trip_ms + 1)
                .and_then(|ms| self.responses_within(ms * 2 / 3));
            let or = smaller.map(|setting| format!(", or set {setting}")).unwrap_or_default();
            let instead = format!("run the servers next to the store{or}");
            found.add(Lint::WriteTooSlow, place("state"), what, instead);
        }
    }

    /// The settings with which a call of `needed_ms` fits. `None` if no setting helps.
    fn advice(self, config: &Config, needed_ms: u64) -> Option<String> {
        let timeout_ms = needed_ms.next_multiple_of(100).min(TIMEOUT_MAX_MS.into());
        let mut values = vec![format!("`state.timeout_ms` to {timeout_ms}")];
        let lease_ms = timeout_ms * LEASE_MIN_STATE_TIMEOUTS;
        if config.rules.iter().any(|rule| rule.terms.lease < Duration::from_millis(lease_ms)) {
            values.push(format!("`lease_ms` to {lease_ms} or more"));
        }
        if timeout_ms < needed_ms {
            values.push(self.smaller_responses(config, timeout_ms)?);
        }

        let smaller = self.smaller_responses(config, config.state.timeout_ms.into());
        Some(format!(
            "set {}. If the store's URL has `timeout_ms`, it needs {}{}",
            values.join(", and "),
            store_timeout_ms(timeout_ms),
            smaller.map(|setting| format!(". Or only set {setting}")).unwrap_or_default()
        ))
    }

    /// Reports connect and health check timeouts that are too short, in the cluster of the servers.
    pub(crate) fn check_cluster(self, case: &Case<'_>, found: &mut Findings) {
        let Some(cluster) = case.gateway.cluster(&case.config.state.cluster) else { return };
        // TCP takes one round trip, and TLS 1.2 two more. A health check may have to connect first.
        let handshake = if has_tls(cluster) { 3 } else { 1 };
        let checks = cluster.items("health_checks");
        let checks = checks.iter().map(|check| (check, "timeout", "a health check", handshake + 1));
        let connect = (cluster, "connect_timeout", "a new connection", handshake);

        for (node, field, step, round_trips) in checks.chain([connect]) {
            // A quarter more, for jitter.
            let needed_ms = u64::from(self.round_trip_ms) * round_trips * 5 / 4;
            let set_ms = node.milliseconds(field).unwrap_or(CONNECT_TIMEOUT_MS);
            if set_ms < needed_ms {
                let what = format!("`{field}` is {set_ms} ms, but {step} needs {needed_ms} ms");
                let instead = format!("{field}: {}s", needed_ms.div_ceil(1_000));
                let place = case.gateway.place(&node.path_of(field), None);
                found.add(Lint::StateTimeoutTooShort, place, what, instead);
            }
        }
    }
}
