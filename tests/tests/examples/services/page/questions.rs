use std::time::Duration;

use axum::{Json, Router, http::StatusCode};
use latchkey_inbox::{BoxError, Inbox, QuestionSettings};

fn created(id: i64) -> (StatusCode, Json<i64>) {
    (StatusCode::CREATED, Json(id))
}

fn questions(inbox: &Inbox<sqlx::Postgres>) -> Result<Router, BoxError> {
    let settings = QuestionSettings {
        secret: std::env::var("LATCHKEY_WEBHOOK_SECRET")?.parse()?,
        // What you pass to `delete_older_than`.
        retention: Duration::from_secs(35 * 24 * 60 * 60),
        // The steps that your service had with an inbox that could not answer questions.
        older_steps: &["charge"],
    };
    let route = inbox.questions_route(settings, |id, _question| created(id));
    Ok(Router::new().route("/latchkey/questions", route))
}
