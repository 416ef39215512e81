// Questions on any database. They run without the migration.

use latchkey_inbox::{Attempt, BoxError, Error, Inbox, QuestionSettings};
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::{DAY, Db, MAKE_OLD, attempt, open, pay, payments};
use crate::signing::{question, respond, settings, sign};

async fn send(inbox: &Inbox<Db>, settings: &QuestionSettings, call: &Value) -> Value {
    let (headers, body) = sign(call);
    let response = inbox.answer(settings, &headers, &body, respond).await;
    assert_eq!(response.status(), 200, "{}", response.body());
    serde_json::from_str(response.body()).unwrap()
}

/// Asks until the database is not busy, as Latchkey does. A slow machine can make any question wait too long.
async fn settle(inbox: &Inbox<Db>, settings: &QuestionSettings, call: &Value) -> Value {
    latchkey_harness::wait::until_some("the database answers", async || {
        let answer = send(inbox, settings, call).await;
        (!answer.to_string().contains("is busy")).then_some(answer)
    })
    .await
}

async fn ask(inbox: &Inbox<Db>, fence: i64) -> Value {
    settle(inbox, &settings(), &question(fence)).await
}

#[track_caller]
fn assert_still_working(answer: &Value, detail: &str) {
    assert_eq!(answer["answer"], "still_working", "{answer}");
    assert!(answer["detail"].as_str().unwrap().contains(detail), "{answer}");
}

async fn assert_cannot_act(inbox: &Inbox<Db>, number: u32) {
    let stepped = inbox.step::<()>(&attempt(number), "charge", async |_| panic!("it began")).await;
    assert!(matches!(stepped, Err(Error::Superseded)), "{stepped:?}");
    let paid = inbox.once(&attempt(number), pay).await;
    assert!(matches!(paid, Err(Error::Superseded)), "{paid:?}");
}

#[tokio::test]
async fn a_committed_result_is_done_with_the_response_of_the_service() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    inbox.once(&attempt(1), pay).await.unwrap();
    let response = json!({ "status": 201, "headers": { "x-rule": ["payments"] }, "body": "1" });
    let done = json!({ "key": "key", "fence": 1, "answer": "done", "response": response });
    assert_eq!(ask(&inbox, 1).await, done);
    let after_commit = inbox.step(&attempt(1), "notify", async |_| Ok(())).await;
    assert!(after_commit.is_ok(), "done closes nothing: {after_commit:?}");
}

#[tokio::test]
async fn not_done_stops_all_attempts_up_to_the_fence_and_lets_the_next_one_run() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    assert_eq!(ask(&inbox, 7).await, json!({ "key": "key", "fence": 7, "answer": "not_done" }));
    assert_cannot_act(&inbox, 6).await;
    assert_cannot_act(&inbox, 7).await;
    assert_eq!(ask(&inbox, 7).await["answer"], "not_done", "the refused steps left no mark");
    assert_eq!(inbox.once(&attempt(8), pay).await.unwrap(), 1);
    let late = inbox.step::<()>(&attempt(7), "charge", async |_| panic!("it began")).await;
    assert!(matches!(late, Err(Error::Superseded)), "{late:?}");
    assert_eq!(payments(&pool).await, 1);
}

#[tokio::test]
async fn repeated_and_late_questions_neither_reopen_an_attempt_nor_close_a_newer_one() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    for fence in [5, 5, 2, 5, 2] {
        assert_eq!(ask(&inbox, fence).await["answer"], "not_done");
    }
    assert_cannot_act(&inbox, 5).await;
    assert_eq!(inbox.once(&attempt(6), pay).await.unwrap(), 1);
    assert_eq!(ask(&inbox, 2).await["answer"], "done");
}

#[tokio::test]
async fn an_open_transaction_is_still_working_until_it_commits_or_rolls_back() {
    for (commits, answer) in [(true, "done"), (false, "not_done")] {
        let (_folder, pool) = open().await;
        let inbox = Inbox::new(pool.clone());
        let effect = async |tx: &mut <Db as sqlx::Database>::Connection| {
            let paid = pay(tx).await?;
            assert_still_working(&send(&inbox, &settings(), &question(1)).await, "still open");
            if commits { Ok(paid) } else { Err::<i64, BoxError>("no connection".into()) }
        };
        assert_eq!(inbox.once(&attempt(1), effect).await.is_ok(), commits);
        assert_eq!(ask(&inbox, 1).await["answer"], answer);
        assert_eq!(payments(&pool).await, i64::from(commits));
    }
}

#[tokio::test]
async fn a_question_during_or_between_steps_lets_the_attempt_finish() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    for name in ["reserve", "capture"] {
        let during = inbox.step(&attempt(1), name, async |_| Ok(ask(&inbox, 1).await)).await;
        assert_still_working(&during.unwrap(), "step");
        assert_still_working(&ask(&inbox, 1).await, "step");
    }
    inbox.once(&attempt(1), pay).await.unwrap();
    assert_eq!(ask(&inbox, 1).await["answer"], "done");
}

#[tokio::test]
async fn a_step_that_never_ended_rules_out_not_done_for_all_later_attempts() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    let (began, has_begun) = oneshot::channel();
    let first = attempt(1);
    let step = inbox.step::<()>(&first, "reserve", async |_| {
        let _ = began.send(());
        std::future::pending().await
    });
    tokio::select! {
        result = step => panic!("{result:?}"),
        began = has_begun => began.unwrap(),
    }
    for fence in [1, 2] {
        assert_still_working(&ask(&inbox, fence).await, "step");
    }
}

#[tokio::test]
async fn a_step_of_an_older_version_is_found_by_its_name() {
    let (_folder, pool) = open().await;
    // Version 0.3 commits these two rows before it calls the provider.
    let step_key = uuid::Uuid::new_v5(&uuid::Uuid::NAMESPACE_OID, b"key/charge").to_string();
    let rows = sqlx::query("INSERT INTO inbox (key, fence) VALUES ($1, 1), ('key', 1)");
    rows.bind(step_key).execute(&pool).await.unwrap();
    assert_still_working(&ask(&Inbox::new(pool), 1).await, "step");
}

#[tokio::test]
async fn a_blocked_key_is_still_working() {
    let (_folder, pool) = open().await;
    let block = "INSERT INTO inbox (key, fence, response) VALUES ('key', 1, 'blocked')";
    sqlx::query(block).execute(&pool).await.unwrap();
    assert_still_working(&ask(&Inbox::new(pool), 1).await, "cannot read");
}

#[tokio::test]
async fn a_key_whose_result_may_have_been_deleted_is_never_not_done() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    inbox.once(&attempt(1), pay).await.unwrap();
    sqlx::query(MAKE_OLD).execute(&pool).await.unwrap();
    let two_days_ago = humantime::format_rfc3339(std::time::SystemTime::now() - 2 * DAY);
    let mut old = question(1);
    old["data"]["first_attempt_at"] = json!(two_days_ago.to_string());
    assert_eq!(settle(&inbox, &settings(), &old).await["answer"], "done");

    inbox.delete_older_than(DAY).await.unwrap();
    assert_still_working(&settle(&inbox, &settings(), &old).await, "deleted");
    old["data"]["first_attempt_at"] = json!("unknown");
    assert_still_working(&settle(&inbox, &settings(), &old).await, "deleted");
}

#[tokio::test]
async fn an_old_key_is_not_deleted_after_a_recent_attempt() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    assert_eq!(ask(&inbox, 1).await["answer"], "not_done");
    sqlx::query(MAKE_OLD).execute(&pool).await.unwrap();
    let fence = std::time::UNIX_EPOCH.elapsed().unwrap().as_micros().try_into().unwrap();
    inbox.once(&Attempt { fence, ..attempt(1) }, pay).await.unwrap();
    inbox.delete_older_than(DAY).await.unwrap();
    assert_eq!(ask(&inbox, fence).await["answer"], "done");
}

#[tokio::test]
async fn a_database_that_fails_is_still_working() {
    let (_folder, pool) = open().await;
    pool.close().await;
    assert_still_working(&ask(&Inbox::new(pool), 1).await, "database failed");
}

#[tokio::test]
async fn unsigned_calls_and_invalid_questions_close_nothing() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    let mut notification = question(1);
    notification["type"] = json!("latchkey.notification");
    let changed = (sign(&question(0)).0, sign(&question(1)).1);
    let unsigned = (http::HeaderMap::new(), sign(&question(1)).1);
    for ((headers, body), status) in [
        (changed, 401),
        (unsigned, 401),
        (sign(&notification), 400),
        (sign(&question(-1)), 400),
        (sign(&question(i64::MAX)), 400),
    ] {
        assert_eq!(inbox.answer(&settings(), &headers, &body, respond).await.status(), status);
    }
    assert_eq!(inbox.once(&attempt(1), pay).await.unwrap(), 1);
}

#[cfg(feature = "axum")]
#[tokio::test]
async fn the_axum_route_sends_a_binary_response_as_base64() {
    use tower::ServiceExt as _;

    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    inbox.once(&attempt(1), pay).await.unwrap();
    let route: axum::routing::MethodRouter =
        inbox.questions_route(settings(), |paid: u8, _| vec![0xff, paid]);
    let (headers, body) = sign(&question(1));
    let mut request = http::Request::post("/").body(axum::body::Body::from(body)).unwrap();
    *request.headers_mut() = headers;
    let body = route.oneshot(request).await.unwrap().into_body();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let headers = json!({ "content-type": ["application/octet-stream"] });
    assert_eq!(
        serde_json::from_slice::<Value>(&body).unwrap()["response"],
        json!({ "status": 200, "headers": headers, "body_base64": "/wE=" })
    );
}

#[tokio::test]
async fn a_result_from_an_earlier_use_of_the_key_is_done_only_after_the_same_digest() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    let (seven, eight) = (inbox.with_digest("order 7"), inbox.with_digest("order 8"));
    seven.once(&attempt(1), pay).await.unwrap();
    // The gateway's fences are times. This one is after the question's first attempt.
    let new_use = Attempt { fence: i64::MAX - 1, ..attempt(1) };
    assert_still_working(&ask(&inbox, new_use.fence).await, "earlier use");
    assert!(eight.once(&new_use, pay).await.unwrap_err().is_key_reused());
    assert_still_working(&ask(&inbox, new_use.fence).await, "earlier use");
    seven.once(&new_use, pay).await.unwrap();
    assert_eq!(ask(&inbox, new_use.fence).await["answer"], "done");
}
