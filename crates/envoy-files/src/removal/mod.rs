//! `envoy-config --remove`: takes Latchkey out of a user's Envoy configuration, and restores what
//! `--into` replaced.
//!
//! Latchkey's own filters, clusters and listeners have names that give them away (`parts`). A
//! raised timeout does not, and its old value is gone. So `--into` tries a removal at once,
//! compares the result with the user's file, and writes the differences into the file (`record`).
//! No other code has to know how to undo its changes.

mod address;
mod parts;
mod record;

use self::record::Record;
use crate::edit::Change;
use crate::input::InputError;
use crate::read::Gateway;
use crate::source::Source;

/// A configuration without Latchkey.
pub(crate) struct Removal {
    pub(crate) source: Source,
    /// Whether the file said what `--into` had replaced.
    pub(crate) has_record: bool,
    /// The names of the fields that `--into` had set, and that stay because of the user's later
    /// edits.
    pub(crate) left: Vec<String>,
}

/// Removes Latchkey from the listener with this name, or else from everywhere.
pub(crate) fn remove(source: &Source, listener: Option<&str>) -> Result<Removal, InputError> {
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let record = Record::read(&gateway)?;
    let has_record = record.is_some();
    let record = record.unwrap_or_default();
    // The callback spares the parts that look like ours, but that the user had before.
    let changes = parts::removals(&gateway, &source.yaml.value, listener, &mut |address, _| {
        record.keeps(address)
    });

    let (source, left) = record.restore(&source.changed(&changes)?, listener)?;
    Ok(Removal { source, has_record, left })
}

/// Adds the undo record to `new`, which `--into` has made from `old`. Returns `new` as it is if
/// nothing has changed, or if it has no cluster that could hold the record.
pub(crate) fn with_record(old: &Source, new: Source) -> Result<Source, InputError> {
    let gateway = Gateway::new(&new.file().name, &new.yaml);
    let Some(path) = record::path(&gateway) else { return Ok(new) };
    if new.has_same_text(old) {
        return Ok(new);
    }

    let old_gateway = Gateway::new(&old.file().name, &old.yaml);
    // `own` is the user's configuration without Latchkey, which a removal has to restore.
    let is_own = old_gateway.guards().is_empty() && Record::read(&old_gateway)?.is_none();
    let own = if is_own { old.clone() } else { remove(old, None)?.source };

    // Add the record's field first, still empty. It is one of our changes, so the trial removal
    // below must see it.
    let has_field = Record::read(&gateway)?.is_some();
    let field = Change::set(&path, "").with_comment(record::COMMENT);
    let new = if has_field { new } else { new.changed(&[field])? };
    let gateway = Gateway::new(&new.file().name, &new.yaml);

    // Try a removal. The record lists our parts that the user already had, and then what still
    // differs from `own`.
    let mut record = Record::default();
    let changes = parts::removals(&gateway, &new.yaml.value, None, &mut |address, value| {
        record.keep_if_in(&own.yaml.value, address, value)
    });
    record.compare(&new.changed(&changes)?, &own)?;
    new.changed(&[Change::set(path, record.text())])
}
