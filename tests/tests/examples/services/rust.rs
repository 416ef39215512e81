//! Like `faults.py`, with `latchkey-inbox`. It is a process of its own, so that it can crash.

use std::fs::File;
use std::process::Command;
use std::time::Duration;

use axum::http::StatusCode;
use axum::{Json, Router};
use latchkey_inbox::{Attempt, Error, Inbox, POSTGRES_TABLES, QuestionSettings, SQLITE_TABLES};
use latchkey_tests::payments::WEBHOOK_SECRET;
use serde_json::{Value, json};
use sqlx::{PgPool, SqlitePool};

const PAYMENTS: &str = "CREATE TABLE payments (id text, order_id text)";

/// This test program, with only [`serve`].
pub(super) fn command(port: u16, database: &str) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["--ignored", "services::rust::serve", "--nocapture"]);
    command.env("SHOP_PORT", port.to_string()).env("SHOP_DATABASE", database);
    Ok(command)
}

/// Each fault happens once. Its file survives a crash.
fn is_due(fault: &str, order: &str) -> bool {
    order.ends_with(fault) && File::create_new(order).is_ok()
}

fn created(id: &str) -> (StatusCode, Json<Value>) {
    (StatusCode::CREATED, Json(json!({ "id": id })))
}

fn question_settings() -> anyhow::Result<QuestionSettings> {
    let retention = Duration::from_secs(24 * 60 * 60);
    Ok(QuestionSettings { secret: WEBHOOK_SECRET.parse()?, retention, older_steps: &[] })
}

/// A macro, because a function would repeat all bounds of [`Inbox`].
macro_rules! shop {
    ($pool:expr, $tables:expr) => {{
        let pool = $pool;
        if File::create_new("migrated").is_ok() {
            sqlx::raw_sql($tables).execute(&pool).await?;
            sqlx::raw_sql(PAYMENTS).execute(&pool).await?;
        }
        let inbox = Inbox::new(pool);
        let questions = inbox.questions_route(question_settings()?, |id: String, _| created(&id));
        let routes = Router::new().route("/latchkey/questions", questions);
        routes.fallback(move |attempt: Attempt, Json(body): Json<Value>| async move {
            let order = body["order"].as_str().unwrap_or_default();
            let id = inbox.once(&attempt, async |tx| {
                let id = attempt.fence.to_string();
                let insert = sqlx::query("INSERT INTO payments VALUES ($1, $2)");
                insert.bind(&id).bind(order).execute(tx).await?;
                if is_due("fail", order) { Err("no connection to the bank".into()) } else { Ok(id) }
            });
            let id: String = id.await?;
            if is_due("crash", order) {
                std::process::exit(9);
            }
            Ok::<_, Error>(created(&id))
        })
    }};
}

#[tokio::test]
#[ignore = "another test starts this program"]
async fn serve() -> anyhow::Result<()> {
    let database = std::env::var("SHOP_DATABASE")?;
    let shop = if database.starts_with("postgres://") {
        shop!(PgPool::connect(&database).await?, POSTGRES_TABLES)
    } else {
        shop!(SqlitePool::connect(&format!("sqlite:{database}?mode=rwc")).await?, SQLITE_TABLES)
    };
    let address = format!("127.0.0.1:{}", std::env::var("SHOP_PORT")?);
    Ok(axum::serve(tokio::net::TcpListener::bind(address).await?, shop).await?)
}
