//! A question and an attempt wait for the same key in Postgres, in either order.

use latchkey_harness::wait::until_some;
use latchkey_inbox::{Attempt, Error, Inbox};
use serde_json::Value;
use sqlx::PgPool;

use crate::create_database;
use crate::signing::{question, respond, settings, sign};

const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

async fn ask(inbox: &Inbox<sqlx::Postgres>) -> Value {
    let (headers, body) = sign(&question(1));
    serde_json::from_str(inbox.answer(&settings(), &headers, &body, respond).await.body()).unwrap()
}

/// Runs `call` while a transaction with `statement` is open, and commits as soon as `call` waits for it.
async fn behind<T>(pool: &PgPool, statement: &'static str, call: impl Future<Output = T>) -> T {
    let waits = "SELECT 1 FROM pg_stat_activity \
                 WHERE datname = current_database() AND wait_event_type = 'Lock'";
    let mut tx = pool.begin().await.unwrap();
    sqlx::query(statement).execute(&mut *tx).await.unwrap();
    let commit = async {
        until_some("a query waits", async || {
            sqlx::query(waits).fetch_optional(pool).await.unwrap()
        })
        .await;
        tx.commit().await.unwrap();
    };
    tokio::join!(call, commit).0
}

/// Asks again after a timeout, which a slow machine can cause.
async fn decided(inbox: &Inbox<sqlx::Postgres>) -> Value {
    until_some("the database answers", async || {
        Some(ask(inbox).await).filter(|answer| !answer.to_string().contains("is busy"))
    })
    .await
}

#[tokio::test]
async fn a_question_sees_the_result_or_the_step_that_commits_while_it_waits() {
    let result = "INSERT INTO inbox (key, fence, response) VALUES ('key', 1, '1')";
    let step = "INSERT INTO inbox (key, fence) VALUES ('key', 1), ('latchkey:step-began:key', 1)";
    for level in LEVELS {
        for (statement, expected) in [(result, "done"), (step, "still_working")] {
            let pool = PgPool::connect(&create_database(level).await).await.unwrap();
            let answer = behind(&pool, statement, decided(&Inbox::new(pool.clone()))).await;
            assert_eq!(answer["answer"], expected, "{level}: {answer}");
        }
    }
}

#[tokio::test]
async fn a_step_does_not_begin_if_a_question_closes_its_attempt_while_it_waits() {
    for level in LEVELS {
        let pool = PgPool::connect(&create_database(level).await).await.unwrap();
        let inbox = Inbox::new(pool.clone());
        let attempt = Attempt { key: "key".to_owned(), number: 1, fence: 1 };
        let step = inbox.step::<()>(&attempt, "charge", async |_| panic!("it began"));
        let stepped = behind(&pool, "INSERT INTO inbox (key, fence) VALUES ('key', 2)", step).await;
        assert!(matches!(stepped, Err(Error::Superseded)), "{level}: {stepped:?}");
        assert_eq!(decided(&inbox).await["answer"], "not_done", "{level}");
    }
}
