//! Events go from the outbox to a consumer, through a queue that repeats and reorders them.

use latchkey_inbox::{Attempt, BoxError, Error, Event, Inbox, MIGRATION, SQLITE_TABLES};
use sqlx::Sqlite;
use sqlx::sqlite::SqlitePoolOptions;

use crate::{MAKE_DUE, PAYMENTS};

const EVENTS: i64 = 10_000;
const INVALID: i64 = 17;
const SEED: u64 = 1;

async fn consume(inbox: &Inbox<Sqlite>, event: &Event) -> Result<(), Error> {
    let effect = async |tx: &mut sqlx::SqliteConnection| -> Result<(), BoxError> {
        let amount: i64 = event.payload.parse()?;
        sqlx::query("INSERT INTO payments VALUES ('rent', $1)").bind(amount).execute(tx).await?;
        if amount == INVALID { Err("invalid amount".into()) } else { Ok(()) }
    };
    inbox.once(&Attempt::event_for("billing", &event.id), effect).await
}

#[tokio::test]
async fn all_events_are_applied_once_except_one_that_always_fails_and_is_reported() {
    let pool = SqlitePoolOptions::new().max_connections(1).test_before_acquire(false);
    let pool = pool.connect("sqlite::memory:").await.unwrap();
    for sql in [SQLITE_TABLES, MIGRATION, PAYMENTS] {
        sqlx::raw_sql(sql).execute(&pool).await.unwrap();
    }
    let inbox = Inbox::new(pool.clone());
    let mut tx = pool.begin().await.unwrap();
    for amount in 0..EVENTS {
        inbox.publish(&mut tx, "paid", &amount).await.unwrap();
    }
    tx.commit().await.unwrap();

    let mut random = fastrand::Rng::with_seed(SEED);
    let mut delayed = Vec::new();
    let mut left = EVENTS;
    for _ in 0..1000 {
        let send = async |event: Event| {
            match random.usize(..10) {
                // The sender times out, although the event is on its way.
                0 => {
                    delayed.push(event);
                    return Err("timeout".into());
                }
                1..=3 => delayed.push(event.clone()),
                _ => {}
            }
            if delayed.len() > 50 {
                let _ = consume(&inbox, &delayed.swap_remove(random.usize(..delayed.len()))).await;
            }
            Ok(consume(&inbox, &event).await?)
        };
        let _ = inbox.deliver(send).await;
        sqlx::query(MAKE_DUE).execute(&pool).await.unwrap();
        left = sqlx::query_scalar("SELECT count(*) FROM outbox").fetch_one(&pool).await.unwrap();
        if left <= 1 {
            break;
        }
    }
    assert_eq!(left, 1);
    for event in delayed {
        let _ = consume(&inbox, &event).await;
    }
    // The last attempt so far may have been a timeout, which would hide the consumer's error.
    let _ = inbox.deliver(async |event: Event| Ok(consume(&inbox, &event).await?)).await;

    let mut applied: Vec<i64> =
        sqlx::query_scalar("SELECT amount FROM payments").fetch_all(&pool).await.unwrap();
    assert!(!applied.is_sorted(), "the queue did not reorder");
    applied.sort_unstable();
    assert!(applied.into_iter().eq((0..EVENTS).filter(|amount| *amount != INVALID)));
    let [failed] = inbox.failures().await.unwrap().try_into().unwrap();
    assert_eq!(failed.event.payload, INVALID.to_string());
    assert!(
        failed.attempts > 1 && failed.last_error.as_ref().unwrap().ends_with("invalid amount"),
        "{failed:?}"
    );
}
