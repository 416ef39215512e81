//! *Additions*: [extra entries](crate::Store::swap_and_add) that are created only if a
//! compare-and-swap succeeds. They are pipelined behind it.
//!
//! The procedure `swap` writes to one collection and commits, and the user of an existing database
//! may not be allowed to change it. So a second transaction creates the entries. It is sent without
//! waiting for the first one's answer, and takes no round trip of its own.

use std::time::Duration;

use futures_util::future::join;
use latchkey_core::hex;
use tokio_postgres::{Client, Error, Row};

use super::batch::signed;
use super::request::{Request, Script, Statement};
use crate::{Addition, Change, Collection, Write};

/// The call of the procedure `swap`, and the script that inserts its extra entries.
pub(super) struct SwapAndAdd {
    pub(super) swap: Statement,
    pub(super) additions: Option<Script>,
}

pub(super) struct SwapAndAddRow {
    /// The result row of the procedure `swap`.
    pub(super) swap: Row,
    /// The versions of the extra entries that were inserted.
    pub(super) added_versions: Vec<i64>,
}

impl Request for SwapAndAdd {
    type Row = SwapAndAddRow;

    async fn run(&self, client: &Client) -> Result<Vec<Self::Row>, Error> {
        let adding = async { self.additions.as_ref()?.run(client).await.ok() };
        // The client sends requests in the order in which their futures are first polled.
        let (swapped, added) = join(self.swap.run(client), adding).await;

        // If inserting the batch's extra store entries failed, report them as skipped. The caller
        // then writes them separately.
        let added = added.unwrap_or_default();
        let versions: Vec<_> = added.iter().filter_map(|row| row.get(0)?.parse().ok()).collect();

        let rows = swapped?
            .into_iter()
            .map(|swap| SwapAndAddRow { swap, added_versions: versions.clone() })
            .collect();
        Ok(rows)
    }
}

/// A script that inserts each extra entry whose write has succeeded, which the write's random
/// version in `collection` proves. `None` if there is nothing to add.
pub(super) fn script(
    schema: &str,
    lock_timeout: Duration,
    collection: Collection,
    writes: &[Write],
    additions: &[Addition],
) -> Option<Script> {
    let mut rows = Vec::new();
    for (index, addition) in additions.iter().enumerate() {
        // Only a write that stores a new version can be proved, so skip the additions of others.
        let Some(Write { name, change: Change::Put(written, _), .. }) = writes.get(addition.write)
        else {
            continue;
        };
        rows.push(format!(
            "({index}, '{}', {}, {}, '{}', {}, {}, '{}')",
            hex::encode(&name.0),
            written.version.0.cast_signed(),
            addition.collection as i16,
            hex::encode(&addition.name.0),
            addition.value.version.0.cast_signed(),
            signed(addition.end),
            hex::encode(&addition.value.bytes),
        ));
    }
    if rows.is_empty() {
        return None;
    }

    let rows = rows.join(",");
    let lock_timeout_ms = lock_timeout.as_millis();
    let collection = collection as i16;
    // Use the same settings as the procedure `swap`, and the same lock order, which prevents
    // deadlocks.
    Some(Script(format!(
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
         SET LOCAL lock_timeout = {lock_timeout_ms}; SET LOCAL enable_seqscan = off; \
             SET LOCAL jit = off;
         SELECT set_config('synchronous_commit', 'on', true) \
             WHERE current_setting('synchronous_commit') = 'off';
         INSERT INTO {schema}.entries (version, until, collection, name, value)
         SELECT new.version, new.until, new.collection, \
             decode(new.name, 'hex'), decode(new.value, 'hex')
         FROM (VALUES {rows}) AS new \
             (place, written_name, written_version, collection, name, version, until, value)
         WHERE new.written_version = (
             SELECT version FROM {schema}.entries
             WHERE collection = {collection} AND name = decode(new.written_name, 'hex')
         )
         ORDER BY decode(new.name, 'hex'), new.place
         ON CONFLICT DO NOTHING RETURNING version"
    )))
}
