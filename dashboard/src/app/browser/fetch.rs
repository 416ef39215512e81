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
const PATIENCE_MS: u32 = 15_000;

/// The same for a file, which is uploaded and then matched with all open keys.
const FILE_PATIENCE_MS: u32 = 120_000;

/// The result of a request.
pub(crate) type ApiResult<T> = Result<T, Failure>;

/// Asks for `path`, which begins below the API's prefix.
pub(crate) async fn get<T: DeserializeOwned>(path: &str) -> ApiResult<T> {
    read(raw("GET", path, None, PATIENCE_MS).await?)
}

/// Sends `body` to `path`.
pub(crate) async fn post<T: DeserializeOwned>(path: &str, body: &impl Serialize) -> ApiResult<T> {
    read(raw("POST", path, Some(&json(body)), PATIENCE_MS).await?)
}

/// Sends `body`, which holds a file, to `path`.
pub(crate) async fn upload<T: DeserializeOwned>(path: &str, body: &impl Serialize) -> ApiResult<T> {
    read(raw("POST", path, Some(&json(body)), FILE_PATIENCE_MS).await?)
}

/// Texts, numbers and lists always serialise.
fn json(body: &impl Serialize) -> String {
    serde_json::to_string(body).unwrap_or_default()
}

/// Ends the session.
pub(crate) async fn sign_out() -> ApiResult<()> {
    let (status, text) = raw("DELETE", "/session", None, PATIENCE_MS).await?;
    if status == 204 { Ok(()) } else { Err(Failure::read(status, &text)) }
}

/// An operation's outcome is a valid response, even with an error status.
fn read<T: DeserializeOwned>((status, text): (u16, String)) -> ApiResult<T> {
    serde_json::from_str(&text).map_err(|_| Failure::read(status, &text))
}

async fn raw(method: &str, path: &str, body: Option<&str>, ms: u32) -> ApiResult<(u16, String)> {
    let sent = send(method, path, body, ms).await.and_then(|sent| sent.dyn_into::<Response>());
    let response = sent.map_err(|_| Failure::Unreachable)?;
    let text = match response.text() {
        Ok(text) => JsFuture::from(text).await.map_err(|_| Failure::Unreachable)?,
        Err(_) => return Err(Failure::Unreachable),
    };
    Ok((response.status(), text.as_string().unwrap_or_default()))
}

async fn send(method: &str, path: &str, body: Option<&str>, ms: u32) -> Result<JsValue, JsValue> {
    let headers = Headers::new()?;
    headers.set("accept", "application/json")?;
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
    init.set_signal(Some(&AbortSignal::timeout_with_u32(ms)));
    let address = format!("{}{PREFIX}{path}", dom::base());
    let request = Request::new_with_str_and_init(&address, &init)?;
    JsFuture::from(window().fetch_with_request(&request)).await
}
