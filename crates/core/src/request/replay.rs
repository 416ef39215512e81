//! Detects headers that Envoy has added to a replay a second time.
//!
//! In attached mode, a response is stored after the route and later filters have added their
//! headers. Envoy adds these again to every response of a filter, so a replay would have
//! `x-frame-options` twice.

use std::collections::BTreeMap;

use latchkey_basics::sort::sort;

use super::headers::EXPOSE;

/// The names of the headers that have more values `now` than in the replay that the filter `sent`.
///
/// A value that a later filter has replaced stays, because it may be a new signature.
#[must_use]
pub fn doubled<'a>(sent: &'a [(String, Vec<u8>)], now: &[(String, Vec<u8>)]) -> Vec<&'a str> {
    let sent_counts = count_values(sent);
    let counts_now = count_values(now);

    let mut doubled = Vec::new();
    for (name, value) in sent {
        // The caller puts the `sent` values of these headers back. `EXPOSE`, the gateway's own
        // `Access-Control-Expose-Headers`, was never stored, and must not replace the route's.
        let (expose_name, expose_value) = EXPOSE;
        let is_stored = name != expose_name || value != expose_value.as_bytes();
        if is_stored && counts_now.get(name.as_str()) > sent_counts.get(name.as_str()) {
            doubled.push(name.as_str());
        }
    }

    sort(&mut doubled);
    doubled.dedup();
    doubled
}

/// Counts each header's comma-separated values, because Envoy joins the lines of some headers, such
/// as `cache-control`.
fn count_values(headers: &[(String, Vec<u8>)]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for (name, line) in headers {
        *counts.entry(name.as_str()).or_default() += line.split(|byte| *byte == b',').count();
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(headers: &[(&str, &str)]) -> Vec<(String, Vec<u8>)> {
        headers
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.as_bytes().to_vec()))
            .collect()
    }

    #[test]
    fn a_replayed_header_counts_as_duplicated_only_if_it_has_more_values_than_were_stored() {
        let sent = lines(&[
            ("x-frame-options", "DENY"),
            ("cache-control", "no-store"),
            ("vary", "a"),
            ("vary", "b"),
            ("signature", "old"),
            ("x-removed", "1"),
            EXPOSE,
        ]);
        let now = lines(&[
            ("x-frame-options", "DENY"),
            ("x-frame-options", "DENY"),
            ("cache-control", "no-store,no-store"),
            ("vary", "a,b"),
            ("signature", "new"),
            ("set-cookie", "a=1"),
            (EXPOSE.0, "x-payment-id"),
            EXPOSE,
        ]);
        assert_eq!(doubled(&sent, &now), ["cache-control", "x-frame-options"]);
    }
}
