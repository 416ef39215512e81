//! Prints keys as a table, for the commands of `latchkey keys`.
//!
//! Each key shows its *headline* (whether it went through) and the next step.

use latchkey_api::Open;
use latchkey_api::keys::{Cause, KeySummary};
use latchkey_core::time::StoreTime;

use super::next_step::next_step;
use crate::commands::shared::table::Table;
use crate::text;
use crate::text::short;

/// The longest name in lists, in characters.
const NAME_MAX: usize = 32;

/// Keys, a line each.
pub(super) fn table(keys: &[KeySummary], now: StoreTime, wide: bool) -> Table {
    let mut head = vec![
        "IDENTITY", "KEY", "HEADLINE", "CAUSE", "AGE", "ATTEMPTS", "RULE", "CLIENT", "GATEWAY",
    ];
    if wide {
        head.extend(["NAMESPACE", "REQUEST", "REQUEST ID", "UPSTREAM KEY", "CHANGED"]);
    }

    let has_labels = keys.iter().any(|key| !key.label.is_empty());
    if has_labels {
        head.push("LABEL");
    }
    let has_warnings = keys.iter().any(|key| key.expiry_warning(now).is_some());
    if has_warnings {
        head.push("WARNING");
    }
    let has_proposals = keys.iter().any(|key| key.proposed_by.is_some());
    if has_proposals {
        head.push("PROPOSED BY");
    }
    head.push("NEXT STEP");

    let name = |text: &str| if wide { text.to_owned() } else { text::cut(text, NAME_MAX) };
    let mut table = Table::new(&head);
    for key in keys {
        let identity = if wide { key.identity.clone() } else { short(&key.identity) };
        let mut cells = vec![
            identity,
            name(&key.key),
            key.headline_label().to_owned(),
            cause(key),
            text::age(key.created_at_us, now),
            format!("{}/{}", key.sent, key.attempts_max),
            name(&key.rule),
            name(&key.client),
            name(&key.gateway),
        ];
        if wide {
            cells.extend([
                key.namespace.clone(),
                key.request.clone(),
                key.request_id.clone(),
                key.upstream_key.clone(),
                text::age(key.changed_at_us, now),
            ]);
        }

        if has_labels {
            cells.push(name(&key.label));
        }
        if has_warnings {
            cells.push(key.expiry_warning(now).unwrap_or_default());
        }
        if has_proposals {
            cells.push(name(key.proposed_by.as_deref().unwrap_or_default()));
        }
        cells.push(next_step(key).label.to_owned());
        table.add(cells);
    }
    table
}

fn cause(key: &KeySummary) -> String {
    // The service has confirmed that no attempt so far has taken effect, or ever will.
    if key.closed {
        return "Did not run".to_owned();
    }

    match (key.cause, key.last_status) {
        (Some(Open::Known(Cause::ErrorStatus)) | None, Some(status)) => format!("Status {status}"),
        (cause, _) => cause.map_or("", |cause| cause.text(Cause::label)).to_owned(),
    }
}
