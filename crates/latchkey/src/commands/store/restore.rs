//! `latchkey store restore`: merges a backup into the store, without undoing newer changes. Each of
//! the two has a *stamp*, with its id and the time of its last write. The stamps show which period
//! is still lost.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use latchkey_admin_api::audit_entry;
use latchkey_api::access::TokenInfo;
use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::data_loss::StoreLoss;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_core::data_loss::{
    Cause, Loss, StoreStamp, Verdict, joined, judge, only_adds_decision, ran_twice,
};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::placeholder::Stored;
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;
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
    /// Keys that only the backup has decided, and that a merge has left as they were.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    decisions_left_out: Vec<Key>,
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

#[derive(Clone, Copy)]
pub(super) struct RestoreOptions {
    /// Whether a backup of another store is accepted.
    pub(super) merge: bool,
    /// The operator confirms the decisions about keys that only that backup has.
    pub(super) keep_decisions: bool,
}

/// Adds the backup in `file` to the store, records which period is still lost, and prints the
/// report.
pub(super) async fn restore(
    file: &Path,
    RestoreOptions { merge, keep_decisions }: RestoreOptions,
    arguments: &StoreArguments,
) -> Result<(), Failure> {
    let backup = Opened::file(file)?;
    let is_thorough = true;
    backup.verify(is_thorough).await?;

    let found = backup.find().await?;
    // A backup of an older version does not name its store.
    let is_named = found.stamp.is_some();
    let mut stamp = match found.stamp.clone() {
        Some(stamp) => stamp,
        None => backup.stamp().await?,
    };
    stamp.incomplete = false;
    // If the new store fails, the file that has moved there may be the only backup.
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

    // An emptied store has no id, so first compare the backup with the store that this machine
    // expects. Another id is fine if that store began after the backup, as after a fresh start.
    let is_predecessor = expected
        .and_then(|expected| expected.seen)
        .is_none_or(|seen| seen.began_after(&stamp.as_seen()));
    if judge(&found, expected.as_ref()) == Verdict::Another && !is_predecessor && !merge {
        return Err(of_another_store());
    }

    let to = Opened::at(url.clone()).await?;
    let is_thorough = false;
    to.verify(is_thorough).await?;
    let driver = to.name_in_error(drive(to.store.clone())).await?;
    let log = audit_log_to_append(&driver, arguments).await?;

    // `filling` is `Some` if the store is empty: it then takes the backup's stamp. Otherwise the
    // backup is merged in, and `is_own` says whether it is from this store or its predecessor.
    let filling = to.name_in_error(Filling::begin(&*to.store)).await?;
    let is_own = to
        .name_in_error(driver.stamps())
        .await?
        .first()
        .is_none_or(|present| present.follows(&stamp));
    if filling.is_none() && is_named && !is_own && !merge {
        return Err(of_another_store());
    }
    if filling.is_none() && is_own {
        to.name_in_error(record_loss(&driver, &stamp)).await?;
    }

    // Losses are measured in the stamp's own time, which stays ahead after the clock has gone back.
    let backup_at = stamp.at_us;
    let written_at = stamp.written_at();
    let tokens_before = token::all(&driver).await?;
    let removed = to.name_in_error(removed_since(&driver, written_at)).await?;
    // The other store may be a trial copy, on which operators have practised.
    let distrusts_decisions = merge && !keep_decisions;
    // Servers may use a store that is not empty, and must not wait for large writes.
    let joined_bytes = if filling.is_some() { to.store.filling_bytes() } else { 0 };
    let mut report =
        add_entries(&backup, &to, &driver, &removed, distrusts_decisions, joined_bytes).await?;
    match filling {
        Some(filling) => {
            // The empty store lacks all that has happened since the backup.
            let now = driver.moment().now;
            stamp.record_unwitnessed(Loss::new(stamp.id, Cause::Older, backup_at, now), now);
            to.name_in_error(filling.finish(&stamp)).await?;
        }
        None if is_own => {
            to.name_in_error(driver.change_stamps(|present, _| present.restored(backup_at))).await?
        }
        None => {}
    }

    let reason = format!("{} keys from a backup of {}", report.keys, time(written_at));
    let text = format!("Restored {reason} into {}.\n", to.url);
    let entry = AuditEntry {
        phase: Phase::Outcome,
        reason,
        ..audit_entry(&driver, &actor(), Action::Restore)
    };
    to.name_in_error(log.append(&[entry])).await?;

    // Report the earliest loss that reaches beyond the backup, or that nobody has acknowledged.
    let losses =
        to.name_in_error(driver.stamps()).await?.into_iter().filter_map(|stamp| stamp.loss);
    let loss = losses
        .filter(|loss| loss.until_us > backup_at || !loss.acknowledged)
        .min_by_key(|loss| loss.from_us);
    report.loss = loss.as_ref().map(data_loss::view);
    report.revoked_tokens =
        removed.into_iter().filter(|entry| entry.action == Action::RevokeToken).collect();
    report.restored_tokens = token::all(&driver).await?;
    report.restored_tokens.retain(|token| tokens_before.iter().all(|before| before.id != token.id));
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

/// The audit entries from `since` on about tokens that operators have revoked, and keys that they
/// have deleted.
pub(super) async fn removed_since(
    driver: &Driver,
    since: StoreTime,
) -> Result<Vec<AuditEntry>, StoreError> {
    let mut removed = Vec::new();
    let mut before = None;
    loop {
        let mut page = driver.side_data().audit_entries().latest(before, 500).await?;
        // An audit entry's number is its time in microseconds.
        page.retain(|(number, _)| *number >= since.0);
        let Some((last, _)) = page.last() else { return Ok(removed) };
        before = Some(*last);

        for (_, text) in &page {
            let Ok(entry) = serde_json::from_str::<AuditEntry>(text) else { continue };
            if entry.action == Action::RevokeToken
                || entry.outcome == Some(OperationOutcome::Forgotten.into())
            {
                removed.push(entry);
            }
        }
    }
}

/// Adds the backup's entries to the store `to`, except what operators have `removed` since.
async fn add_entries(
    backup: &Opened,
    to: &Opened,
    driver: &Driver,
    removed: &[AuditEntry],
    distrusts_decisions: bool,
    joined_bytes: usize,
) -> Result<Report, Failure> {
    // An entry's name is 64 hex digits: a key's identity, or a token's id padded with zeros.
    let subjects = removed.iter().filter_map(|entry| entry.subject.as_ref());
    let removed_names: BTreeSet<_> = subjects.map(|subject| format!("{subject:0<64}")).collect();

    let mut report = Report::default();
    let write = async |mut page: Vec<Entry>| {
        // Users may have signed out since.
        page.retain(|entry| entry.collection != Collection::Sessions);
        page.retain(|entry| !removed_names.contains(&format!("{:?}", entry.name)));
        let conflicts = Conflicts { distrusts_decisions, ..Conflicts::default() };
        add_page(page, to, driver, conflicts, &mut report).await
    };
    backup.read_joined("Restoring", joined_bytes, write).await?;

    to.take_counts(backup).await?;
    Ok(report)
}

async fn add_page(
    page: Vec<Entry>,
    to: &Opened,
    driver: &Driver,
    mut conflicts: Conflicts,
    report: &mut Report,
) -> Result<(), Failure> {
    let decide = |entry: &mut Entry, present: &Value| conflicts.merge(entry, present, driver);
    let written = to.name_in_error(put(&*to.store, page, decide)).await?;

    for entry in written {
        let Some(record) = record(&entry) else { continue };
        report.keys += 1;
        if record.unresolved() {
            report.without_outcome.push(Key::new(entry.name, record));
        }
    }

    report.ran_twice.extend(conflicts.ran_twice.into_values());
    report.decisions_left_out.extend(conflicts.decisions_left_out.into_values());
    let duplicates = conflicts.duplicates.into_values().collect();
    to.name_in_error(driver.bookkeeping().duplicates.write(duplicates)).await?;

    // Without them, the backup's part of the audit log would look as if someone had deleted blocks.
    for block in &conflicts.displaced_blocks {
        to.name_in_error(driver.side_data().audit_blocks().add_displaced(block)).await?;
    }
    Ok(())
}

/// What is found where the backup and the store have an entry with the same name.
///
/// The maps are by name, because [`Self::merge`] runs again if a server changes the key meanwhile.
#[derive(Default)]
struct Conflicts {
    /// Whether the backup's decisions are left out if they may have been practice.
    distrusts_decisions: bool,
    decisions_left_out: BTreeMap<Name, Key>,
    /// The backup's blocks of the audit log's chain whose names are taken.
    displaced_blocks: Vec<Entry>,
    ran_twice: BTreeMap<Name, Key>,
    duplicates: BTreeMap<Name, Duplicate>,
}

impl Conflicts {
    /// Merges the store's `present` value into the backup's `entry`. Returns whether `entry` must
    /// replace that value.
    fn merge(&mut self, entry: &mut Entry, present: &Value, driver: &Driver) -> bool {
        if entry.collection == Collection::Chain {
            self.displaced_blocks.push(entry.clone());
        }

        // The backup's record replaces a value that is no readable record.
        let Ok(present) = decode_record(&present.bytes) else { return record(entry).is_some() };
        let Some(old) = record(entry).or_else(|| observed_order(entry, &present)) else {
            return false;
        };

        if ran_twice(&old, &present) {
            self.ran_twice.insert(entry.name, Key::new(entry.name, old.clone()));
            let cause = duplicates::Cause::DataLoss;
            let finding = Finding::of_latest_attempt(&present, cause, driver.moment().now);
            let duplicate = Duplicate::new(Identity(entry.name.0), &present, finding);
            self.duplicates.insert(entry.name, duplicate);
        }

        let Some(joined) = joined(&old, &present) else { return false };
        if self.distrusts_decisions && only_adds_decision(&old, &present) {
            self.decisions_left_out.insert(entry.name, Key::new(entry.name, present));
            return false;
        }

        set_record(entry, joined);
        true
    }
}

pub(super) fn record(entry: &Entry) -> Option<Record> {
    if entry.collection != Collection::Records {
        return None;
    }
    decode_record(&entry.value.bytes).ok()
}

/// The record for an order that 0.5.0 saw in observe mode, if `entry` is one.
///
/// That release stored only a *placeholder* for it, without rule or client, so these come from the
/// `present` record. `None` if `present` is no order, or already has an observed try.
fn observed_order(entry: &Entry, present: &Record) -> Option<Record> {
    let Ok(Stored::Mark(placeholder)) = decode_stored(&entry.value.bytes) else { return None };
    // A try that was observed may be this very placeholder.
    let is_missing = present.is_order() && !present.tries().any(Record::is_observed);
    if !is_missing {
        return None;
    }

    let subject =
        Subject { key: String::new(), request_id: String::new(), ..present.subject.clone() };
    placeholder.record(subject, present.created_at)
}

impl Key {
    fn new(name: Name, Record { subject, candidate, .. }: Record) -> Self {
        Self {
            identity: format!("{name:?}"),
            rule: subject.rule,
            client: subject.client,
            upstream_key: candidate.upstream_key,
        }
    }
}

impl Report {
    fn text(&self) -> String {
        let mut text = match &self.loss {
            Some(loss) => format!(
                "{}\nIf you have not yet, tell the owners of your services, and run \
                 `latchkey store acknowledge --reason TEXT`.\n",
                data_loss::sentence(loss)
            ),
            None => "No loss since then is known.\n".to_owned(),
        };

        text += &key_list(
            "Keys without an outcome. They may have ended since, so ask the service before you \
             release one",
            &self.without_outcome,
        );
        text += &key_list(
            "Keys that ran again while they were missing. Undo the duplicates in the service",
            &self.ran_twice,
        );
        text += &key_list(
            "Keys that were decided only in the backup, which may have been practice. They stay \
             as they were here, so a retry that could run still can. If all decisions were real, \
             repeat the command with --keep-decisions",
            &self.decisions_left_out,
        );

        let revoked = self
            .revoked_tokens
            .iter()
            .map(|entry| [entry.subject.clone().unwrap_or_default(), entry.reason.clone()]);
        text += &list("Tokens that were revoked since. They stay revoked", ["ID", "NAME"], revoked);
        let restored =
            self.restored_tokens.iter().map(|token| [token.id.clone(), token.name.clone()]);
        text += &list("Tokens that are back", ["ID", "NAME"], restored);
        if self.tokens_need_confirmation {
            text += &format!("\n{}\n", token::IN_DOUBT);
        }
        text
    }
}

fn key_list(title: &str, keys: &[Key]) -> String {
    let row = |key: &Key| {
        [&key.identity[..12], &key.rule, &key.client, &key.upstream_key].map(str::to_owned)
    };
    list(title, ["IDENTITY", "RULE", "CLIENT", "UPSTREAM KEY"], keys.iter().map(row))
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
