//! Parses the upstream service's response to the question "did this key's request take effect?".
//! The question names the attempt by its fence, a number that rises with each attempt of a key.
//!
//! Only an explicit answer about this very key and fence counts. A 404 can come from a proxy, or
//! from a service that has not committed the payment yet, so it never means "not done".
//!
//! A [`Word`] is a value of the header `Idempotency-Outcome`, such as `declined`. It says what a
//! response means if its status does not. A rule's `outcomes` can give a response a word too.
//!
//! `members` reads the JSON object, and `done` checks the `response` in it.

use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::operations::SuppliedResponse;
use latchkey_api::questions::Answer;
use latchkey_api::text::is_unseen;
use latchkey_core::http::classify::{Word, is_usually_final};
use latchkey_core::record::{Fence, FinalKind, Record, Subject};
use serde::Deserializer as _;
use tokio::sync::OwnedSemaphorePermit;

use crate::webhooks::CallResponse;

mod done;
mod members;

use done::read_done;
use members::AnswerVisitor;

/// The longest text of a service that is kept, in characters.
const DETAIL_MAX: usize = 300;

/// What a question has brought.
pub struct ServiceReply {
    /// What the service has said.
    pub statement: Statement,
    /// The service's own text, or why there is no answer.
    pub detail: String,
}

/// An [`Answer`] with its content.
pub enum Statement {
    /// With the result for retries, or with the reason why that is invalid. The request is done
    /// either way.
    Done(Result<DoneResult, InvalidResult>),
    /// No attempt up to the fence has taken effect, or ever will.
    NotDone,
    /// The service promises nothing.
    StillWorking,
    /// The response is no valid answer, or there is none.
    NoAnswer,
}

/// A "done" whose result retries cannot get.
pub struct InvalidResult {
    /// What is wrong with it.
    pub why: String,
    /// The status that the service seems to mean, if it has named exactly one.
    status: Option<u16>,
    word: Option<Word>,
    /// Whether it may be a decline: the rule's `outcomes` judge responses, and cannot judge this
    /// one.
    is_unclear: bool,
}

/// What a "done" with this `result` says about the money.
#[must_use]
pub fn kind_of(result: &Result<DoneResult, InvalidResult>) -> FinalKind {
    let word = match result {
        Ok(result) => result.word,
        Err(invalid) if invalid.is_unclear => return FinalKind::Unclear,
        Err(invalid) => invalid.word,
    };
    match status_of(result) {
        Some(status) if is_final(status, word) => FinalKind::of(status, word),
        // Without a final status, only the answer "done" itself counts, which means a success.
        Some(_) | None => FinalKind::Succeeded,
    }
}

fn is_final(status: u16, word: Option<Word>) -> bool {
    is_usually_final(status) || word.is_some_and(Word::is_final)
}

const fn status_of(result: &Result<DoneResult, InvalidResult>) -> Option<u16> {
    match result {
        Ok(result) => Some(result.status),
        Err(invalid) => invalid.status,
    }
}

/// What retries get after "done".
pub struct DoneResult {
    /// The response's status.
    pub status: u16,
    /// `None` if the service has given at most a status.
    pub content: Option<Content>,
    word: Option<Word>,
}

/// The headers and the body of a response.
#[derive(Default)]
pub struct Content {
    pub(crate) headers: Vec<HeaderLine>,
    /// Decoded, if the service has sent Base64.
    pub body: Vec<u8>,
}

impl Content {
    /// For the checks of an operator's response, which take a text. A body that is not UTF-8
    /// becomes a text with the same length, and the same markup at its start.
    pub(crate) fn as_supplied(&self) -> SuppliedResponse {
        let as_text = |byte: &u8| if byte.is_ascii() { char::from(*byte) } else { ' ' };
        let body = String::from_utf8(self.body.clone());
        let body = body.unwrap_or_else(|_| self.body.iter().map(as_text).collect());
        SuppliedResponse { headers: self.headers.clone(), body }
    }
}

impl ServiceReply {
    /// Reads the response to a question about the latest attempt of `record`.
    ///
    /// A long response has a permit, which limits how many are in memory. It is returned too, so
    /// that the caller can hold it for as long as the reply.
    pub(crate) async fn read(
        response: CallResponse,
        record: &Record,
    ) -> (Self, Option<OwnedSemaphorePermit>) {
        let key = record.candidate.upstream_key.clone();
        let fence = record.fence;
        let subject = record.subject.clone();
        let is_long = response.permit.is_some();
        let read = move || {
            let CallResponse { status, body, permit } = response;
            (Self::read_about(status, &body, &key, fence, &subject), permit)
        };

        // Only long responses would hold up the runtime. Their few permits limit the threads too.
        if !is_long {
            return read();
        }
        let read = tokio::task::spawn_blocking(read).await;
        read.unwrap_or_else(|_| (Self::none("Reading the response was interrupted."), None))
    }

    /// Parses a response with this HTTP `status` and `body`. It is an answer only if it repeats the
    /// question's `key` and `fence`.
    pub(super) fn read_about(
        status: u16,
        body: &[u8],
        key: &str,
        fence: Fence,
        subject: &Subject,
    ) -> Self {
        if status != 200 {
            return Self::none(&format!("The status is {status}. Only 200 counts as an answer."));
        }

        let mut json = serde_json::Deserializer::from_slice(body);
        let (Ok(raw), Ok(())) = (json.deserialize_map(AnswerVisitor), json.end()) else {
            return Self::none(
                "The body is not a JSON object with the texts `key` and `answer` and the whole \
                 number `fence`.",
            );
        };

        if raw.key != key {
            return Self::none("The answer is about another key. Repeat the question's `key`.");
        }
        if raw.fence != fence.0 {
            return Self::none(
                "The answer is about another attempt. Repeat the question's `fence`.",
            );
        }

        let statement = match (raw.answer.as_str(), raw.response) {
            ("done", response) => Statement::Done(read_done(response, raw.others, subject)),
            ("not_done", None) => Statement::NotDone,
            ("not_done", Some(_)) => {
                return Self::none(
                    "The answer is `not_done`, but has a `response`. Only `done` can have one.",
                );
            }
            ("still_working", _) => Statement::StillWorking,
            _ => return Self::none("`answer` is not `done`, `not_done` or `still_working`."),
        };
        let detail =
            raw.detail.and_then(|detail| serde_json::from_str::<String>(detail.get()).ok());
        Self { statement, detail: printable(&detail.unwrap_or_default()) }
    }

    /// The question has brought no answer, for this reason.
    pub(crate) fn none(why: &str) -> Self {
        Self { statement: Statement::NoAnswer, detail: printable(why) }
    }

    pub(crate) const fn answer(&self) -> Answer {
        match self.statement {
            Statement::Done(_) => Answer::Done,
            Statement::NotDone => Answer::NotDone,
            Statement::StillWorking => Answer::StillWorking,
            Statement::NoAnswer => Answer::NoAnswer,
        }
    }

    /// The status for retries, if the answer is "done" and names one.
    pub(crate) const fn status(&self) -> Option<u16> {
        if let Statement::Done(result) = &self.statement { status_of(result) } else { None }
    }
}

/// The start of a text that a service controls, safe for a terminal.
#[must_use]
pub fn printable(text: &str) -> String {
    let visible = |c: char| if c.is_control() || is_unseen(c) { ' ' } else { c };
    text.chars().take(DETAIL_MAX).map(visible).collect()
}
