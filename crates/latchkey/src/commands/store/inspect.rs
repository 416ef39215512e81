//! `latchkey store check` scans the store for damage and lost data. `store size` shows what takes
//! its space.
//!
//! A store's *stamp* has its id and the time of its last write. `expected` is the id and the last
//! stamp that this machine has saved.

use std::collections::BTreeMap;

use latchkey_core::data_loss::{Found, Verdict, judge};
use latchkey_core::record::placeholder::Stored;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::decode_stored;
use latchkey_state::{Collection, Entry};
use serde::Serialize;
use serde_json::json;

use super::opened::Opened;
use super::{count_keys, is_key, report};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::{Absent, Located, StoreArguments, locate};
use crate::commands::shared::table::{Table, fields};
use crate::data_loss;
use crate::text::time;

pub(super) async fn check(arguments: &StoreArguments) -> Result<(), Failure> {
    let Located { url, expected, .. } = locate(arguments, Absent::Tell)?;
    let opened = Opened::to_read(url).await?;
    let is_thorough = true;
    opened.verify(is_thorough).await?;
    let stamp = opened.name_in_error(latchkey_state::transfer::whole_stamp(&*opened.store)).await?;
    let Scan { entries, keys, open, unreadable } = scan(&opened).await?;

    let verdict = judge(&opened.find().await?, expected.as_ref());
    let loss = Found { stamp: stamp.clone(), has_data: true }.loss(expected.as_ref());
    let loss = loss.as_ref().map(data_loss::view);

    let id = stamp.as_ref().map(|stamp| format!("{:016x}", stamp.id));
    let doubts_tokens =
        stamp.as_ref().is_some_and(|stamp| stamp.doubts_tokens_before_us > StoreTime(0));
    let created = stamp.as_ref().map(|stamp| stamp.born_us);
    let written = stamp.as_ref().map(|stamp| stamp.written_at());

    let known = |text: Option<String>| text.unwrap_or_else(|| "unknown".to_owned());
    let mut text = fields(&[
        ("Store", opened.url.to_string()),
        ("Id", known(id.clone())),
        ("Created", known(created.map(time))),
        ("Last written", known(written.map(time))),
        ("Keys", format!("{keys}, {open} of them without an outcome")),
    ]);

    let mut problems = Vec::new();
    if id.is_none() && (entries == 0 || expected.is_some()) {
        problems.push("The store is empty, or has lost its id. Check its address.".to_owned());
    }
    if verdict == Verdict::Another {
        problems.push(format!("{}: {}.", opened.url, crate::store::ANOTHER));
    }
    if let Some(first) = unreadable.first() {
        problems.push(format!(
            "Unreadable keys: {}, such as {first}. Their retries get 503. \
             `latchkey store restore` replaces those that a backup has.",
            unreadable.len()
        ));
    }
    if verdict != Verdict::Another
        && let Some(loss) = &loss
    {
        problems.push(format!("{} {}", data_loss::sentence(loss), data_loss::ADVICE));
    }

    if problems.is_empty() {
        text += "No damage, and no open loss.\n";
    }
    if doubts_tokens {
        text +=
            "A server on this store rejects older tokens until you run `latchkey token confirm`.\n";
    }

    let json = json!({
        "id": id,
        "created_at_us": created,
        "written_at_us": written,
        "keys": keys,
        "open_keys": open,
        "unreadable": unreadable,
        "loss": loss,
    });
    report(arguments.json, &json, &text);
    if problems.is_empty() { Ok(()) } else { Err(Failure::NotDone(problems.join("\n"))) }
}

/// What reading all entries has shown.
#[derive(Default)]
struct Scan {
    entries: usize,
    keys: usize,
    /// The keys without an outcome.
    open: u64,
    /// The names of the records that cannot be decoded.
    unreadable: Vec<String>,
}

async fn scan(opened: &Opened) -> Result<Scan, Failure> {
    let mut scan = Scan::default();
    let add = async |page: Vec<Entry>| {
        scan.entries += page.len();
        scan.keys += count_keys(&page);
        for entry in page.iter().filter(|entry| entry.collection == Collection::Records) {
            match decode_stored(&entry.value.bytes) {
                // A placeholder is only another name of a key or an order.
                Ok(Stored::Mark(_)) => {}
                Ok(Stored::Record(record)) => scan.open += u64::from(record.unresolved()),
                Err(_) => scan.unreadable.push(format!("{:?}", entry.name)),
            }
        }
        Ok(())
    };
    opened.read("Checking", add).await?;
    Ok(scan)
}

#[derive(Default, Serialize)]
struct Size {
    entries: u64,
    bytes: u64,
}

pub(super) async fn size(arguments: &StoreArguments) -> Result<(), Failure> {
    let opened = Opened::to_read(locate(arguments, Absent::Tell)?.url).await?;
    let mut kinds = BTreeMap::from([("keys", Size::default())]);
    let add = async |page: Vec<Entry>| {
        for entry in page {
            let kind = if is_key(&entry) {
                "keys"
            } else if entry.collection == Collection::Records {
                "key_aliases"
            } else {
                entry.collection.name()
            };
            let size = kinds.entry(kind).or_default();
            size.entries += 1;
            size.bytes += entry.value.bytes.len() as u64;
        }
        Ok(())
    };
    opened.read("Reading", add).await?;

    let bytes = opened.name_in_error(opened.store.space()).await?.used;
    let mut table = Table::new(&["KIND", "ENTRIES", "CONTENT"]);
    for (kind, size) in &kinds {
        table.add([(*kind).to_owned(), size.entries.to_string(), shown(size.bytes)]);
    }
    let text = format!("{}{} takes {} in all.\n", table.lines(), opened.url, shown(bytes));
    report(arguments.json, &json!({ "kinds": kinds, "bytes": bytes }), &text);
    Ok(())
}

fn shown(bytes: u64) -> String {
    match bytes {
        ..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}
