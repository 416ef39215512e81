// Tests for any database. Each module that includes them has `Db`, `open` and `MAKE_OLD`.
// They run without the migration, as older programs do.

use std::time::Duration;

use latchkey_inbox::{Attempt, BoxError, Error, Inbox};

const DAY: Duration = Duration::from_secs(86400);

fn attempt(number: u32) -> Attempt {
    Attempt { key: "key".to_owned(), number, fence: number.into() }
}

/// Pays, and returns how many payments there are.
async fn pay(tx: &mut <Db as sqlx::Database>::Connection) -> Result<i64, BoxError> {
    sqlx::query("INSERT INTO payments VALUES ('rent', 100)").execute(&mut *tx).await?;
    Ok(sqlx::query_scalar("SELECT count(*) FROM payments").fetch_one(tx).await?)
}

async fn payments(pool: &sqlx::Pool<Db>) -> i64 {
    sqlx::query_scalar("SELECT count(*) FROM payments").fetch_one(pool).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_at_the_same_time_run_once_and_get_the_same_result() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    let copies = (0..20).map(|_| {
        let inbox = inbox.clone();
        tokio::spawn(async move { inbox.once(&attempt(1), pay).await })
    });
    for copy in copies.collect::<Vec<_>>() {
        assert_eq!(copy.await.unwrap().unwrap(), 1);
    }
    assert_eq!(payments(&pool).await, 1);
}

#[tokio::test]
async fn after_a_failure_only_newer_attempts_run() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    let failed = inbox
        .once(&attempt(2), async |tx| {
            pay(tx).await?;
            Err::<i64, BoxError>("no connection to the bank".into())
        })
        .await;
    assert!(matches!(failed, Err(Error::RolledBack(_))), "{failed:?}");
    let late = inbox.once(&attempt(1), pay).await;
    assert!(matches!(late, Err(Error::Superseded)), "{late:?}");
    assert_eq!(payments(&pool).await, 0);
    assert_eq!(inbox.once(&attempt(3), pay).await.unwrap(), 1);
    assert_eq!(inbox.once(&attempt(1), pay).await.unwrap(), 1, "late, but there is a result");
    assert_eq!(payments(&pool).await, 1);
}

#[tokio::test]
async fn an_effect_whose_caller_leaves_is_rolled_back() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    let (paid, is_paid) = tokio::sync::oneshot::channel();
    let waiting = attempt(1);
    let effect = inbox.once(&waiting, async |tx| {
        pay(tx).await?;
        let _ = paid.send(());
        std::future::pending::<Result<i64, BoxError>>().await
    });
    tokio::select! {
        result = effect => panic!("{result:?}"),
        paid = is_paid => paid.unwrap(),
    }
    assert_eq!(inbox.once(&attempt(2), pay).await.unwrap(), 1);
}

#[tokio::test]
async fn steps_with_a_result_are_skipped_and_others_keep_their_key() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    let mut keys = Vec::new();
    for number in 1..=3 {
        let attempt = attempt(number);
        let charged = inbox
            .step(&attempt, "charge", async |key| {
                keys.push(key.to_owned());
                if number == 1 { Err("no answer".into()) } else { Ok(number) }
            })
            .await;
        match charged {
            Ok(charged) => assert_eq!(charged, 2),
            Err(error) => assert!(matches!((number, error), (1, Error::Unknown(_)))),
        }
    }
    assert_eq!(keys.len(), 2);
    assert_eq!(keys[0], keys[1]);
    let other = inbox.step(&attempt(3), "notify", async |key| Ok(key.to_owned())).await.unwrap();
    assert_ne!(other, keys[0]);
    let late = inbox.step(&attempt(2), "refund", async |_| Ok(())).await;
    assert!(matches!(late, Err(Error::Superseded)), "{late:?}");
}

#[tokio::test]
async fn events_of_committed_effects_stay_in_the_outbox_until_they_are_sent() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    for (number, fails) in [(1, true), (2, false)] {
        let published = inbox
            .once(&attempt(number), async |tx| {
                inbox.publish(&mut *tx, "paid", &number).await?;
                inbox.publish(tx, "paid", &(number + 10)).await?;
                if fails { Err("rolled back".into()) } else { Ok(()) }
            })
            .await;
        assert_eq!(published.is_err(), fails);
    }
    let mut sent = Vec::new();
    let failed = inbox
        .deliver(async |event| {
            sent.push(event);
            if sent.len() == 2 { Err("no connection to the queue".into()) } else { Ok(()) }
        })
        .await;
    assert!(failed.is_err());
    let again = inbox.deliver(async |event| {
        sent.push(event);
        Ok(())
    });
    assert_eq!(again.await.unwrap(), 1);
    let payloads: Vec<_> = sent.iter().map(|event| event.payload.as_str()).collect();
    assert_eq!(payloads, ["2", "12", "12"]);
    assert_eq!(sent[1], sent[2]);
    assert_ne!(sent[0].id, sent[1].id);
}

#[tokio::test]
async fn keys_are_deleted_after_their_retention() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    inbox.once(&attempt(1), pay).await.unwrap();
    inbox.delete_older_than(DAY).await.unwrap();
    assert_eq!(inbox.once(&attempt(2), pay).await.unwrap(), 1, "still there");
    sqlx::query(MAKE_OLD).execute(&pool).await.unwrap();
    inbox.delete_older_than(DAY).await.unwrap();
    assert_eq!(inbox.once(&attempt(3), pay).await.unwrap(), 2, "a new operation");
}

#[track_caller]
fn assert_key_reused<T: std::fmt::Debug>(result: &Result<T, Error>) {
    assert!(result.as_ref().is_err_and(Error::is_key_reused), "{result:?}");
}

#[tokio::test]
async fn a_result_goes_only_to_requests_with_its_digest_or_without_one() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    let (seven, eight) = (inbox.with_digest("order 7"), inbox.with_digest("order 8"));
    let failed = eight.once::<i64>(&attempt(1), async |_| Err("no bank".into())).await;
    assert!(matches!(failed, Err(Error::RolledBack(_))), "{failed:?}");
    assert_eq!(seven.once(&attempt(2), pay).await.unwrap(), 1, "a rollback keeps no digest");

    let refused = eight.once(&attempt(3), pay).await;
    assert_key_reused(&refused);
    let response = axum::response::IntoResponse::into_response(refused.unwrap_err());
    assert_eq!(response.status(), 409);
    assert_eq!(response.headers()["idempotency-outcome"], "final");
    assert_eq!(seven.once(&attempt(4), pay).await.unwrap(), 1);
    assert_eq!(inbox.once(&attempt(5), pay).await.unwrap(), 1);

    let older = Attempt::event("stored without a digest");
    for inbox in [&inbox, &seven, &eight] {
        assert_eq!(inbox.once(&older, pay).await.unwrap(), 2);
    }
    assert_eq!(payments(&pool).await, 2);

    sqlx::query(MAKE_OLD).execute(&pool).await.unwrap();
    inbox.delete_older_than(DAY).await.unwrap();
    assert_eq!(eight.once(&attempt(6), pay).await.unwrap(), 3, "the digest expires with its key");
}

#[tokio::test]
async fn a_step_ties_the_key_to_its_digest() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    let (seven, eight) = (inbox.with_digest("order 7"), inbox.with_digest("order 8"));
    seven.step(&attempt(1), "charge", async |_| Ok(())).await.unwrap();
    for name in ["charge", "notify"] {
        assert_key_reused(&eight.step::<()>(&attempt(2), name, async |_| panic!("it began")).await);
    }
    assert_key_reused(&eight.once(&attempt(2), pay).await);
    seven.step::<()>(&attempt(3), "charge", async |_| panic!("it ran again")).await.unwrap();
    assert_eq!(seven.once(&attempt(3), pay).await.unwrap(), 1);
}
