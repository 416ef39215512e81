//! A snapshot stays open in Postgres, as during a long `pg_dump`. `cargo xtask bench snapshot` measures
//! half an hour of that.

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_core::wire::BATCH_PATH;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{check_status, pay};
use latchkey_tests::stage::{Options, Stage, StoreKind};
use latchkey_tests::wait::until;
use tokio_postgres::{Client, NoTls};

const HEARTBEATS: usize = 300;

/// Notes the collection of each row that is written.
const NOTE_WRITES: &str = "
    CREATE TABLE writes (collection smallint);
    CREATE FUNCTION note_write() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO public.writes VALUES (coalesce(NEW.collection, OLD.collection));
        RETURN NULL;
    END $$;
    CREATE TRIGGER note_write AFTER INSERT OR UPDATE OR DELETE ON latchkey.entries
        FOR EACH ROW EXECUTE FUNCTION note_write()";

/// Lists of keys take longer than a claim may, as they do with half a million dead rows.
const SLOW_DOWN_LISTS: &str = "
    ALTER FUNCTION latchkey.list RENAME TO quick_list;
    CREATE FUNCTION latchkey.list(kind smallint, after bytea, most bigint)
    RETURNS TABLE (name bytea, version bigint, value bytea) LANGUAGE sql AS $$
        SELECT pg_sleep(0.6) WHERE kind = 0;
        SELECT * FROM latchkey.quick_list(kind, after, most)
    $$";

async fn connect(stage: &Stage, application: &str) -> anyhow::Result<Client> {
    let address = stage.store().context("no Postgres")?.address();
    let url = format!("postgres://postgres@{address}/postgres?application_name={application}");
    let (session, connection) = tokio_postgres::connect(&url, NoTls).await?;
    tokio::spawn(connection);
    Ok(session)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_server_writes_little_but_its_stamp_however_many_heartbeats_it_gets() {
    let options = Options { gateways: 0, durable: false, ..Options::on(StoreKind::Postgres) };
    Stage::prove(options, async |stage| {
        let session = connect(stage, "test").await?;
        let count = async |condition: &str| {
            let select = format!("SELECT count(*) FROM writes WHERE {condition}");
            anyhow::Ok(session.query_one(&select, &[]).await?.get::<_, i64>(0))
        };
        let stamps_are_written = async |stamps: i64| {
            until("the server writes its stamp", async || {
                Ok((count("collection = 8").await? >= stamps).then_some(()))
            })
            .await
        };
        session.batch_execute(NOTE_WRITES).await?;
        // At its start, a server tries whether the store takes new entries.
        stamps_are_written(2).await?;
        session.batch_execute("DELETE FROM writes").await?;

        let heartbeat = Request::post(BATCH_PATH).header("content-type", "application/x-protobuf");
        for _ in 0..HEARTBEATS {
            check_status(&heartbeat.send(stage.server.address()).await?, 200)?;
        }
        stamps_are_written(3).await?;
        let others = count("collection <> 8").await?;
        // Every 20 s, the server adds and deletes a row to see whether the disk is full.
        let probes = 1 + count("collection = 8").await? / 5;
        ensure!(others <= 2 * probes, "an idle server has written {others} rows besides its stamp");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_lists_go_on_next_to_payments_and_the_log_names_the_snapshot() {
    Stage::prove(Options { durable: false, ..Options::on(StoreKind::Postgres) }, async |stage| {
        let authorization = format!("Bearer {}", stage.token("viewer")?);
        let dump = connect(stage, "pg_dump").await?;
        dump.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
        let pid: i32 = dump.query_one("SELECT pg_backend_pid()", &[]).await?.get(0);
        connect(stage, "test").await?.batch_execute(SLOW_DOWN_LISTS).await?;

        let list = Request::new(Method::GET, "/api/v1/keys")
            .header("host", stage.admin().to_string())
            .header("authorization", &authorization);
        let ready = Request::new(Method::GET, "/readyz");
        for number in 0..3 {
            let payment = pay("/direct", &format!("during-a-dump-{number}"));
            let (listed, paid) =
                tokio::join!(list.send(stage.admin()), payment.send(stage.gateway()));
            check_status(&listed?, 200)?;
            check_status(&paid?, 201)?;
            check_status(&ready.send(stage.server.address()).await?, 200)?;
        }
        let parts = ["an old snapshot", r#"application="pg_dump""#, &format!("pid={pid}")];
        until("the log names the snapshot", async || {
            let names_it = |line: &str| parts.iter().all(|part| line.contains(part));
            Ok(stage.server.log()?.lines().any(names_it).then_some(()))
        })
        .await
    })
    .await;
}
