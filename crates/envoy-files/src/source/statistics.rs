//! Fetches the statistics of a running Envoy that tell `latchkey check` whether the filter works.
//! No dump has them.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::input::admin_client;

/// The filter's gauge with the Unix time of the server's last response. It is 0 after a failed
/// call.
pub(crate) const STATE_REACHED_AT: &str = "wasmcustom.latchkey_state_reached_at";

/// A regular expression for the names, in the form of a query.
const NAMES: &str = "latchkey%7Cwasm%7C_draining%7Cdownstream_cx_active";

/// A filter that has just started, or whose last call has failed, gets some time for another call.
const READINGS_MAX: u32 = 8;
const PAUSE: Duration = Duration::from_millis(250);

/// Counters and gauges by their names.
#[derive(Clone)]
pub(crate) struct Statistics {
    values: BTreeMap<String, u64>,
    /// The Unix time on Envoy's machine.
    pub(crate) now_s: u64,
}

impl Statistics {
    /// `None` if the admin endpoint at `address` does not show them.
    pub(super) fn read(address: &str) -> Option<Self> {
        for _ in 1..READINGS_MAX {
            let statistics = Self::read_once(address)?;
            if statistics.get(STATE_REACHED_AT) != Some(0) {
                return Some(statistics);
            }
            std::thread::sleep(PAUSE);
        }
        Self::read_once(address)
    }

    fn read_once(address: &str) -> Option<Self> {
        let url = format!("{}/stats?filter={NAMES}", address.trim_end_matches('/'));
        let mut response = admin_client().get(&url).call().ok()?;
        let date = response
            .headers()
            .get("date")
            .and_then(|value| httpdate::parse_http_date(value.to_str().ok()?).ok());

        let now_s = date.unwrap_or_else(SystemTime::now).duration_since(UNIX_EPOCH).ok()?.as_secs();
        let text = response.body_mut().read_to_string().ok()?;
        let mut values = BTreeMap::new();
        for (name, value) in text.lines().filter_map(|line| line.rsplit_once(": ")) {
            values.extend(value.parse().map(|value: u64| (name.to_owned(), value)));
        }

        // Every Envoy has this one, unless it hides its statistics.
        values
            .contains_key("listener_manager.total_listeners_draining")
            .then_some(Self { values, now_s })
    }

    pub(crate) fn get(&self, name: &str) -> Option<u64> {
        self.values.get(name).copied()
    }
}
