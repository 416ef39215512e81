//! SQL that differs between Postgres and SQLite, and the schema of the inbox: a service's table of
//! keys and results.

/// Postgres or SQLite.
pub trait Database: sqlx::Database {
    /// Begins a transaction that writes.
    #[doc(hidden)]
    const BEGIN: &'static str;
    /// Limits how long the rest of the transaction waits for a lock, if the database can.
    #[doc(hidden)]
    const LIMIT_LOCK_WAIT: Option<&'static str>;
    /// Deletes some keys that are older than `$1` seconds, unless their fence is between `$2` and
    /// `$3`.
    #[doc(hidden)]
    const DELETE: &'static str;
    /// Returns a row if [`MIGRATION`] has run.
    #[doc(hidden)]
    const MIGRATED: &'static str;
}

/// The tables for Postgres. Add them to your migrations, and then [`MIGRATION`].
#[cfg(feature = "postgres")]
pub const POSTGRES_TABLES: &str = include_str!("../schema/postgres.sql");

/// The tables for SQLite. Add them to your migrations, and then [`MIGRATION`].
#[cfg(feature = "sqlite")]
pub const SQLITE_TABLES: &str = include_str!("../schema/sqlite.sql");

/// Adds columns for adopted events and for retries, in Postgres or SQLite. Run it once, after the
/// tables.
// It is not part of the tables, because tools for migrations reject a text that has changed.
pub const MIGRATION: &str = include_str!("../schema/migration.sql");

#[cfg(feature = "postgres")]
impl Database for sqlx::Postgres {
    const BEGIN: &'static str = "BEGIN";
    const LIMIT_LOCK_WAIT: Option<&'static str> = Some("SET LOCAL lock_timeout = '1s'");
    // After it has waited for a row, Postgres checks only the outer condition again.
    const DELETE: &'static str = "DELETE FROM inbox WHERE key IN (SELECT key FROM inbox \
         WHERE created_at < now() - $1 * interval '1 second' AND fence NOT BETWEEN $2 AND $3 LIMIT 1000) \
         AND fence NOT BETWEEN $2 AND $3 RETURNING key";
    const MIGRATED: &'static str = "SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass('outbox') AND attname = 'retry_at'";
}

#[cfg(feature = "sqlite")]
impl Database for sqlx::Sqlite {
    // A transaction that reads first and writes later fails if another one wrote in between.
    const BEGIN: &'static str = "BEGIN IMMEDIATE";
    const LIMIT_LOCK_WAIT: Option<&'static str> = None;
    const DELETE: &'static str = "DELETE FROM inbox WHERE key IN (SELECT key FROM inbox \
         WHERE created_at < unixepoch() - $1 AND fence NOT BETWEEN $2 AND $3 LIMIT 1000) RETURNING key";
    const MIGRATED: &'static str =
        "SELECT 1 FROM pragma_table_info('outbox') WHERE name = 'retry_at'";
}
