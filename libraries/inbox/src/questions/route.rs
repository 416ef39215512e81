//! The axum route at which a service answers when Latchkey asks whether a request took effect.

use axum::body::{Bytes, to_bytes};
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, post};
use http::{HeaderMap, Response};
use serde::de::DeserializeOwned;
use sqlx::{Encode, Executor, FromRow, IntoArguments, Type};

use super::{Answer, Decision, Question, QuestionSettings};
use crate::{Database, Inbox};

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
    /// [`answer`](Self::answer) as a POST route of axum. `respond` can return what your handler
    /// returns.
    pub fn questions_route<T, R, S>(
        &self,
        settings: QuestionSettings,
        respond: impl Fn(T, &Question) -> R + Clone + Send + Sync + 'static,
    ) -> MethodRouter<S>
    where
        T: DeserializeOwned + Send + 'static,
        R: IntoResponse + 'static,
        S: Clone + Send + Sync + 'static,
    {
        let inbox = self.clone();
        post(move |headers: HeaderMap, body: Bytes| async move {
            let question = match Question::read(&settings.secret, &headers, &body) {
                Ok(question) => question,
                Err(rejection) => return rejection.into_http(),
            };

            let answer = match inbox.decide(&settings, &question).await {
                Decision::Done(result) => {
                    let response = respond(result, &question).into_response();
                    done(response).await
                }
                Decision::NotDone => Answer::NotDone,
                Decision::StillWorking(detail) => Answer::StillWorking { detail },
            };
            answer.into_http(&question)
        })
    }
}

async fn done(response: axum::response::Response) -> Answer {
    let (head, body) = response.into_parts();
    match to_bytes(body, usize::MAX).await {
        Ok(body) => Answer::done(&Response::from_parts(head, body)),
        Err(error) => {
            let detail = format!("The operation is done, but its response failed: {error}");
            Answer::StillWorking { detail }
        }
    }
}
