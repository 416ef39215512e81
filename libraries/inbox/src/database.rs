//! What differs between databases.

/// Postgres or SQLite.
pub trait Database: sqlx::Database {
    /// Begins a transaction that writes.
    #[doc(hidden)]
    const BEGIN: &'static str;
    /// Deletes some keys that are older than this many seconds.
    #[doc(hidden)]
    const DELETE: &'static str;
}

/// The tables for Postgres. Add them to your migrations.
#[cfg(feature = "postgres")]
pub const POSTGRES_TABLES: &str = include_str!("../schema/postgres.sql");

/// The tables for SQLite. Add them to your migrations.
#[cfg(feature = "sqlite")]
pub const SQLITE_TABLES: &str = include_str!("../schema/sqlite.sql");

#[cfg(feature = "postgres")]
impl Database for sqlx::Postgres {
    const BEGIN: &'static str = "BEGIN";
    const DELETE: &'static str = "DELETE FROM inbox WHERE key IN (SELECT key FROM inbox \
         WHERE created_at < now() - $1 * interval '1 second' LIMIT 1000) RETURNING key";
}

#[cfg(feature = "sqlite")]
impl Database for sqlx::Sqlite {
    // A transaction that reads first and writes later fails if another one wrote in between.
    const BEGIN: &'static str = "BEGIN IMMEDIATE";
    const DELETE: &'static str = "DELETE FROM inbox WHERE key IN (SELECT key FROM inbox \
         WHERE created_at < unixepoch() - $1 LIMIT 1000) RETURNING key";
}
