//! Other transactions hold locks that the store needs.

use std::sync::Arc;

use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;
use latchkey_state::{Collection, Kept, Store, Swapped, Value, Version, Write};
use tokio_postgres::{Client, NoTls};

use crate::support::postgres::{SHARED, connect, eventually, new_schema};
use crate::support::{EVER, get, name, now, put, swap, value};

/// A store, and a separate Postgres session that works in the store's schema.
async fn store_and_session(options: &str) -> (Arc<dyn Store>, Client) {
    let url = SHARED.url("postgres", options);
    let store = connect(&url).await.unwrap();
    let session = SHARED.url("postgres", "sslmode=disable");
    let (session, connection) = tokio_postgres::connect(&session, NoTls).await.unwrap();
    tokio::spawn(connection);
    let schema = options.rsplit('=').next().unwrap();
    session.batch_execute(&format!("SET search_path = {schema}")).await.unwrap();
    (Arc::new(store), session)
}

/// Waits until a statement waits for a lock in the schema that `options` name.
async fn until_store_waits(options: &str) {
    let waiting = format!(
        "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%{}.%'",
        options.rsplit('=').next().unwrap()
    );
    eventually(async || !SHARED.run(&waiting).await.is_empty()).await;
}

#[tokio::test]
async fn a_starting_server_sees_a_schema_version_that_is_committed_while_it_reads() {
    let schema = new_schema();
    let (_, session) = store_and_session(&schema).await;
    session.batch_execute("DELETE FROM schema_version").await.unwrap();
    let create = "BEGIN; LOCK schema_version; INSERT INTO schema_version VALUES (1)";
    session.batch_execute(create).await.unwrap();

    let url = SHARED.url("postgres", &schema);
    let start = tokio::spawn(async move { connect(&url).await });
    until_store_waits(&schema).await;
    session.batch_execute("COMMIT").await.unwrap();

    start.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_version_check_waits_for_uncommitted_writes_to_its_entry() {
    let schema = new_schema();
    let (store, session) = store_and_session(&schema).await;
    let entry =
        "(version, collection, name, value) VALUES (1, 0, decode(repeat('00', 32), 'hex'), '')";
    let steps = [
        (format!("INSERT INTO entries {entry}"), Some(1)),
        ("UPDATE entries SET version = 2".to_owned(), Some(2)),
        ("DELETE FROM entries".to_owned(), None),
    ];
    for (write, version) in steps {
        session.batch_execute(&format!("BEGIN; {write}")).await.unwrap();
        let check = tokio::spawn({
            let store = Arc::clone(&store);
            async move { get(&*store, 0).await }
        });
        until_store_waits(&schema).await;
        session.batch_execute("COMMIT").await.unwrap();
        let expected = version.map(|version| Value { version: Version(version), bytes: vec![] });
        assert_eq!(check.await.unwrap(), expected, "{write}");
    }
}

#[tokio::test]
async fn a_write_that_waited_past_its_deadline_changes_nothing() {
    let (store, session) = store_and_session(&new_schema()).await;
    let (old, new) = (value("old"), value("new"));
    swap(&*store, put(2, None, &old, Kept::Listed)).await;
    session.batch_execute("BEGIN; SELECT FROM entries FOR UPDATE").await.unwrap();
    let void_after = StoreTime(now(&*store).await.0 + 100_000);
    let writes = vec![
        put(1, None, &new, Kept::Listed),
        Write { void_after, ..put(2, Some(old.version), &new, Kept::Listed) },
    ];
    let late = tokio::spawn({
        let store = Arc::clone(&store);
        async move { store.swap(Collection::Records, writes).await }
    });
    // Read the clock in the test's own Postgres session: if Postgres answers slowly, a read through the store can share
    // the connection of the waiting write.
    let is_late = format!("SELECT clock() > {}", void_after.0);
    eventually(async || session.query_one(&is_late, &[]).await.unwrap().get(0)).await;
    session.batch_execute("COMMIT").await.unwrap();
    let results: Vec<_> = late.await.unwrap().into_iter().map(|it| it.unwrap().result).collect();
    assert_eq!(results, [Swapped::Done, Swapped::Void]);
    assert_eq!((get(&*store, 1).await, get(&*store, 2).await), (Some(new), Some(old)));
}

#[tokio::test]
async fn a_long_row_lock_does_not_block_requests_for_other_entries() {
    let schema = new_schema().replace("timeout_ms=60000", "timeout_ms=300&connections=2");
    let (store, session) = store_and_session(&schema).await;
    let old = value("old");
    eventually(async || {
        let writes = vec![put(1, None, &old, Kept::Until(EVER))];
        store.swap(Collection::Records, writes).await[0].is_ok()
    })
    .await;
    session.batch_execute("BEGIN; SELECT FROM entries FOR UPDATE").await.unwrap();
    for _ in 0..4 {
        let writes = vec![put(1, Some(old.version), &value("new"), Kept::Listed)];
        let answer = store.swap(Collection::Records, writes).await.remove(0);
        assert!(matches!(&answer, Err(error) if error.is_temporary()), "{answer:?}");
    }
    eventually(async || {
        let writes = vec![Write::check(name(2), None)];
        store.swap(Collection::Records, writes).await[0].is_ok()
    })
    .await;
}

#[tokio::test]
async fn writes_that_increment_a_counter_do_not_all_wait_for_one_commit() {
    let (store, session) = store_and_session(&new_schema().replace("60000", "2000")).await;
    let counts = Counts { holds: 1, ..Counts::default() };
    let count = async || {
        let write = Write { counts, ..Write::check(name(1), None) };
        store.swap(Collection::Records, vec![write]).await[0].is_ok()
    };
    eventually(&count).await;
    session.batch_execute("BEGIN; SELECT FROM counts FOR UPDATE").await.unwrap();
    eventually(&count).await;
    assert_eq!(store.counts().await.unwrap().holds, 2);
}
