//! The response that an operator supplies for a key.

use latchkey_api::audit::RecordedResponse;
use latchkey_api::keys::HeaderLine;
use latchkey_api::operations::SuppliedResponse;
use latchkey_api::problem::Code;
use latchkey_core::hex;
use latchkey_core::record::{Outcome, Response};
use sha2::{Digest as _, Sha256};

use super::super::problem::{ApiResult, Refusal};

/// The longest body that an operator supplies, in bytes: as much as rules store by default.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Header lines of a supplied response.
const RESPONSE_HEADERS_MAX: usize = 64;

/// The response comes from your own address, so it must not set cookies, grant access or run scripts.
const HARMLESS: [&str; 7] = [
    "content-type",
    "content-language",
    "etag",
    "last-modified",
    "location",
    "request-id",
    "x-request-id",
];

/// The outcome that an operator supplies.
pub(crate) fn outcome(status: u16, response: Option<SuppliedResponse>) -> ApiResult<Outcome> {
    let wrong = |why: String| Err(Refusal::new(Code::Unprocessable, why));
    if !(200..=599).contains(&status) {
        return wrong(format!("status: {status} is not from 200 to 599."));
    }
    let Some(SuppliedResponse { headers, body }) = response else {
        return Ok(Outcome::Tombstone { status, location: None });
    };
    if body.len() > RESPONSE_BYTES_MAX {
        return wrong(format!("response.body: is longer than {RESPONSE_BYTES_MAX} bytes."));
    }
    if headers.len() > RESPONSE_HEADERS_MAX {
        return wrong(format!("response.headers: are more than {RESPONSE_HEADERS_MAX}."));
    }
    for line in &headers {
        check(line).or_else(|why| wrong(format!("response.headers: {why}")).map(drop))?;
    }
    // Browsers run scripts in XML too, and guess the type if there is none.
    let is_inert = |it: &HeaderLine| it.name != "content-type" || !media_type(it).ends_with("xml");
    let is_markup = !headers.iter().all(is_inert) || body.trim_start().starts_with('<');
    let sandbox = is_markup.then(|| ("content-security-policy".to_owned(), b"sandbox".to_vec()));
    let headers = headers.into_iter().map(|line| (line.name, line.value.into_bytes()));
    let headers = headers.chain(sandbox).collect();
    Ok(Outcome::Response(Response { status, headers, body: body.into_bytes() }))
}

fn check(line @ HeaderLine { name, value }: &HeaderLine) -> Result<(), String> {
    if !HARMLESS.contains(&name.as_str()) {
        return Err(format!("{name:?} cannot be supplied. Use only {}.", HARMLESS.join(", ")));
    }
    if axum::http::HeaderValue::from_str(value).is_err() {
        return Err(format!("{name} has a control character. Remove it."));
    }
    // Browsers read a backslash as a slash, and drop tabs (WHATWG URL, "URL parsing").
    let is_path =
        value.starts_with('/') && !value.starts_with("//") && !value.contains(['\\', '\t']);
    if name == "location" && !is_path {
        return Err("location must be a path on the same host, such as /payments/17.".to_owned());
    }
    let kind = media_type(line);
    let is_data = ["json", "/xml", "+xml", "/plain", "/csv", "/x-www-form-urlencoded"];
    let is_data = is_data.iter().any(|it| kind.ends_with(it))
        && !kind.contains("html")
        && !kind.contains("svg");
    // Of several types, browsers take the last.
    if name == "content-type" && (!is_data || value.contains(',')) {
        return Err(format!(
            "{value:?} is not a type for data. Use JSON, XML, CSV, a form or text/plain."
        ));
    }
    Ok(())
}

fn media_type(line: &HeaderLine) -> String {
    line.value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// What an operator has to send to get `outcome`.
pub(super) fn as_supplied(outcome: &Outcome) -> Option<SuppliedResponse> {
    let Outcome::Response(Response { headers, body, .. }) = outcome else { return None };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let own = headers.iter().filter(|(name, _)| HARMLESS.contains(&name.as_str()));
    let headers = own.map(|(name, value)| HeaderLine { name: name.clone(), value: text(value) });
    Some(SuppliedResponse { headers: headers.collect(), body: text(body) })
}

/// What the audit log keeps of `outcome`.
pub(super) fn recorded(outcome: &Outcome) -> Option<RecordedResponse> {
    let Outcome::Response(Response { headers, body, .. }) = outcome else { return None };
    let line = |(name, value): &(String, Vec<u8>)| {
        // A bulk change repeats them for each key.
        let value = String::from_utf8_lossy(value).chars().take(256).collect();
        HeaderLine { name: name.clone(), value }
    };
    let body_sha256 = hex::encode(&Sha256::digest(body));
    Some(RecordedResponse { headers: headers.iter().map(line).collect(), body_sha256 })
}
