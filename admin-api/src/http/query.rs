//! The parameters in a request's query.

use std::fmt::Display;

use axum::extract::rejection::QueryRejection;
use axum::extract::{FromRequestParts, Query};
use axum::http::request::Parts;
use latchkey_api::problem::Code;
use serde::de::DeserializeOwned;

use super::problem::{ApiError, ApiResult};

/// The parameters of the query.
pub(crate) struct QueryParams<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for QueryParams<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let parsed = Query::<T>::from_request_parts(parts, state).await;
        parsed.map(|Query(query)| Self(query)).map_err(|rejection: QueryRejection| {
            ApiError::new(Code::BadRequest, format!("{}.", rejection.body_text()))
        })
    }
}

/// The `value` of the parameter `name`, if it is from 1 to `most`.
pub(crate) fn within<N>(name: &str, value: N, most: N) -> ApiResult<N>
where
    N: Copy + Display + From<u8> + PartialOrd,
{
    if (N::from(1)..=most).contains(&value) {
        return Ok(value);
    }
    Err(ApiError::new(
        Code::BadRequest,
        format!("{name}: {value} is out of range. Use 1 to {most}."),
    ))
}
