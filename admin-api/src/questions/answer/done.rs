//! Parses and checks the `response` in a service's answer "done", which the key's retries will get.
//!
//! A [`Word`] is a value of the header `Idempotency-Outcome`, such as `declined`.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use latchkey_api::keys::HeaderLine;
use latchkey_core::http::classify::{OUTCOME_HEADER, Word};
use latchkey_core::record::{FinalKind, Subject};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;

use super::members::OtherMembers;
use super::{Content, DoneResult, InvalidResult, is_final, printable};
use crate::http::json_tree::count_values;

/// The limits for the headers in `response`. A header with a list of values becomes one line for
/// each, with its name, so a small answer could otherwise fill the memory.
const HEADER_LINES_MAX: usize = 64;
const HEADER_NAME_MAX: usize = 256;

/// Far more than a valid `response` has. Other members are skipped, so they can have any number of
/// values.
const RESPONSE_VALUES_MAX: usize = 1_000;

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

/// The result of the answer "done". Without a `response`, that is status 200. An invalid result
/// keeps what can be learned of its status and its word.
pub(super) fn read_done(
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
