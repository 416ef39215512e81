//! JSON bodies of requests.

use std::sync::Arc;

use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, FromRequest, Json, Request};
use axum::http::StatusCode;
use latchkey_api::problem::Code;
use latchkey_state::endpoint::{BodyError, Room};
use serde::de::DeserializeOwned;

use super::problem::Refusal;
use crate::{Admin, BODY_TIMEOUT};

/// The longest body in bytes, unless a handler names another limit: a release of 200 keys.
const BODY_BYTES_MAX: u32 = 128 << 10;

/// A JSON body, and the room that it takes up until the handler ends.
pub(crate) struct Body<T, const BYTES_MAX: u32 = BODY_BYTES_MAX>(pub(crate) T, pub(crate) Room);

impl<T: DeserializeOwned, const BYTES_MAX: u32> FromRequest<Arc<Admin>> for Body<T, BYTES_MAX> {
    type Rejection = Refusal;

    async fn from_request(request: Request, admin: &Arc<Admin>) -> Result<Self, Refusal> {
        let (parts, body) = request.into_parts();
        let whole = Request::from_parts(parts.clone(), body);
        let read = admin.bodies.read(whole, BYTES_MAX).await;
        let (bytes, room) = read.map_err(|error| not_read(error, BYTES_MAX))?;
        let mut again = Request::from_parts(parts, bytes.into());
        DefaultBodyLimit::disable().apply(&mut again);
        let body = Json::from_request(again, admin).await;
        body.map(|Json(body)| Self(body, room)).map_err(|rejection| refused(&rejection))
    }
}

fn not_read(error: BodyError, limit: u32) -> Refusal {
    match error {
        BodyError::TooLarge => {
            Refusal::new(Code::TooLarge, format!("The limit for this request is {limit} bytes."))
        }
        BodyError::TooSlow => {
            let why = format!("The body did not arrive within {} s.", BODY_TIMEOUT.as_secs());
            Refusal::new(Code::RequestTimeout, why)
        }
        BodyError::NoRoom => {
            Refusal::new(Code::Overloaded, "Too many large requests at once. Try again later.")
        }
        BodyError::Incomplete => Refusal::new(Code::BadRequest, "The body is incomplete."),
    }
}

fn refused(rejection: &JsonRejection) -> Refusal {
    let code = match rejection.status() {
        StatusCode::UNPROCESSABLE_ENTITY => Code::Unprocessable,
        StatusCode::UNSUPPORTED_MEDIA_TYPE => Code::UnsupportedMediaType,
        _ => Code::BadRequest,
    };
    Refusal::new(code, format!("{}.", rejection.body_text()))
}
