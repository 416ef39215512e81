//! The list of keys as a file, which you can take to your provider.

use latchkey_api::csv::csv_line;
use latchkey_api::keys::KeySummary;
use latchkey_api::time::StoreTime;

const HEADS: [&str; 13] = [
    "label",
    "upstream_key",
    "headline",
    "state",
    "cause",
    "last_status",
    "first_sent",
    "client",
    "rule",
    "request",
    "request_id",
    "namespace",
    "identity",
];

/// `keys` as a CSV file.
///
/// The file leaves the company, so it lacks the clients' own keys, which open stored responses.
#[must_use]
pub fn keys_file(keys: &[KeySummary], write_time: fn(StoreTime) -> String) -> String {
    let mut text = format!("\u{feff}{}\r\n", csv_line(&HEADS, ','));
    for key in keys {
        let cells: [&str; HEADS.len()] = [
            &key.label,
            &key.upstream_key,
            key.headline.name(),
            key.state.name(),
            key.cause.map_or("", |cause| cause.name()),
            &key.last_status.map(|status| status.to_string()).unwrap_or_default(),
            &write_time(key.created_at_us),
            &key.client,
            &key.rule,
            &key.request,
            &key.request_id,
            &key.namespace,
            &key.identity,
        ];
        text.extend([&csv_line(&cells, ','), "\r\n"]);
    }
    text
}

#[cfg(test)]
mod tests {
    use latchkey_api::keys::{Headline, KeyState};

    use super::*;
    use crate::logic::gateways::tests::key;

    #[test]
    fn the_file_has_upstream_keys_but_no_formula_and_no_clients_key() {
        let (label, headline) = ("=1+1".to_owned(), Headline::Unknown.into());
        let file =
            keys_file(&[KeySummary { label, headline, ..key("0a", KeyState::Held) }], |at_us| {
                at_us.0.to_string()
            });
        let line =
            "'=1+1,3a0c8916,unknown,held,,,1000,anna,payments,POST /payments,4f961c32,test,0a";
        assert_eq!(file.lines().nth(1), Some(line));
    }
}
