//! The dashboard's requests to the admin API, and their timeouts.

use latchkey_api::{IDLE_HEADER, PREFIX};
use leptos::prelude::window;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wasm_bindgen::{JsCast as _, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortSignal, Headers, Request, RequestInit, Response};

use super::dom;
use crate::logic::failure::Failure;

/// The timeout in ms. A server that hangs must not look healthy.
const TIMEOUT_MS: u32 = 15_000;

/// The timeout for files, in ms. The server has to match a whole file with all open keys, or read a
/// whole log.
const FILE_TIMEOUT_MS: u32 = 120_000;

/// The result of a request.
pub(crate) type ApiResult<T> = Result<T, Failure>;

/// A header's name and value.
pub(crate) type Header = (&'static str, String);

/// A response whose body is not parsed yet.
struct RawResponse {
    status: u16,
    text: String,
}

/// Sends a GET request for `path`, which begins below the API's prefix, and parses the JSON.
pub(crate) async fn get<T: DeserializeOwned>(path: &str) -> ApiResult<T> {
    get_with(path, &[]).await
}

/// Like [`get`], with more `headers`.
pub(crate) async fn get_with<T: DeserializeOwned>(path: &str, headers: &[Header]) -> ApiResult<T> {
    read(raw("GET", path, headers, None, TIMEOUT_MS).await?)
}

/// The text of the file at `path`, without a byte order mark.
pub(crate) async fn download(path: &str, headers: &[Header]) -> ApiResult<String> {
    let RawResponse { status, text } = raw("GET", path, headers, None, FILE_TIMEOUT_MS).await?;
    if status == 200 { Ok(text) } else { Err(Failure::read(status, &text)) }
}

/// Posts `body` as JSON to `path`, and parses the response.
pub(crate) async fn post<T: DeserializeOwned>(path: &str, body: &impl Serialize) -> ApiResult<T> {
    read(raw("POST", path, &[], Some(&json(body)), TIMEOUT_MS).await?)
}

/// Like [`post`] with a longer timeout, for a `body` that holds a file or many keys.
pub(crate) async fn upload<T: DeserializeOwned>(path: &str, body: &impl Serialize) -> ApiResult<T> {
    read(raw("POST", path, &[], Some(&json(body)), FILE_TIMEOUT_MS).await?)
}

/// `body` as JSON. Bodies consist of texts, numbers and lists, so this cannot fail.
fn json(body: &impl Serialize) -> String {
    serde_json::to_string(body).unwrap_or_default()
}

/// Ends the session.
pub(crate) async fn sign_out() -> ApiResult<()> {
    let RawResponse { status, text } = raw("DELETE", "/session", &[], None, TIMEOUT_MS).await?;
    if status == 204 { Ok(()) } else { Err(Failure::read(status, &text)) }
}

/// Parses the body as `T`, whatever the status. Any other body is a failure.
///
/// The status does not count, because the server reports a refused change to a key with an error
/// status and a regular result, which the page shows.
fn read<T: DeserializeOwned>(RawResponse { status, text }: RawResponse) -> ApiResult<T> {
    serde_json::from_str(&text).map_err(|_| Failure::read(status, &text))
}

/// Sends a request, and reads the whole response. A network error or a timeout is `Unreachable`.
async fn raw(
    method: &str,
    path: &str,
    more_headers: &[Header],
    body: Option<&str>,
    timeout_ms: u32,
) -> ApiResult<RawResponse> {
    let sent = send(method, path, more_headers, body, timeout_ms)
        .await
        .and_then(|sent| sent.dyn_into::<Response>());
    let response = sent.map_err(|_| Failure::Unreachable)?;

    let text = response.text().map_err(|_| Failure::Unreachable)?;
    let text = JsFuture::from(text).await.map_err(|_| Failure::Unreachable)?;

    Ok(RawResponse { status: response.status(), text: text.as_string().unwrap_or_default() })
}

/// Calls the browser's `fetch`, and returns its `Response` as a JavaScript value.
async fn send(
    method: &str,
    path: &str,
    more_headers: &[Header],
    body: Option<&str>,
    timeout_ms: u32,
) -> Result<JsValue, JsValue> {
    let headers = Headers::new()?;
    headers.set("accept", "application/json")?;
    for (name, value) in more_headers {
        headers.set(name, value)?;
    }
    // Requests keep a session alive, and pages poll all the time. This header exempts a request, so
    // that the session of an unattended tab expires.
    if super::activity::is_idle() {
        headers.set(IDLE_HEADER, "1")?;
    }

    let init = RequestInit::new();
    init.set_method(method);
    if let Some(body) = body {
        headers.set("content-type", "application/json")?;
        init.set_body(&JsValue::from_str(body));
    }
    init.set_headers(&headers);
    init.set_signal(Some(&AbortSignal::timeout_with_u32(timeout_ms)));

    let address = format!("{}{PREFIX}{path}", dom::base());
    let request = Request::new_with_str_and_init(&address, &init)?;
    JsFuture::from(window().fetch_with_request(&request)).await
}
