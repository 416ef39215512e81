//! The inbox on real databases.

mod lost_commits;
#[expect(dead_code, reason = "these tests need a part of it")]
#[path = "../../../../state/tests/stores/support/postgres/server.rs"]
mod server;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use latchkey_inbox::POSTGRES_TABLES;
use server::Server;
use sqlx::PgPool;

const PAYMENTS: &str = "CREATE TABLE payments (reference TEXT NOT NULL, amount BIGINT NOT NULL)";

/// It ends when this process does.
static SERVER: LazyLock<Server> = LazyLock::new(Server::start);

/// Creates a database with this isolation level, and returns its URL.
async fn create_database(isolation: &str) -> String {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let name = format!("bank{}", NUMBER.fetch_add(1, Ordering::Relaxed));
    SERVER.run(&format!("CREATE DATABASE {name}")).await;
    let set = format!("ALTER DATABASE {name} SET default_transaction_isolation = '{isolation}'");
    SERVER.run(&set).await;
    let url = format!("postgres://postgres@127.0.0.1:{}/{name}?sslmode=disable", SERVER.port);
    let pool = PgPool::connect(&url).await.unwrap();
    sqlx::raw_sql(POSTGRES_TABLES).execute(&pool).await.unwrap();
    sqlx::raw_sql(PAYMENTS).execute(&pool).await.unwrap();
    url
}

mod postgres {
    use sqlx::Postgres as Db;

    const MAKE_OLD: &str = "UPDATE inbox SET created_at = now() - interval '2 days'";

    async fn open() -> ((), sqlx::PgPool) {
        let url = super::create_database("read committed").await;
        ((), sqlx::PgPool::connect(&url).await.unwrap())
    }

    include!("suite.rs");
}

mod postgres_serializable {
    use sqlx::Postgres as Db;

    const MAKE_OLD: &str = "UPDATE inbox SET created_at = now() - interval '2 days'";

    async fn open() -> ((), sqlx::PgPool) {
        let url = super::create_database("serializable").await;
        ((), sqlx::PgPool::connect(&url).await.unwrap())
    }

    include!("suite.rs");
}

mod sqlite {
    use sqlx::Sqlite as Db;
    use sqlx::sqlite::SqliteConnectOptions;

    const MAKE_OLD: &str = "UPDATE inbox SET created_at = unixepoch() - 2 * 86400";

    async fn open() -> (tempfile::TempDir, sqlx::SqlitePool) {
        let folder = tempfile::tempdir().unwrap();
        let options = SqliteConnectOptions::new()
            .filename(folder.path().join("bank.sqlite"))
            .create_if_missing(true)
            .busy_timeout(super::server::PATIENCE);
        let pool = sqlx::SqlitePool::connect_with(options).await.unwrap();
        sqlx::raw_sql(latchkey_inbox::SQLITE_TABLES).execute(&pool).await.unwrap();
        sqlx::raw_sql(super::PAYMENTS).execute(&pool).await.unwrap();
        (folder, pool)
    }

    include!("suite.rs");
}
