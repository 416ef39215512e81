//! Sends errors as problem details (RFC 9457). `crates/api-types/src/problem.rs` has their statuses
//! and titles.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use latchkey_api::Named as _;
use latchkey_api::problem::{Code, NO_SUCH_PAGE, Problem, UNUSABLE_TOKEN, WRONG_ENCODING};
use latchkey_state::StoreError;
use utoipa::IntoResponses;
use utoipa::openapi::{ContentBuilder, Ref, RefOr, ResponseBuilder};

/// The media type of problems.
const PROBLEM: &str = "application/problem+json";

/// What every problem's `type` begins with. The page is `docs/api.md`.
pub(super) const TYPE_BASE: &str = "https://latchkey.dev/problems/admin/";

/// Why a request is rejected.
#[derive(Clone, Debug)]
pub(crate) struct ApiError {
    pub(crate) code: Code,
    pub(crate) detail: String,
    subcode: Option<&'static str>,
}

/// What handlers return.
pub(crate) type ApiResult<T> = Result<T, ApiError>;

// === impl ApiError ===

impl ApiError {
    pub(crate) fn new(code: Code, detail: impl Into<String>) -> Self {
        Self { code, detail: detail.into(), subcode: None }
    }

    pub(crate) fn unprocessable(detail: impl Into<String>) -> Self {
        Self::new(Code::Unprocessable, detail)
    }

    pub(crate) fn wrong_encoding(detail: impl Into<String>) -> Self {
        Self { subcode: Some(WRONG_ENCODING), ..Self::unprocessable(detail) }
    }

    pub(crate) fn no_credentials() -> Self {
        Self::new(
            Code::Unauthenticated,
            "Send a valid token as `Authorization: Bearer`, or sign in.",
        )
    }

    /// `detail` must include the remedy, because the command line adds none.
    pub(crate) fn unusable_token(code: Code, detail: impl Into<String>) -> Self {
        Self { subcode: Some(UNUSABLE_TOKEN), ..Self::new(code, detail) }
    }

    pub(crate) fn not_found(what: &str) -> Self {
        Self::new(Code::NotFound, format!("No such {what}."))
    }

    pub(crate) fn no_such_page() -> Self {
        Self { subcode: Some(NO_SUCH_PAGE), ..Self::new(Code::NotFound, "No such page.") }
    }

    /// The response to the request of this id.
    pub(crate) fn problem(self, request: &str) -> Response {
        let Self { code, detail, subcode } = self;
        let status = StatusCode::from_u16(code.status());
        let problem = Problem {
            r#type: format!("{TYPE_BASE}{}", code.name()),
            title: code.title().to_owned(),
            status: code.status(),
            detail,
            code: code.into(),
            subcode: subcode.map(str::to_owned),
            request: request.to_owned(),
        };
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, [(CONTENT_TYPE, PROBLEM)], Json(problem)).into_response()
    }
}

impl IntoResponses for ApiError {
    fn responses() -> BTreeMap<String, RefOr<utoipa::openapi::Response>> {
        let problem = Ref::from_schema_name("Problem");
        let content = ContentBuilder::new().schema(Some(problem)).build();
        let response = ResponseBuilder::new()
            .description("What went wrong, and what to do (RFC 9457).")
            .content(PROBLEM, content)
            .build();
        BTreeMap::from([("default".to_owned(), response.into())])
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Absent => StoreError::Down(error.reason().to_owned()).into(),
            StoreError::Damaged(why) => {
                Self::new(Code::StoreUnavailable, format!("The store is damaged: {why}."))
            }
            StoreError::Down(why)
            | StoreError::Late(why)
            | StoreError::Busy(why)
            | StoreError::Unfit(why) => Self::new(
                Code::StoreUnavailable,
                format!(
                    "The store is unavailable: {why}. Nothing was changed. Try again when it is \
                     back."
                ),
            ),
            StoreError::Unreadable(why) => Self::new(
                Code::Internal,
                format!("The stored record is damaged, or of a newer version: {why}."),
            ),
        }
    }
}

/// The response only carries the error. The guard, a middleware that knows the request's id, makes
/// it a [`problem`](ApiError::problem).
impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        Extension(self).into_response()
    }
}
