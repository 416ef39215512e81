//! `latchkey store restore`: merges a backup into the store, without undoing newer changes. Each of the two has a
//! *stamp*, with its id and the time of its last write. The stamps show which period is still lost.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use latchkey_admin_api::audit_entry;
use latchkey_api::access::TokenInfo;
use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::data_loss::StoreLoss;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_core::data_loss::{Cause, Loss, StoreStamp, Verdict, joined, judge, ran_twice};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::placeholder::Stored;
use latchkey_core::record::{Record, Subject};
use latchkey_core::transition::duplicates::{self, Finding};
use latchkey_core::wire::{decode_record, decode_stored};
use latchkey_state::duplicates::Duplicate;
use latchkey_state::open::drive;
use latchkey_state::transfer::{Filling, put, set_record};
use latchkey_state::{Collection, Driver, Entry, Name, StoreError, Value};
use serde::Serialize;
use serde_json::json;

use super::opened::Opened;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::{
    Absent, Located, StoreArguments, actor, audit_log_to_append, locate,
};
use crate::commands::shared::table::Table;
use crate::commands::token;
use crate::data_loss;
use crate::text::time;

/// What the operator has to know.
#[derive(Default, Serialize)]
struct Report {
    keys: u64,
    loss: Option<StoreLoss>,
    without_outcome: Vec<Key>,
    ran_twice: Vec<Key>,
    /// Revoked since the backup, and left out.
    revoked_tokens: Vec<AuditEntry>,
    restored_tokens: Vec<TokenInfo>,
    /// Whether servers reject them until `latchkey token confirm`.
    tokens_need_confirmation: bool,
}

#[derive(Serialize)]
struct Key {
    identity: String,
    rule: String,
    client: String,
    upstream_key: String,
}

pub(super) async fn restore(
    file: &Path,
    merge: bool,
    arguments: &StoreArguments,
) -> Result<(), Failure> {
    let backup = Opened::file(file)?;
    backup.verify(true).await?;
    // A backup of an older version does not name its store.
    // If the new store fails, the file that has moved there may be the only backup.
    let found = backup.find().await?;
    let is_named = found.stamp.is_some();
    let mut stamp = match found.stamp.clone() {
        Some(stamp) => stamp,
        None => backup.stamp().await?,
    };
    stamp.incomplete = false;
    stamp.moved_to = None;
    let arguments = &arguments.without_running_up();
    let Located { url, expected, .. } = locate(arguments, Absent::Restore)?;
    let of_another_store = || {
        Failure::NotDone(format!(
            "{} is a backup of another store than {url}. Nothing was changed. To add its keys and \
             tokens all the same, pass --merge.",
            backup.url
        ))
    };
    // An emptied store has no id to compare. After a fresh start, our own older backups have the former id.
    let is_predecessor = expected
        .and_then(|expected| expected.seen)
        .is_none_or(|seen| seen.began_after(&stamp.as_seen()));
    if judge(&found, expected.as_ref()) == Verdict::Another && !is_predecessor && !merge {
        return Err(of_another_store());
    }
    let to = Opened::at(url.clone()).await?;
    to.verify(false).await?;
    let driver = to.ask(drive(to.store.clone())).await?;
    let log = audit_log_to_append(&driver, arguments).await?;
    let filling = to.ask(Filling::begin(&*to.store)).await?;
    let is_own = to.ask(driver.stamps()).await?.first().is_none_or(|it| it.follows(&stamp));
    if filling.is_none() && is_named && !is_own && !merge {
        return Err(of_another_store());
    }
    if filling.is_none() && is_own {
        to.ask(record_loss(&driver, &stamp)).await?;
    }
    // Losses are measured in the stamp's own time, which stays ahead after the clock has gone back.
    let (at_us, written_at_us) = (stamp.at_us, stamp.written_at_us());
    let tokens_before = token::all(&driver).await?;
    let removed = to.ask(removed_since(&driver, written_at_us)).await?;
    let mut report = add(&backup, &to, &driver, &removed).await?;
    match filling {
        Some(filling) => {
            let now = driver.moment().now;
            stamp.record_unwitnessed(Loss::new(stamp.id, Cause::Older, at_us, now.0), now);
            to.ask(filling.finish(&stamp)).await?;
        }
        None if is_own => to.ask(driver.change_stamps(|it, _| it.restored(at_us))).await?,
        None => {}
    }
    let reason = format!("{} keys from a backup of {}", report.keys, time(written_at_us));
    let text = format!("Restored {reason} into {}.\n", to.url);
    let entry = AuditEntry {
        phase: Phase::Outcome,
        reason,
        ..audit_entry(&driver, &actor(), Action::Restore)
    };
    to.ask(log.append(&[entry])).await?;

    let losses = to.ask(driver.stamps()).await?.into_iter().filter_map(|it| it.loss);
    let loss =
        losses.filter(|it| it.until_us > at_us || !it.acknowledged).min_by_key(|it| it.from_us);
    report.loss = loss.as_ref().map(data_loss::view);
    report.revoked_tokens =
        removed.into_iter().filter(|it| it.action == Action::RevokeToken).collect();
    report.restored_tokens = token::all(&driver).await?;
    report.restored_tokens.retain(|it| tokens_before.iter().all(|before| before.id != it.id));
    report.tokens_need_confirmation = !token::in_doubt(&driver).await?.tokens.is_empty();
    super::report(arguments.json, &json!(report), &(text + &report.text()));
    Ok(())
}

/// Records the loss that the backup proves, in case no server has seen it.
async fn record_loss(driver: &Driver, backup: &StoreStamp) -> Result<(), StoreError> {
    let found = match driver.stamps().await?.first() {
        Some(present) => present.lacks(&backup.as_seen()),
        None => Some(Loss::new(backup.id, Cause::Empty, backup.born_us, backup.at_us)),
    };
    let Some(found) = found else { return Ok(()) };
    driver.change_stamps(|stamp, moment| stamp.record_unwitnessed(found.clone(), moment.now)).await
}

/// The tokens that operators have revoked, and the keys that they have deleted.
pub(super) async fn removed_since(
    driver: &Driver,
    since_us: u64,
) -> Result<Vec<AuditEntry>, StoreError> {
    let (mut removed, mut before) = (Vec::new(), None);
    loop {
        let mut page = driver.side_data().audit_entries().latest(before, 500).await?;
        page.retain(|(number, _)| *number >= since_us);
        let Some((last, _)) = page.last() else { return Ok(removed) };
        before = Some(*last);
        let entries =
            page.iter().filter_map(|(_, text)| serde_json::from_str::<AuditEntry>(text).ok());
        removed.extend(entries.filter(|it| {
            it.action == Action::RevokeToken
                || it.outcome == Some(OperationOutcome::Forgotten.into())
        }));
    }
}

async fn add(
    backup: &Opened,
    to: &Opened,
    driver: &Driver,
    removed: &[AuditEntry],
) -> Result<Report, Failure> {
    // A token's name is its id, and zeros.
    let names = removed.iter().filter_map(|it| Some(format!("{:0<64}", it.subject.as_ref()?)));
    let (removed, mut report) = (names.collect::<BTreeSet<_>>(), Report::default());
    let write = async |mut page: Vec<Entry>| {
        // Users may have signed out since.
        page.retain(|it| {
            it.collection != Collection::Sessions && !removed.contains(&format!("{:?}", it.name))
        });
        let mut displaced_blocks = Vec::new();
        // By name, because `decide` runs again if a server changes the key meanwhile.
        let (mut repeated, mut repeated_keys) = (BTreeMap::new(), BTreeMap::new());
        let decide = |entry: &mut Entry, present: &Value| {
            if entry.collection == Collection::Chain {
                displaced_blocks.push(entry.clone());
            }
            let Ok(present) = decode_record(&present.bytes) else { return record(entry).is_some() };
            let Some(old) = record(entry).or_else(|| observed_order(entry, &present)) else {
                return false;
            };
            if ran_twice(&old, &present) {
                repeated_keys.insert(entry.name, Key::new(entry.name, old.clone()));
                let cause = duplicates::Cause::DataLoss;
                let finding = Finding::of_latest_attempt(&present, cause, driver.moment().now);
                repeated
                    .insert(entry.name, Duplicate::new(Identity(entry.name.0), &present, finding));
            }
            joined(&old, &present).map(|joined| set_record(entry, joined)).is_some()
        };
        for entry in to.ask(put(&*to.store, page, decide)).await? {
            report.keys += u64::from(record(&entry).is_some());
            let open = record(&entry).filter(Record::unresolved);
            report.without_outcome.extend(open.map(|it| Key::new(entry.name, it)));
        }
        report.ran_twice.extend(repeated_keys.into_values());
        to.ask(driver.bookkeeping().duplicates.write(repeated.into_values().collect())).await?;
        // Without them, the backup's part of the audit log would look as if someone had deleted blocks.
        for block in &displaced_blocks {
            to.ask(driver.side_data().audit_blocks().add_displaced(block)).await?;
        }
        Ok(())
    };
    backup.read("Restoring", write).await?;
    to.take_counts(backup).await?;
    Ok(report)
}

pub(super) fn record(entry: &Entry) -> Option<Record> {
    (entry.collection == Collection::Records).then(|| decode_record(&entry.value.bytes).ok())?
}

/// The order that 0.5.0 has observed, if `entry` is its placeholder. The `present` record says whose order that is.
fn observed_order(entry: &Entry, present: &Record) -> Option<Record> {
    let Ok(Stored::Mark(placeholder)) = decode_stored(&entry.value.bytes) else { return None };
    // A try that was observed may be this very placeholder.
    let is_missing = present.is_order() && !present.tries().any(Record::is_observed);
    let subject =
        Subject { key: String::new(), request_id: String::new(), ..present.subject.clone() };
    placeholder.record(subject, present.created_at).filter(|_| is_missing)
}

impl Key {
    fn new(name: Name, Record { subject, candidate, .. }: Record) -> Self {
        let (rule, client) = (subject.rule, subject.client);
        Self { identity: format!("{name:?}"), rule, client, upstream_key: candidate.derived_key }
    }
}

impl Report {
    fn text(&self) -> String {
        let gap = self.loss.as_ref().map_or_else(
            || "No loss since then is known.\n".to_owned(),
            |it| format!("{}\nIf you have not yet, tell the owners of your services, and run `latchkey store acknowledge --reason TEXT`.\n", data_loss::sentence(it)),
        );
        let keys = |title, keys: &[Key]| {
            let row = |it: &Key| {
                [&it.identity[..12], &it.rule, &it.client, &it.upstream_key].map(str::to_owned)
            };
            list(title, ["IDENTITY", "RULE", "CLIENT", "UPSTREAM KEY"], keys.iter().map(row))
        };
        let revoked = self
            .revoked_tokens
            .iter()
            .map(|it| [it.subject.clone().unwrap_or_default(), it.reason.clone()]);
        let restored = self.restored_tokens.iter().map(|it| [it.id.clone(), it.name.clone()]);
        [
            gap,
            keys("Keys without an outcome. They may have ended since, so ask the service before you release one", &self.without_outcome),
            keys("Keys that ran again while they were missing. Undo the duplicates in the service", &self.ran_twice),
            list("Tokens that were revoked since. They stay revoked", ["ID", "NAME"], revoked),
            list("Tokens that are back", ["ID", "NAME"], restored),
            if self.tokens_need_confirmation { format!("\n{}\n", token::IN_DOUBT) } else { String::new() },
        ]
        .concat()
    }
}

fn list<const N: usize>(
    title: &str,
    head: [&str; N],
    rows: impl ExactSizeIterator<Item = [String; N]>,
) -> String {
    if rows.len() == 0 {
        return String::new();
    }
    let mut table = Table::new(&head);
    rows.for_each(|row| table.add(row));
    format!("\n{title}:\n{}", table.lines())
}
