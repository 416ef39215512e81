//! A store in Postgres. One stored procedure carries out a whole batch of writes: see
//! `postgres/schema.sql`.

mod additions;
mod batch;
mod connection;
mod connections;
mod durability;
mod error;
mod old_snapshots;
mod pool;
mod primary;
mod reads;
mod request;
mod scans;
mod schema;
mod settings;

use std::sync::Arc;

use async_trait::async_trait;
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::{StoreTime, micros};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use self::additions::{SwapAndAdd, SwapAndAddRow};
use self::batch::Batch;
use self::connections::Connections;
use self::old_snapshots::OldSnapshots;
use self::pool::Weight;
use self::request::{Statement, parameter};
use self::scans::{Scan, Scans};
use self::settings::Settings;
use super::network::TimeLimit;
use super::risks::{Risks, StoreRisk};
use super::{KEPT_LONGER, STEP_BYTES, Step};
use crate::{
    Addition, Answers, Collection, Cursor, Dropped, Entry, Inventory, Kept, Name, Page, Space,
    Store, StoreError, StoreUrl, SwapResult, Value, Version, Write,
};

/// A store in Postgres 14 or later.
#[derive(Debug)]
pub struct PostgresStore {
    connections: Connections,
    /// The problems that the regular reconnects have found.
    renewal_risks: Arc<Risks>,
    schema: String,
    scans: Scans,
    old_snapshots: OldSnapshots,
}

impl PostgresStore {
    /// Connects, and creates the schema if it is missing.
    ///
    /// # Errors
    /// If Postgres cannot be reached, or cannot be used as it is.
    pub async fn connect(url: &StoreUrl) -> Result<Self, StoreError> {
        let settings = Settings::read(url)?;
        let schema = settings.schema.clone();
        let (connections, renewal_risks) = Connections::open(settings).await?;
        Ok(Self {
            connections,
            renewal_risks,
            schema,
            scans: Scans::default(),
            old_snapshots: OldSnapshots::default(),
        })
    }

    /// Answers a batch of plain `reads` without the stored procedure, which would leave dead rows.
    async fn read(
        &self,
        collection: Collection,
        reads: &[Write],
    ) -> Result<Vec<SwapResult>, StoreError> {
        let lock_timeout = self.connections.lock_timeout();
        let script = reads::script(&self.schema, lock_timeout, collection, reads);
        let rows = self.connections.send(script, Weight::Swap).await?;
        reads::results(reads, &rows)
    }

    /// Sends `writes` to the stored procedure, and the `additions` right behind them.
    async fn write(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Result<Answers, StoreError> {
        let lock_timeout = self.connections.lock_timeout();
        // The last four arguments are only placeholders for the procedure's results.
        let call = format!(
            "CALL {}.swap('{}ms', $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, 0, 0, '{{}}', '{{}}')",
            self.schema,
            lock_timeout.as_millis()
        );
        let weight = if writes.iter().any(Write::is_large) { Weight::Large } else { Weight::Swap };
        let script = additions::script(&self.schema, lock_timeout, collection, &writes, additions);
        let (batch, parameters) = Batch::new(collection, writes);
        let request = SwapAndAdd { swap: Statement { text: call, parameters }, additions: script };

        let rows = self.connections.send(request, weight).await?;

        let SwapAndAddRow { swap, added_versions } = &rows[0];
        let results = batch.results(swap);
        let added = additions
            .iter()
            .map(|addition| added_versions.contains(&addition.value.version.0.cast_signed()))
            .collect();
        Ok(Answers { results, added })
    }
}

#[async_trait]
impl Store for PostgresStore {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        self.swap_and_add(collection, writes, &[]).await.results
    }

    async fn swap_and_add(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Answers {
        let write_count = writes.len();
        if write_count == 0 {
            return Answers::without_additions(Vec::new(), additions);
        }

        if writes.iter().all(Write::only_reads) {
            return match self.read(collection, &writes).await {
                Ok(results) => {
                    Answers::without_additions(results.into_iter().map(Ok).collect(), additions)
                }
                Err(error) => Answers::failed(error, write_count, additions),
            };
        }

        let written = self.write(collection, writes, additions).await;
        written.unwrap_or_else(|error| Answers::failed(error, write_count, additions))
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        let list = format!("SELECT name, version, value FROM {}.list($1, $2, $3)", self.schema);
        // For the first page, start after the empty name, which sorts before all others.
        let after = after.map_or_else(Vec::new, |name| name.0.to_vec());
        let statement = || Statement {
            text: list.clone(),
            parameters: vec![
                parameter(collection as i16, Type::INT2),
                parameter(after.clone(), Type::BYTEA),
                parameter(i64::try_from(limit).unwrap_or(i64::MAX), Type::INT8),
            ],
        };

        let rows = self.scan_rows(Scan::List(collection), statement).await?;
        rows.iter().map(name_and_value).collect()
    }

    fn risks(&self) -> Vec<StoreRisk> {
        [self.renewal_risks.list(), self.connections.risks()].concat()
    }

    fn time_limit(&self) -> Option<&TimeLimit> {
        Some(self.connections.time_limit())
    }

    async fn look_up(
        &self,
        collection: Collection,
        names: Vec<Name>,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        // `OFFSET 0` keeps the planner from reading the whole collection when its statistics are
        // old.
        let select = format!(
            "SELECT found.* FROM unnest($2) AS wanted (name), LATERAL (
                 SELECT name, version, value FROM {}.entries
                 WHERE collection = $1 AND name = wanted.name OFFSET 0
             ) AS found",
            self.schema
        );
        let names: Vec<_> = names.iter().map(|name| name.0.to_vec()).collect();
        let parameters =
            vec![parameter(collection as i16, Type::INT2), parameter(names, Type::BYTEA_ARRAY)];

        let rows = self.connections.query(select, parameters).await?;
        rows.iter().map(name_and_value).collect()
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        // Each counter is spread over rows such as `NAME#0` and `NAME#1`, which are added up below.
        let select = format!("SELECT split_part(counter, '#', 1), n FROM {}.counts", self.schema);
        let statement = || Statement { text: select.clone(), parameters: Vec::new() };
        let rows = self.scan_rows(Scan::Counts, statement).await?;

        let mut counts = Counts::default();
        for row in rows {
            let name: &str = row.get(0);
            if let Some(counter) = Counter::ALL.into_iter().find(|counter| counter.name() == name) {
                counts.add(counter, row.get::<_, i64>(1).cast_unsigned());
            }
        }
        Ok(counts)
    }

    async fn drop_expired(&self, limit: usize) -> Result<Dropped, StoreError> {
        let schema = &self.schema;
        // `SKIP LOCKED` lets several servers delete different entries at once.
        let oldest = format!(
            "SELECT ctid AS place, until, value FROM {schema}.entries
             WHERE until >= (SELECT $3) AND until < (SELECT {schema}.clock() - $1)
             ORDER BY until LIMIT $2 FOR UPDATE SKIP LOCKED"
        );
        let places = within_step("place", &oldest, "until");
        let delete = format!(
            "DELETE FROM {schema}.entries WHERE ctid = ANY (ARRAY({places}))
             RETURNING until, octet_length(value)"
        );
        let start_us = self.scans.expiry_start_us();
        let statement = || Statement {
            text: delete.clone(),
            parameters: vec![
                parameter(micros(KEPT_LONGER).cast_signed(), Type::INT8),
                parameter(i64::try_from(limit).unwrap_or(i64::MAX), Type::INT8),
                parameter(start_us, Type::INT8),
            ],
        };

        let deleted = self.scan_rows(Scan::Expiry, statement).await?;
        if let Some(last_end_us) = deleted.iter().map(|row| row.get::<_, i64>(0)).max() {
            self.scans.note_expired_until(last_end_us);
        }

        let mut step = Step::new(limit);
        for row in &deleted {
            step.add(1, row.get::<_, i32>(1) as usize);
        }
        Ok(step.dropped())
    }

    async fn space(&self) -> Result<Space, StoreError> {
        let select = format!("SELECT pg_total_relation_size('{}.entries')", self.schema);
        let rows = self.connections.query(select, Vec::new()).await?;
        let used: i64 = rows[0].get(0);
        Ok(Space { used: used.cast_unsigned(), limit: None })
    }
}

#[async_trait]
impl Inventory for PostgresStore {
    async fn scan(&self, from: Cursor, limit: usize) -> Result<Page, StoreError> {
        let columns = "name, version, value, collection, until";
        let rows = format!(
            "SELECT {columns} FROM {}.entries
             WHERE (collection, name) > ($1, $2) ORDER BY collection, name LIMIT {limit}",
            self.schema
        );
        let select = within_step(columns, &rows, "collection, name");
        // The cursor has the collection (in `part`) and the name of the previous page's last entry.
        let after =
            vec![parameter(from.part as i16, Type::INT2), parameter(from.name, Type::BYTEA)];
        let rows = self.connections.query(select, after).await?;
        let entries = rows.iter().map(scanned_entry).collect::<Result<Vec<_>, _>>()?;

        let mut step = Step::new(limit);
        step.add(entries.len(), entries.iter().map(|entry| entry.value.bytes.len()).sum());
        let next = match entries.last() {
            Some(last) if step.is_full() => {
                let part = last.collection as usize;
                Some(Cursor { part, name: last.name.0.into(), ..Cursor::default() })
            }
            Some(_) | None => None,
        };
        Ok((entries, next))
    }
}

/// A query for the `columns` of the first `rows` in this `order`, until their values reach
/// [`STEP_BYTES`]. Postgres knows the length of a large value without reading it.
fn within_step(columns: &str, rows: &str, order: &str) -> String {
    format!(
        "SELECT {columns} FROM (
             SELECT *, sum(octet_length(value)) OVER (ORDER BY {order} ROWS UNBOUNDED PRECEDING)
                       - octet_length(value) AS bytes_before
             FROM ({rows}) AS candidates
         ) AS measured WHERE bytes_before < {STEP_BYTES} ORDER BY {order}"
    )
}

/// Parses a row that [`Inventory::scan`] has selected.
fn scanned_entry(row: &Row) -> Result<Entry, StoreError> {
    let (name, value) = name_and_value(row)?;
    let collection_number: i16 = row.get(3);
    let collection = Collection::find(|collection| *collection as i16 == collection_number)?;
    let kept = match row.get::<_, Option<i64>>(4) {
        Some(end_us) => Kept::Until(StoreTime(end_us.cast_unsigned())),
        None => Kept::Listed,
    };
    Ok(Entry { collection, name, value, kept })
}

/// Parses a Postgres row whose first columns are a store entry's name, version and value.
fn name_and_value(row: &Row) -> Result<(Name, Value), StoreError> {
    let name = row.get::<_, &[u8]>(0).try_into();
    let name = name.map_err(|_| StoreError::Unreadable("its name is too short".into()))?;
    let version = Version(row.get::<_, i64>(1).cast_unsigned());
    Ok((Name(name), Value { version, bytes: row.get(2) }))
}
