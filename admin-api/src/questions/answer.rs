//! Parses the upstream service's response to the question "did this key's request take effect?".
//! The question names the attempt by its fence, a number that rises with each attempt of a key.
//!
//! Only an explicit answer about this very key and fence counts. A 404 can come from a proxy, or
//! from a service that has not committed the payment yet, so it never means "not done".
//!
//! A [`Word`] is a value of the header `Idempotency-Outcome`, such as `declined`. It says what a
//! response means if its status does not. A rule's `outcomes` can give a response a word too.

use std::collections::BTreeMap;
use std::fmt;

use data_encoding::BASE64;
use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::operations::SuppliedResponse;
use latchkey_api::questions::Answer;
use latchkey_api::text::is_unseen;
use latchkey_core::http::classify::{OUTCOME_HEADER, Word, is_usually_final};
use latchkey_core::record::{Fence, FinalKind, Record, Subject};
use serde::de::{Error as _, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::sync::OwnedSemaphorePermit;

use crate::http::json_tree::count_values;
use crate::webhooks::CallResponse;

/// The longest text of a service that is kept, in characters.
const DETAIL_MAX: usize = 300;

/// The limits for the headers in `response`. A header with a list of values becomes one line for
/// each, with its name, so a small answer could otherwise fill the memory.
const HEADER_LINES_MAX: usize = 64;
const HEADER_NAME_MAX: usize = 256;

/// Far more than a valid `response` has. Other members are skipped, so they can have any number of
/// values.
const RESPONSE_VALUES_MAX: usize = 1_000;

const RESPONSE_MEMBERS: [&str; 4] = ["status", "headers", "body", "body_base64"];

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

/// The members of an answer. One that appears twice is an error, so an answer cannot say two
/// things.
struct RawAnswer<'a> {
    key: String,
    fence: u64,
    answer: String,
    response: Option<&'a RawValue>,
    detail: Option<&'a RawValue>,
    others: OtherMembers,
}

/// What matters of an answer's other members. One of them may be a misspelt `response`, or a
/// `status` in the wrong place. To ignore that member would tell the client of a declined card that
/// it has paid.
#[derive(Default)]
struct OtherMembers {
    first_name: Option<String>,
    /// The first one that belongs in `response`.
    misplaced_name: Option<String>,
    status: Option<u16>,
}

impl OtherMembers {
    fn add(&mut self, name: String, value: &RawValue) {
        if name == "status" {
            self.status = value.get().parse().ok();
        }
        if RESPONSE_MEMBERS.contains(&name.as_str()) {
            self.misplaced_name.get_or_insert_with(|| name.clone());
        }
        self.first_name.get_or_insert(name);
    }
}

/// Reads an answer in one pass. Serde's derived reader would skip the other members, and would
/// accept a list.
struct AnswerVisitor;

impl<'de> Visitor<'de> for AnswerVisitor {
    type Value = RawAnswer<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut key = None;
        let mut fence = None;
        let mut answer = None;
        let mut response = None;
        let mut detail = None;
        let mut others = OtherMembers::default();

        while let Some(name) = members.next_key::<String>()? {
            let is_repeated = match name.as_str() {
                "key" => key.replace(members.next_value()?).is_some(),
                "fence" => fence.replace(members.next_value()?).is_some(),
                "answer" => answer.replace(members.next_value()?).is_some(),
                "response" => response.replace(members.next_value()?).is_some(),
                "detail" => detail.replace(members.next_value()?).is_some(),
                _ => {
                    others.add(name, members.next_value()?);
                    false
                }
            };
            if is_repeated {
                return Err(A::Error::custom("a member appears twice"));
            }
        }

        let (Some(key), Some(fence), Some(answer)) = (key, fence, answer) else {
            return Err(A::Error::custom("a member is missing"));
        };
        Ok(RawAnswer {
            key,
            fence,
            answer,
            response: response.flatten(),
            detail: detail.flatten(),
            others,
        })
    }
}

#[derive(Deserialize)]
struct RawResponse {
    status: u16,
    headers: Option<BTreeMap<String, RawHeader>>,
    body: Option<String>,
    body_base64: Option<String>,
    #[serde(flatten)]
    unknown: BTreeMap<String, IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum RawHeader {
    One(String),
    Several(Vec<String>),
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
        let key = record.candidate.derived_key.clone();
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

/// The result of the answer "done". Without a `response`, that is status 200. An invalid result
/// keeps what can be learned of its status and its word.
fn read_done(
    response: Option<&RawValue>,
    others: OtherMembers,
    subject: &Subject,
) -> Result<DoneResult, InvalidResult> {
    if response.is_some_and(|raw| count_values(raw.get().as_bytes()) > RESPONSE_VALUES_MAX) {
        let why = format!(
            "response: has over {RESPONSE_VALUES_MAX} JSON values. Send its body as a text."
        );
        return Err(InvalidResult {
            why,
            status: None,
            word: None,
            is_unclear: subject.outcomes.is_some(),
        });
    }

    let response = response.map(|raw| serde_json::from_str::<Value>(raw.get()).unwrap_or_default());
    let status = intended_status(response.as_ref().and_then(status_in), others.status);
    let word = response.as_ref().and_then(word_in);
    // Without a `response`, any other member may be its misspelt name.
    let misplaced = if response.is_none() { others.first_name } else { others.misplaced_name };
    let result = if let Some(name) = misplaced {
        let name = printable(&name);
        Err(format!("`{name}`: is unknown here. Status, headers and body belong in `response`."))
    } else if let Some(response) = response {
        read_response(response, subject)
    } else {
        Ok(DoneResult { status: 200, content: None, word })
    };

    result.map_err(|why| InvalidResult {
        why,
        status,
        word,
        is_unclear: word.is_none() && subject.outcomes.is_some(),
    })
}

/// The status that an invalid result seems to mean. It can be `inside` of `response`, or by mistake
/// `outside`. If these differ, neither counts.
const fn intended_status(inside: Option<u16>, outside: Option<u16>) -> Option<u16> {
    match (inside, outside) {
        (Some(inside), Some(outside)) if inside != outside => None,
        (Some(_), _) => inside,
        (None, _) => outside,
    }
}

fn status_in(response: &Value) -> Option<u16> {
    u16::try_from(response.get("status")?.as_u64()?).ok()
}

/// What the headers of `response` say about its meaning.
fn word_in(response: &Value) -> Option<Word> {
    let mut headers = response.get("headers")?.as_object()?.iter();
    let (_, value) = headers.find(|(name, _)| name.eq_ignore_ascii_case(OUTCOME_HEADER))?;
    Word::read(value.get(0).unwrap_or(value).as_str()?.as_bytes())
}

fn read_response(response: Value, subject: &Subject) -> Result<DoneResult, String> {
    let mut result = parse_response(response)?;
    if result.word.is_none() {
        add_word_of_rule(&mut result, subject)?;
    }
    // With 503 or 429, the client would hear both that the request is done and that it should come
    // back.
    if !is_final(result.status, result.word) {
        return Err(format!(
            "response.status: {} is not a final result. Use a status such as 201 or 402.",
            result.status
        ));
    }
    Ok(result)
}

/// Sets the word that the rule's `outcomes` give this response, and fails if that word is not
/// final.
///
/// If the status alone would mean something else, as for a decline with 200, the word is also added
/// as a header. So a second operator who has to approve the result sees it.
fn add_word_of_rule(result: &mut DoneResult, subject: &Subject) -> Result<(), String> {
    let lines = result.content.iter().flat_map(|content| &content.headers);
    let headers: Vec<_> =
        lines.map(|line| (line.name.clone(), line.value.clone().into_bytes())).collect();
    let body = result.content.as_ref().map(|content| content.body.as_slice());
    let Some(word) = subject.word_for(result.status, &headers, body) else { return Ok(()) };
    if !word.is_final() {
        return Err(
            "response: is neither a success nor a decline by the rule's `outcomes`.".to_owned()
        );
    }
    result.word = Some(word);
    if FinalKind::of(result.status, Some(word)) != FinalKind::of(result.status, None) {
        let header = HeaderLine { name: OUTCOME_HEADER.to_owned(), value: word.name().to_owned() };
        result.content.get_or_insert_default().headers.push(header);
    }
    Ok(())
}

fn parse_response(response: Value) -> Result<DoneResult, String> {
    let is_object = response.is_object();
    let word = word_in(&response);
    let (true, Ok(raw)) = (is_object, serde_json::from_value::<RawResponse>(response)) else {
        return Err(
            "response: must be an object with a number as `status`. Headers and body must be texts."
                .to_owned(),
        );
    };
    if let Some(name) = raw.unknown.keys().next() {
        return Err(format!(
            "response.{name}: is unknown. Use `status`, `headers`, and `body` or `body_base64`."
        ));
    }

    let body = match (raw.body, raw.body_base64) {
        (Some(_), Some(_)) => return Err("response: has both `body` and `body_base64`.".to_owned()),
        (Some(text), None) => text.into_bytes(),
        (None, Some(encoded)) => BASE64
            .decode(encoded.as_bytes())
            .map_err(|_| "response.body_base64: is not Base64 with padding.".to_owned())?,
        (None, None) if raw.headers.is_none() => {
            return Ok(DoneResult { status: raw.status, content: None, word });
        }
        (None, None) => Vec::new(),
    };

    let headers = header_lines(raw.headers.unwrap_or_default())?;
    Ok(DoneResult { status: raw.status, content: Some(Content { headers, body }), word })
}

/// One line for each value, with its header's name in lower case.
fn header_lines(by_name: BTreeMap<String, RawHeader>) -> Result<Vec<HeaderLine>, String> {
    let mut headers = Vec::new();
    for (name, header) in by_name {
        if name.len() > HEADER_NAME_MAX {
            return Err(format!(
                "response.headers: a name is longer than {HEADER_NAME_MAX} bytes."
            ));
        }
        let values = match header {
            RawHeader::One(value) => vec![value],
            RawHeader::Several(values) => values,
        };
        for value in values {
            if headers.len() == HEADER_LINES_MAX {
                return Err(format!("response.headers: are more than {HEADER_LINES_MAX}."));
            }
            headers.push(HeaderLine { name: name.to_ascii_lowercase(), value });
        }
    }
    Ok(headers)
}
