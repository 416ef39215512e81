//! An old Postgres snapshot keeps every dead row, so reads must leave none, and scans may be slow.

use std::sync::Arc;

use latchkey_core::key::identity::Identity;
use latchkey_state::{Collection, Driver, Kept, Store as _, StoreClock, Swapped, Write};

use crate::support::postgres::{SHARED, connect, eventually, new_schema};
use crate::support::{name, put, swap, value};

fn schema_in(options: &str) -> &str {
    options.rsplit('=').next().unwrap()
}

/// Adds a trigger that runs `body` for each written row, and an SQL sequence, which can count rolled-back writes too.
async fn on_each_write(schema: &str, body: &str) {
    let statements = format!(
        "CREATE SEQUENCE {schema}.writes;
         CREATE FUNCTION {schema}.on_write() RETURNS trigger LANGUAGE plpgsql
             AS $$ BEGIN {body}; RETURN NULL; END $$;
         CREATE TRIGGER on_write AFTER INSERT OR UPDATE OR DELETE ON {schema}.entries
             FOR EACH ROW EXECUTE FUNCTION {schema}.on_write()"
    );
    SHARED.run(&statements).await;
}

#[tokio::test]
async fn pings_and_reads_write_no_row_and_the_data_loss_check_writes_one() {
    let options = new_schema();
    let schema = schema_in(&options);
    let store = connect(&SHARED.url("postgres", &options)).await.unwrap();
    let driver = Driver::new(Arc::new(store), StoreClock::system());
    on_each_write(schema, &format!("PERFORM nextval('{schema}.writes')")).await;
    let count =
        format!("SELECT CASE WHEN is_called THEN last_value ELSE 0 END FROM {schema}.writes");

    driver.ping().await.unwrap();
    driver.apply(Vec::new()).await.unwrap();
    assert_eq!(driver.get(Identity([7; 32])).await, Ok(None));
    assert_eq!(driver.side_data().text(Collection::Tokens, name(1)).await, Ok(None));
    assert_eq!(driver.side_data().delete(Collection::Tokens, name(1)).await, Ok(false));
    assert_eq!(SHARED.run(&count).await, ["0"]);

    driver.watch().await.unwrap();
    assert_eq!(SHARED.run(&count).await, ["1"]);
}

#[tokio::test]
async fn expired_entries_are_deleted_even_if_that_takes_longer_than_the_request_timeout() {
    let options = new_schema().replace("60000", "1000");
    let store = connect(&SHARED.url("postgres", &options)).await.unwrap();
    let schema = schema_in(&options);
    // An expiry scan that times out can still delete a row, so insert enough expired rows for the retries.
    let expired = format!(
        "INSERT INTO {schema}.entries (version, until, collection, name, value)
         SELECT 1, number, 0, sha256(int4send(number)), '' FROM generate_series(1, 100) AS number"
    );
    SHARED.run(&expired).await;
    on_each_write(schema, "PERFORM pg_sleep(1.5)").await;
    eventually(async || store.drop_expired(1).await.is_ok_and(|dropped| dropped.entries == 1))
        .await;
}

#[tokio::test]
async fn a_read_finds_the_current_row_version_while_a_postgres_snapshot_keeps_old_ones() {
    let options = new_schema();
    let store = Arc::new(connect(&SHARED.url("postgres", &options)).await.unwrap());
    let url = SHARED.url("postgres", "sslmode=disable");
    let (dump, connection) = tokio_postgres::connect(&url, tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(connection);
    let mut current = value("first");
    swap(&*store, put(1, None, &current, Kept::Listed)).await;
    dump.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await.unwrap();
    for number in 0..20 {
        // Four such values fill a Postgres page, so the row's versions get several entries in the index.
        let next = value(&format!("{number:1800}"));
        swap(&*store, put(1, Some(current.version), &next, Kept::Listed)).await;
        let read = swap(&*store, Write::read(name(1), Some(current.version))).await;
        assert_eq!(read, Swapped::Changed(Some(next.clone())));
        current = next;
    }
}
