//! A store that answers, but has no space for new keys.

use latchkey_harness::latchkey::http::get;
use latchkey_harness::latchkey::{Home, Server};
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_harness::wait::{eventually, until};

use crate::claim;
use crate::metrics::sample;

/// Waits until the server reports that Redis is out of memory, and checks that it still serves the keys that it has.
fn check_full(server: &Server) {
    let why = "OOM";
    eventually("it is not ready", || server.get("/readyz").text().contains(why).then_some(()));
    assert_eq!(server.get("/readyz").status, 503);
    eventually("it serves old keys", || {
        (server.get("/readyz?exclude=full").status == 200).then_some(())
    });
    eventually("the metrics show it", || sample(server, "store_unwritable").filter(|it| *it == 1));
    assert_eq!(sample(server, "store_up"), Some(0));
    eventually("it logs why", || {
        server
            .log()
            .lines()
            .find(|it| it.contains("takes no new keys") && it.contains(why))
            .map(drop)
    });
}

fn check_repaired(server: &Server) {
    eventually("it is ready", || (server.get("/readyz").status == 200).then_some(()));
    assert_eq!(sample(server, "store_unwritable"), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_redis_is_reported_without_a_request_and_after_a_restart() {
    let (home, redis) = (Home::default(), RedisServer::start(&["--maxmemory", "50000000"]).await);
    let serve = || home.serve(&[], &[("LATCHKEY_STORE", &redis.url(""))]);
    let server = serve();
    let number = |name| eventually(name, || sample(&server, name));
    assert_eq!(number("store_capacity_bytes"), 50_000_000);
    assert!((40_000_000..50_000_000).contains(&number("store_free_bytes")));
    assert!((1..10_000_000).contains(&number("store_size_bytes")));
    // A store that was never stamped needs a new entry for that too.
    let stamps = async || redis.ask::<Vec<Vec<u8>>>(redis::cmd("KEYS").arg("*:stamps:*")).await;
    until("it has a stamp", async || Ok(stamps().await.pop())).await.unwrap();

    redis.set("maxmemory", "1").await;
    assert_eq!(number("store_free_bytes"), 0);
    check_full(&server);
    drop(server);
    let server = serve();
    check_full(&server);
    redis.set("maxmemory", "0").await;
    check_repaired(&server);
    assert!(!get(server.metrics, "/metrics").text().contains("free_bytes"), "it has no limit");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_postgres_that_cannot_extend_its_table_is_reported_without_a_request() {
    let (home, postgres) = (Home::default(), PostgresServer::start());
    let server =
        home.serve(&[], &[("LATCHKEY_STORE", &postgres.url("postgres", "sslmode=disable"))]);
    assert!(eventually("it has a size", || sample(&server, "store_size_bytes")) > 0);
    // The error of mdextend in Postgres' md.c. A test cannot fill a disk without root.
    postgres
        .run("CREATE FUNCTION no_space() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                RAISE disk_full USING MESSAGE = 'could not extend file: No space left on device';
              END $$;
              CREATE TRIGGER no_space AFTER INSERT ON latchkey.entries FOR EACH ROW EXECUTE FUNCTION no_space()")
        .await;
    eventually("it is not ready", || {
        server.get("/readyz").text().contains("No space left").then_some(())
    });
    assert_eq!(server.batch(&[], &claim(1)).status, 503);
    postgres.run("DROP FUNCTION no_space CASCADE").await;
    check_repaired(&server);
}
