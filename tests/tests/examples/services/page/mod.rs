//! The manual's handler and its route for questions make a Rust service that passes `ask-test`.

use std::process::Command;

use axum::routing::post;
use latchkey_harness::latchkey::Home;
use latchkey_inbox::{BoxError, Inbox, POSTGRES_TABLES};
use latchkey_tests::manual::snippet;
use latchkey_tests::payments::WEBHOOK_SECRET;

use super::READ_COMMITTED;
use super::orders::Service;

const SECRET: [(&str, &str); 1] = [("LATCHKEY_WEBHOOK_SECRET", WEBHOOK_SECRET)];

// The included files are copies of the pages' blocks, which rustfmt must not change.
mod payments {
    include!("pay.rs");

    pub(super) fn routes(inbox: Inbox<Postgres>) -> axum::Router {
        axum::Router::new().route("/payments", super::post(pay)).with_state(inbox)
    }
}

mod questions {
    include!("questions.rs");

    pub(super) fn routes(inbox: &Inbox<sqlx::Postgres>) -> Result<Router, BoxError> {
        questions(inbox)
    }
}

#[tokio::test]
#[ignore = "another test starts this program"]
async fn serve() -> Result<(), BoxError> {
    let pool = sqlx::PgPool::connect(&std::env::var("SHOP_DATABASE")?).await?;
    sqlx::raw_sql(POSTGRES_TABLES).execute(&pool).await?;
    sqlx::raw_sql("CREATE TABLE payments (id bigserial, amount bigint)").execute(&pool).await?;

    let inbox = Inbox::new(pool);
    let shop = questions::routes(&inbox)?.merge(payments::routes(inbox));
    let address = format!("127.0.0.1:{}", std::env::var("SHOP_PORT")?);
    Ok(axum::serve(tokio::net::TcpListener::bind(address).await?, shop).await?)
}

#[tokio::test]
async fn the_pages_rust_says_not_done_only_for_an_attempt_that_cannot_pay() -> anyhow::Result<()> {
    let handler = snippet("docs/services.md", "2. Do your work inside once", "rust")?;
    let route = snippet("docs/services.md", "Answer Latchkey's questions", "rust")?;
    assert_eq!(handler, include_str!("pay.rs"), "copy the block to pay.rs");
    assert_eq!(route, include_str!("questions.rs"), "copy the block to questions.rs");

    let command = |port: u16, database: &str| {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["--ignored", "services::page::serve", "--nocapture"]).envs(SECRET);
        command.env("SHOP_PORT", port.to_string()).env("SHOP_DATABASE", database);
        Ok(command)
    };
    let mut service = Service::new("rust_of_the_pages", READ_COMMITTED, command).await?;
    let _process = service.start().await?;

    let ask = format!("--ask=http://{}/latchkey/questions", service.address);
    let pay = format!("--pay=http://{}/payments", service.address);
    Home::with(&SECRET)
        .run(&["ask-test", "--yes", &ask, &pay, "--body=100", "--wait=120"], &[])
        .ok();
    Ok(())
}
