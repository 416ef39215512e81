//! Reads the JSON bodies of requests, with limits on their size and time.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, FromRequest, Json, Request};
use axum::http::StatusCode;
use latchkey_api::problem::Code;
use latchkey_api::selections::SELECTION_MAX;
use latchkey_state::endpoint::{BodyError, BodyReader, Room};
use serde::de::DeserializeOwned;

use super::json_tree::count_values;
use super::problem::ApiError;

/// The longest body in bytes, unless a handler names another limit: a release of 200 keys.
const BODY_BYTES_MAX: u32 = 128 << 10;

/// The most values in a body. The largest selection has five for each of its keys.
const VALUES_MAX: usize = 6 * SELECTION_MAX;

/// How many bytes of request bodies the listener holds at once: eight of the longest.
const BODIES_BYTES_MAX: usize = 32 << 20;

/// How long a request's body may take.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// What all requests to one listener share to read their bodies.
pub(crate) fn body_reader() -> BodyReader {
    BodyReader::new(BODIES_BYTES_MAX, BODY_TIMEOUT)
}

/// An extractor for a JSON body of at most `BYTES_MAX` bytes. The [`Room`] is a permit for its
/// share of [`BODIES_BYTES_MAX`], so keep it until the handler ends.
pub(crate) struct Body<T, const BYTES_MAX: u32 = BODY_BYTES_MAX>(pub(crate) T, pub(crate) Room);

impl<T, S, const BYTES_MAX: u32> FromRequest<Arc<S>> for Body<T, BYTES_MAX>
where
    T: DeserializeOwned,
    S: AsRef<BodyReader> + Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &Arc<S>) -> Result<Self, ApiError> {
        let (parts, body) = request.into_parts();
        let whole = Request::from_parts(parts.clone(), body);
        let read = S::as_ref(state).read(whole, BYTES_MAX).await;
        let (bytes, room) = read.map_err(|error| not_read(error, BYTES_MAX))?;

        if count_values(&bytes) > VALUES_MAX {
            let why = format!("The limit for a request is {VALUES_MAX} JSON values.");
            return Err(ApiError::new(Code::TooLarge, why));
        }

        // Let axum check the content type and parse the bytes. Our limit has replaced its own.
        let mut again = Request::from_parts(parts, bytes.into());
        DefaultBodyLimit::disable().apply(&mut again);
        let body = Json::from_request(again, state).await;
        body.map(|Json(body)| Self(body, room)).map_err(|rejection| not_json(&rejection))
    }
}

fn not_read(error: BodyError, limit: u32) -> ApiError {
    match error {
        BodyError::TooLarge => {
            ApiError::new(Code::TooLarge, format!("The limit for this request is {limit} bytes."))
        }
        BodyError::TooSlow => {
            let why = format!("The body did not arrive within {} s.", BODY_TIMEOUT.as_secs());
            ApiError::new(Code::RequestTimeout, why)
        }
        BodyError::NoRoom => {
            ApiError::new(Code::Overloaded, "Too many large requests at once. Try again later.")
        }
        BodyError::Incomplete => ApiError::new(Code::BadRequest, "The body is incomplete."),
    }
}

fn not_json(rejection: &JsonRejection) -> ApiError {
    let code = match rejection.status() {
        StatusCode::UNPROCESSABLE_ENTITY => Code::Unprocessable,
        StatusCode::UNSUPPORTED_MEDIA_TYPE => Code::UnsupportedMediaType,
        _ => Code::BadRequest,
    };
    ApiError::new(code, format!("{}.", rejection.body_text()))
}
