//! Writes Prometheus' text format.
//!
//! The values come from existing counters and from the store at each scrape. So only this
//! formatting is needed, and not the registry and metric types of `prometheus-client`.

use std::fmt::Write as _;
use std::time::Duration;

use latchkey_state::endpoint::STORE_BOUNDS_MS;

use super::families::Family;

/// The metrics' text.
pub(super) struct Text(pub(super) String);

impl Text {
    pub(super) fn family(&mut self, family: &Family) {
        let Family { name, kind, help } = family;
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    /// A metric without labels.
    pub(super) fn value(&mut self, family: &Family, value: u64) {
        self.family(family);
        self.sample(family, &[], value);
    }

    /// `times` has the cumulative count for each bound, and then the total.
    pub(super) fn histogram(&mut self, family: &Family, times: &[u64], sum: Duration) {
        self.family(family);
        let bounds = STORE_BOUNDS_MS.iter().map(|ms| (*ms as f64 / 1_000.0).to_string());
        for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(times) {
            let _ = writeln!(self.0, "{}_bucket{{le=\"{bound}\"}} {count}", family.name);
        }

        let sum = sum.as_secs_f64();
        let total = times.last().copied().unwrap_or(0);
        let _ = writeln!(self.0, "{0}_sum {sum}\n{0}_count {total}", family.name);
    }

    pub(super) fn sample(&mut self, family: &Family, labels: &[(&str, &str)], value: u64) {
        self.0.push_str(family.name);
        for (index, (label, text)) in labels.iter().enumerate() {
            let before = if index == 0 { '{' } else { ',' };
            // Rule names come from gateways, so they can contain any character.
            let text = text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            let _ = write!(self.0, "{before}{label}=\"{text}\"");
        }
        let after = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.0, "{after} {value}");
    }
}
