//! Answers Latchkey when it asks whether an attempt with an unknown outcome took effect.
//!
//! Before it answers "not done", the inbox closes the attempt, so that the attempt cannot commit
//! later. It does so by raising the key's stored fence: a number that rises with each attempt, and
//! below which no attempt runs.

mod protocol;
#[cfg(feature = "axum")]
mod route;
mod signature;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::{HeaderMap, Response};
use serde::de::DeserializeOwned;
use sqlx::{Encode, Executor, FromRow, IntoArguments, Type};

use self::protocol::Answer;
pub use self::protocol::Question;
pub use self::signature::{InvalidSecret, WebhookSecret};
use crate::attempt::step_mark;
use crate::{Attempt, Database, Inbox, retry_conflicts};

/// How long a question waits for a connection and for locks together. Latchkey asks again later.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// The error code of Postgres after `lock_timeout`.
const LOCK_NOT_AVAILABLE: &str = "55P03";

const BUSY: &str = "A transaction for this key is still open, or the database is busy.";
const STEP_BEGAN: &str =
    "A step at a provider has begun, and the operation has no result. Check it at the provider.";
const TOO_OLD: &str =
    "The inbox has no result, but may have deleted it: the first attempt is too old.";
const EARLIER_USE: &str =
    "The inbox has a result from an earlier use of this key, which may be another request.";
const UNREADABLE: &str =
    "The service cannot read what the inbox has stored for this key. Check inbox.response.";

/// What the inbox must know to answer questions. Nothing has a default, since a wrong value can
/// repeat a payment.
#[derive(Clone, Debug)]
pub struct QuestionSettings {
    /// The secret with which Latchkey signs its questions.
    pub secret: WebhookSecret,
    /// The shortest age that any process passes to [`Inbox::delete_older_than`], or
    /// [`Duration::MAX`]. An older key may have lost its result, so it never gets `not_done`.
    pub retention: Duration,
    /// The names of the steps in versions of your service that use `latchkey-inbox` 0.3 or older.
    /// Those versions leave no mark when a step begins, so the inbox can find their steps only by
    /// name.
    pub older_steps: &'static [&'static str],
}

// === impl QuestionSettings ===

impl QuestionSettings {
    /// Whether the inbox still has all that the attempts for this key have stored.
    fn retains(&self, question: &Question) -> bool {
        let Ok(first_attempt) = humantime::parse_rfc3339(&question.first_attempt_at) else {
            return false;
        };
        let age = SystemTime::now().duration_since(first_attempt).unwrap_or_default();
        // Latchkey's clock can differ from ours by as much as a signature allows.
        age + signature::TOLERANCE < self.retention
    }

    /// The keys of the rows that show that a step of the question's operation has begun.
    fn step_keys(&self, question: &Question) -> Vec<String> {
        let attempt = Attempt::event(question.key.as_str());
        let mut keys = vec![step_mark(&question.key)];
        for name in self.older_steps {
            keys.push(attempt.step(name).key);
        }
        keys
    }
}

// === impl Inbox ===

impl<DB: Database> Inbox<DB>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
    DB::Arguments: IntoArguments<DB>,
    for<'q> i64: Encode<'q, DB> + Type<DB>,
    for<'q> String: Encode<'q, DB> + Type<DB>,
    for<'r> (i64, Option<String>): FromRow<'r, DB::Row>,
    for<'r> (String,): FromRow<'r, DB::Row>,
    for<'r> (String, String, String): FromRow<'r, DB::Row>,
{
    /// Answers a question from Latchkey. Pass the request's headers and its unchanged body, and
    /// send the response.
    ///
    /// * `done`, if [`once`](Self::once) has committed a result. `respond` makes the response for
    ///   retries of it.
    /// * `not_done`, if nothing is committed and no [`step`](Self::step) has begun. From then on,
    ///   no attempt up to the question's fence can commit or begin a step.
    /// * `still_working` in all other cases, with the reason. This changes nothing, so a running
    ///   attempt can finish.
    ///
    /// An invalid signature gets 401, and a signed call that is no question gets 400.
    pub async fn answer<T: DeserializeOwned, B: AsRef<[u8]>>(
        &self,
        settings: &QuestionSettings,
        headers: &HeaderMap,
        body: &[u8],
        respond: impl FnOnce(T, &Question) -> Response<B>,
    ) -> Response<String> {
        let question = match Question::read(&settings.secret, headers, body) {
            Ok(question) => question,
            Err(rejection) => return rejection.into_http(),
        };

        let answer = match self.decide(settings, &question).await {
            Decision::Done(result) => Answer::done(&respond(result, &question)),
            Decision::NotDone => Answer::NotDone,
            Decision::StillWorking(detail) => Answer::StillWorking { detail },
        };
        answer.into_http(&question)
    }

    async fn decide<T: DeserializeOwned>(
        &self,
        settings: &QuestionSettings,
        question: &Question,
    ) -> Decision<T> {
        let decision = retry_conflicts(|| self.find_or_close(settings, question));
        match tokio::time::timeout(WAIT_MAX, decision).await {
            Ok(Ok(Decision::Done(stored))) => match serde_json::from_str(&stored) {
                Ok(result) => Decision::Done(result),
                // For example, `inbox.py` has blocked the key.
                Err(_) => Decision::StillWorking(UNREADABLE.to_owned()),
            },
            Ok(Ok(Decision::NotDone)) => Decision::NotDone,
            Ok(Ok(Decision::StillWorking(detail))) => Decision::StillWorking(detail),
            Ok(Err(error)) if !is_lock_timeout(&error) => {
                Decision::StillWorking(format!("The service's database failed: {error}"))
            }
            Ok(Err(_)) | Err(_) => Decision::StillWorking(BUSY.to_owned()),
        }
    }

    /// Only `NotDone` commits. Otherwise the higher fence would stop an attempt that is between two
    /// steps.
    async fn find_or_close(
        &self,
        settings: &QuestionSettings,
        question: &Question,
    ) -> sqlx::Result<Decision<String>> {
        let mut tx = self.pool.begin_with(DB::BEGIN).await?;
        if let Some(limit) = DB::LIMIT_LOCK_WAIT {
            sqlx::query(limit).execute(&mut *tx).await?;
        }

        // This waits for an open transaction. All versions of the inbox run an attempt only if its
        // fence is at least the stored one. So 8 stops the attempts up to fence 7, and lets the
        // next one run.
        let held = Self::hold(&mut tx, &question.key, question.fence + 1).await?;
        if let Some(stored) = held.result {
            let digest_fence = Self::fence_of_digest(&mut tx, &question.key).await?;
            if digest_fence.is_some_and(|fence| is_from_earlier_use(fence, question)) {
                return Ok(Decision::StillWorking(EARLIER_USE.to_owned()));
            }
            return Ok(Decision::Done(stored));
        }

        for key in settings.step_keys(question) {
            let find = sqlx::query("SELECT 1 FROM inbox WHERE key = $1").bind(key);
            if find.fetch_optional(&mut *tx).await?.is_some() {
                return Ok(Decision::StillWorking(STEP_BEGAN.to_owned()));
            }
        }

        if !settings.retains(question) {
            return Ok(Decision::StillWorking(TOO_OLD.to_owned()));
        }

        tx.commit().await?;
        Ok(Decision::NotDone)
    }
}

/// What the database says, before the service has made a response of the result.
enum Decision<T> {
    Done(T),
    NotDone,
    StillWorking(String),
}

/// Whether the attempt with this `fence` came before the request that `question` is about.
///
/// A key pays order 7, expires at the gateway, and comes again for order 8. A question has no
/// digest, so `done` would give order 8 the receipt of order 7. The gateway's fence is the time of
/// its attempt, in microseconds.
fn is_from_earlier_use(fence: i64, question: &Question) -> bool {
    let Ok(first_attempt) = humantime::parse_rfc3339(&question.first_attempt_at) else {
        return false;
    };
    let since_epoch = first_attempt.duration_since(UNIX_EPOCH).unwrap_or_default();
    let first_fence = i64::try_from(since_epoch.as_micros()).unwrap_or(i64::MAX);
    fence < first_fence && first_fence <= question.fence
}

fn is_lock_timeout(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(|error| error.code());
    code.is_some_and(|code| code == LOCK_NOT_AVAILABLE)
}
