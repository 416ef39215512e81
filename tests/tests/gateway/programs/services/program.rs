//! A payment service with an inbox, as a process of its own that tests can kill.
//!
//! Its tables accept duplicates, so that tests can see them.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context as _;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use latchkey_inbox::{Attempt, Error, Event, Inbox, MIGRATION, POSTGRES_TABLES};
use latchkey_tests::client::Request;
use latchkey_tests::processes::{Process, Watchdog};
use latchkey_tests::tools::program;
use latchkey_tests::wait::until;
use serde::{Deserialize, Serialize};
use sqlx::{PgPool, Postgres};

const TABLES: &str = "
    CREATE TABLE payments (id bigserial, reference text NOT NULL, amount bigint NOT NULL);
    CREATE TABLE accounts (name text PRIMARY KEY, balance bigint NOT NULL)";

/// What the process gets from the test.
const LISTEN: &str = "PAYMENTS_LISTEN";
const DATABASE: &str = "PAYMENTS_DATABASE";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Payment {
    pub(crate) reference: String,
    pub(crate) amount: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Receipt {
    pub(crate) id: i64,
    pub(crate) reference: String,
}

/// Creates the service's tables.
pub(crate) async fn create_tables(database: &PgPool) -> anyhow::Result<()> {
    sqlx::raw_sql(POSTGRES_TABLES).execute(database).await?;
    sqlx::raw_sql(MIGRATION).execute(database).await?;
    sqlx::raw_sql(TABLES).execute(database).await?;
    Ok(())
}

/// Starts the service: this test program, with only [`run`].
pub(crate) async fn start(
    listen: SocketAddr,
    database: &str,
    folder: &Path,
    watchdog: &Watchdog,
) -> anyhow::Result<Process> {
    let mut command = program(&std::env::current_exe()?);
    command.args(["--ignored", "--exact", "programs::services::program::run", "--nocapture"]);
    command.env(LISTEN, listen.to_string()).env(DATABASE, database);
    let mut process = Process::start("service", &mut command, folder, watchdog)?;
    until("the payment service is ready", async || {
        process.check_alive()?;
        let response = Request::new(hyper::Method::GET, "/").send(listen).await?;
        Ok((response.status == 404).then_some(()))
    })
    .await?;
    Ok(process)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "the other tests start this program"]
async fn run() -> anyhow::Result<()> {
    let database = PgPool::connect(&std::env::var(DATABASE)?).await?;
    let service = Router::new()
        .route("/orders/scripted/pay", post(pay))
        .route("/events", post(book))
        .with_state(Inbox::new(database));
    let listener = tokio::net::TcpListener::bind(std::env::var(LISTEN)?).await?;
    axum::serve(listener, service).await.context("the service ended")
}

async fn pay(
    State(inbox): State<Inbox<Postgres>>,
    attempt: Attempt,
    Json(payment): Json<Payment>,
) -> Result<(StatusCode, Json<Receipt>), Error> {
    let receipt = inbox
        .once(&attempt, async |tx| {
            let sql = "INSERT INTO payments (reference, amount) VALUES ($1, $2) RETURNING id";
            let insert = sqlx::query_scalar(sql).bind(&payment.reference).bind(payment.amount);
            let id = insert.fetch_one(&mut *tx).await?;
            inbox.publish(tx, "paid", &payment).await?;
            Ok(Receipt { id, reference: payment.reference.clone() })
        })
        .await?;
    Ok((StatusCode::CREATED, Json(receipt)))
}

/// Adds a payment from the queue to its account.
async fn book(
    State(inbox): State<Inbox<Postgres>>,
    Json(event): Json<Event>,
) -> Result<StatusCode, Error> {
    inbox
        .once(&Attempt::event_for("accounts", &event.id), async |tx| {
            let payment: Payment = serde_json::from_str(&event.payload)?;
            let sql = "INSERT INTO accounts VALUES ($1, $2) \
                       ON CONFLICT (name) DO UPDATE SET balance = accounts.balance + excluded.balance";
            sqlx::query(sql).bind(payment.reference).bind(payment.amount).execute(tx).await?;
            Ok(())
        })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
