//! The inbox on real databases.

mod lost_commits;
mod open_transactions;
mod queue;
mod signing;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use latchkey_harness::postgres::PostgresServer;
use latchkey_inbox::POSTGRES_TABLES;
use sqlx::{AssertSqlSafe, PgPool};

const PAYMENTS: &str = "CREATE TABLE payments (reference TEXT NOT NULL, amount BIGINT NOT NULL)";
/// Ends all delays and leases in the outbox.
const MAKE_DUE: &str = "UPDATE outbox SET retry_at = 1 WHERE retry_at > 0";

/// It ends when this process does.
static SERVER: LazyLock<PostgresServer> = LazyLock::new(PostgresServer::start);

/// Creates a database with this isolation level, and returns its URL.
async fn create_database(isolation: &str) -> String {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let name = format!("bank{}", NUMBER.fetch_add(1, Ordering::Relaxed));
    let admin = PgPool::connect(&SERVER.url("postgres", "sslmode=disable")).await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(format!("CREATE DATABASE {name}"))).execute(&admin).await.unwrap();
    let set = format!("ALTER DATABASE {name} SET default_transaction_isolation = '{isolation}'");
    sqlx::raw_sql(AssertSqlSafe(set)).execute(&admin).await.unwrap();
    let url = format!("postgres://postgres@127.0.0.1:{}/{name}?sslmode=disable", SERVER.port);
    let pool = PgPool::connect(&url).await.unwrap();
    sqlx::raw_sql(POSTGRES_TABLES).execute(&pool).await.unwrap();
    sqlx::raw_sql(PAYMENTS).execute(&pool).await.unwrap();
    url
}

#[test]
fn the_tables_are_the_text_that_older_programs_have_in_their_migrations() {
    assert!(include_str!("dumps/postgres.sql").contains(POSTGRES_TABLES));
    assert!(include_str!("dumps/sqlite.sql").contains(latchkey_inbox::SQLITE_TABLES));
}

mod postgres {
    use sqlx::Postgres as Db;

    const MAKE_OLD: &str = "UPDATE inbox SET created_at = now() - interval '2 days'";
    const DUMP: &str = include_str!("dumps/postgres.sql");

    async fn open() -> ((), sqlx::PgPool) {
        let url = super::create_database("read committed").await;
        ((), sqlx::PgPool::connect(&url).await.unwrap())
    }

    include!("suite.rs");
    include!("events.rs");

    mod questions {
        include!("questions.rs");
    }
}

mod postgres_serializable {
    use sqlx::Postgres as Db;

    const MAKE_OLD: &str = "UPDATE inbox SET created_at = now() - interval '2 days'";
    const DUMP: &str = include_str!("dumps/postgres.sql");

    async fn open() -> ((), sqlx::PgPool) {
        let url = super::create_database("serializable").await;
        ((), sqlx::PgPool::connect(&url).await.unwrap())
    }

    include!("suite.rs");
    include!("events.rs");

    mod questions {
        include!("questions.rs");
    }
}

mod sqlite {
    use sqlx::Sqlite as Db;
    use sqlx::sqlite::SqliteConnectOptions;

    const MAKE_OLD: &str = "UPDATE inbox SET created_at = unixepoch() - 2 * 86400";
    const DUMP: &str = include_str!("dumps/sqlite.sql");

    async fn open() -> (tempfile::TempDir, sqlx::SqlitePool) {
        let folder = tempfile::tempdir().unwrap();
        let options = SqliteConnectOptions::new()
            .filename(folder.path().join("bank.sqlite"))
            .create_if_missing(true)
            .busy_timeout(latchkey_harness::wait::DEADLINE);
        let pool = sqlx::SqlitePool::connect_with(options).await.unwrap();
        sqlx::raw_sql(latchkey_inbox::SQLITE_TABLES).execute(&pool).await.unwrap();
        sqlx::raw_sql(super::PAYMENTS).execute(&pool).await.unwrap();
        (folder, pool)
    }

    include!("suite.rs");
    include!("events.rs");

    mod questions {
        include!("questions.rs");
    }
}
