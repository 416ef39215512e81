//! A store in Postgres. One stored procedure carries out a whole batch of writes: see `postgres/schema.sql`.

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
use latchkey_core::time::StoreTime;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use self::additions::SwapAndAdd;
use self::batch::Batch;
use self::connections::Connections;
use self::old_snapshots::OldSnapshots;
use self::pool::Weight;
use self::request::{Statement, parameter};
use self::scans::{Scan, Scans};
use self::settings::Settings;
use super::KEPT_LONGER_US;
use super::network::TimeLimit;
use super::risks::{Risks, StoreRisk};
use crate::{
    Addition, Answers, Collection, Cursor, Entry, Inventory, Kept, Name, Page, Space, Store,
    StoreError, StoreUrl, SwapResult, Value, Version, Write,
};

/// A store in Postgres 14 or later.
#[derive(Debug)]
pub struct PostgresStore {
    connections: Connections,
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
        let (scans, old_snapshots) = (Scans::default(), OldSnapshots::default());
        Ok(Self { connections, renewal_risks, schema, scans, old_snapshots })
    }

    async fn read(
        &self,
        collection: Collection,
        reads: &[Write],
    ) -> Result<Vec<SwapResult>, StoreError> {
        let lock_timeout = self.connections.lock_timeout();
        let script = reads::script(&self.schema, lock_timeout, collection, reads);
        reads::answers(reads, &self.connections.send(script, Weight::Swap).await?)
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
        let count = writes.len();
        let without_additions = |results| Answers { results, added: vec![false; additions.len()] };
        if count == 0 {
            return without_additions(Vec::new());
        }
        if writes.iter().all(Write::only_reads) {
            return without_additions(match self.read(collection, &writes).await {
                Ok(answers) => answers.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error); count],
            });
        }
        let lock_timeout = self.connections.lock_timeout();
        let call = format!(
            "CALL {}.swap('{}ms', $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, 0, 0, '{{}}', '{{}}')",
            self.schema,
            lock_timeout.as_millis()
        );
        let weight = if writes.iter().any(Write::is_large) { Weight::Large } else { Weight::Swap };
        let script = additions::script(&self.schema, lock_timeout, collection, &writes, additions);
        let (batch, parameters) = Batch::new(collection, writes);
        let request = SwapAndAdd { swap: Statement { text: call, parameters }, additions: script };
        match self.connections.send(request, weight).await {
            Ok(rows) => {
                let (row, versions) = &rows[0];
                let is_made = |it: &Addition| versions.contains(&it.value.version.0.cast_signed());
                Answers {
                    results: batch.answers(row),
                    added: additions.iter().map(is_made).collect(),
                }
            }
            Err(error) => without_additions(vec![Err(error); count]),
        }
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
        self.scan_rows(Scan::List(collection), statement).await?.iter().map(named).collect()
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
        // `OFFSET 0` keeps the planner from reading the whole collection when its statistics are old.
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
        self.connections.query(select, parameters).await?.iter().map(named).collect()
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        let select = format!("SELECT split_part(counter, '#', 1), n FROM {}.counts", self.schema);
        let mut counts = Counts::default();
        let statement = || Statement { text: select.clone(), parameters: Vec::new() };
        for row in self.scan_rows(Scan::Counts, statement).await? {
            let name: &str = row.get(0);
            if let Some(counter) = Counter::ALL.into_iter().find(|it| it.name() == name) {
                counts.add(counter, row.get::<_, i64>(1).cast_unsigned());
            }
        }
        Ok(counts)
    }

    async fn drop_expired(&self, limit: usize) -> Result<usize, StoreError> {
        let schema = &self.schema;
        // `SKIP LOCKED` lets several servers delete different entries at once.
        let delete = format!(
            "DELETE FROM {schema}.entries WHERE ctid = ANY (ARRAY(
                 SELECT ctid FROM {schema}.entries
                 WHERE until >= (SELECT $3) AND until < (SELECT {schema}.clock() - $1)
                 ORDER BY until LIMIT $2 FOR UPDATE SKIP LOCKED
             )) RETURNING until"
        );
        let start_us = self.scans.expiry_start_us();
        let statement = || Statement {
            text: delete.clone(),
            parameters: vec![
                parameter(KEPT_LONGER_US.cast_signed(), Type::INT8),
                parameter(i64::try_from(limit).unwrap_or(i64::MAX), Type::INT8),
                parameter(start_us, Type::INT8),
            ],
        };
        let deleted = self.scan_rows(Scan::Expiry, statement).await?;
        if let Some(last_end_us) = deleted.iter().map(|row| row.get::<_, i64>(0)).max() {
            self.scans.note_expired_until(last_end_us);
        }
        Ok(deleted.len())
    }

    async fn space(&self) -> Result<Space, StoreError> {
        let select = format!("SELECT pg_total_relation_size('{}.entries')", self.schema);
        let used = self.connections.query(select, Vec::new()).await?[0].get::<_, i64>(0);
        Ok(Space { used: used.cast_unsigned(), limit: None })
    }
}

#[async_trait]
impl Inventory for PostgresStore {
    async fn scan(&self, from: Cursor, limit: usize) -> Result<Page, StoreError> {
        let select = format!(
            "SELECT name, version, value, collection, until FROM {}.entries
             WHERE (collection, name) > ($1, $2) ORDER BY collection, name LIMIT {limit}",
            self.schema
        );
        let after =
            vec![parameter(from.part as i16, Type::INT2), parameter(from.name, Type::BYTEA)];
        let entry = |row: &Row| {
            let (name, value) = named(row)?;
            let collection = Collection::find(|it| *it as i16 == row.get::<_, i16>(3))?;
            let end = row.get::<_, Option<i64>>(4).map(|us| StoreTime(us.cast_unsigned()));
            Ok(Entry { collection, name, value, kept: end.map_or(Kept::Listed, Kept::Until) })
        };
        let rows = self.connections.query(select, after).await?;
        let entries = rows.iter().map(entry).collect::<Result<Vec<_>, StoreError>>()?;
        let last = entries.last().filter(|_| entries.len() == limit);
        let next = last.map(|it| Cursor {
            part: it.collection as usize,
            number: 0,
            name: it.name.0.into(),
        });
        Ok((entries, next))
    }
}

/// Parses a Postgres row whose first columns are a store entry's name, version and value.
fn named(row: &Row) -> Result<(Name, Value), StoreError> {
    let name = row.get::<_, &[u8]>(0).try_into();
    let name = name.map_err(|_| StoreError::Unreadable("its name is too short".into()))?;
    let version = Version(row.get::<_, i64>(1).cast_unsigned());
    Ok((Name(name), Value { version, bytes: row.get(2) }))
}
