use axum::{Json, extract::State, http::StatusCode};
use latchkey_inbox::{Attempt, Error, Inbox};
use sqlx::Postgres;

async fn pay(
    State(inbox): State<Inbox<Postgres>>,
    attempt: Attempt,
    Json(amount): Json<i64>,
) -> Result<(StatusCode, Json<i64>), Error> {
    let id = inbox
        .once(&attempt, async |tx| {
            let insert = sqlx::query_scalar("INSERT INTO payments (amount) VALUES ($1) RETURNING id");
            let id: i64 = insert.bind(amount).fetch_one(&mut *tx).await?;
            inbox.publish(tx, "paid", &id).await?;
            Ok(id)
        })
        .await?;
    Ok((StatusCode::CREATED, Json(id)))
}
