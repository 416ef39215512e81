//! Embeds Envoy's Wasm filter and the dashboard's assets in the binary. The build script in
//! `build/` makes them.

use latchkey_admin_api::Dashboard;

/// The name of the filter's file.
pub(crate) const FILTER_FILE: &str = "latchkey_plugin.wasm";

pub(crate) static FILTER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/filter.wasm"));

pub(crate) static DASHBOARD: Dashboard = Dashboard {
    index: include_str!(concat!(env!("OUT_DIR"), "/index.html")),
    assets: &include!(concat!(env!("OUT_DIR"), "/assets.rs")),
    manual: crate::manual::files,
};

#[cfg(test)]
mod tests {
    #[test]
    fn the_dashboard_is_small_enough_for_slow_connections() {
        // A gzip file ends with the size of its content (RFC 1952, 2.3.1).
        let size = |file: &[u8]| u32::from_le_bytes(*file.last_chunk().unwrap());
        let bytes: u32 = super::DASHBOARD.assets.iter().map(|(_, file)| size(file)).sum();
        assert!((1..=2_110_000).contains(&bytes), "the dashboard has {bytes} bytes");
    }
}
