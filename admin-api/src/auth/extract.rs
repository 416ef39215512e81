//! The extractors with which the admin API's handlers get their *actor*, the authenticated caller.
//! Each rejects callers without the role that it stands for.
//!
//! A middleware has already authenticated the caller. Extractors run in the order of a handler's
//! arguments, and the body comes last. So a request that is not allowed is rejected before its body
//! is read.

use std::sync::Arc;

use axum::extract::{Extension, FromRequestParts};
use axum::http::request::Parts;
use latchkey_api::access::Role;
use latchkey_api::problem::Code;

use super::Actor;
use crate::Admin;
use crate::http::problem::ApiError;
use crate::http::visitor::Visitor;

/// An actor who may read.
pub(crate) struct Viewer(pub(crate) Actor);

/// An actor with the role `operator`, for requests that change nothing.
pub(crate) struct OperatorRole(pub(crate) Actor);

/// An operator who may make a change now. This also checks read-only mode and the rate limit.
pub(crate) struct Operator(pub(crate) Actor);

/// A visitor whose IP address has not failed to sign in too often.
pub(crate) struct SignInFrom(pub(crate) Visitor);

fn actor(parts: &Parts) -> Result<Actor, ApiError> {
    parts.extensions.get::<Actor>().cloned().ok_or_else(ApiError::no_credentials)
}

impl FromRequestParts<Arc<Admin>> for Viewer {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<Admin>) -> Result<Self, ApiError> {
        actor(parts).map(Self)
    }
}

impl FromRequestParts<Arc<Admin>> for OperatorRole {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<Admin>) -> Result<Self, ApiError> {
        let actor = actor(parts)?;
        match actor.role() {
            Role::Operator => Ok(Self(actor)),
            Role::Viewer => {
                let why = format!("The token {:?} can read, but not change keys.", actor.name);
                Err(ApiError::new(Code::Forbidden, why))
            }
        }
    }
}

impl FromRequestParts<Arc<Admin>> for Operator {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> Result<Self, ApiError> {
        let OperatorRole(actor) = OperatorRole::from_request_parts(parts, admin).await?;
        if admin.settings.read_only {
            let why = "Changes are disabled by admin_read_only. Use another server of the fleet.";
            return Err(ApiError::new(Code::ReadOnly, why));
        }
        if !admin.rates.change() {
            let why = "Nothing was changed. Wait a second, then try again.";
            return Err(ApiError::new(Code::TooManyRequests, why));
        }
        Ok(Self(actor))
    }
}

impl FromRequestParts<Arc<Admin>> for SignInFrom {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> Result<Self, ApiError> {
        let Extension(visitor) = Extension::<Visitor>::from_request_parts(parts, admin)
            .await
            .map_err(|error| ApiError::new(Code::Internal, format!("{error}.")))?;
        if !admin.rates.sign_ins.allow(visitor.address) {
            let why = "Too many failed sign-ins from your address. Wait a few seconds.";
            return Err(ApiError::new(Code::TooManyRequests, why));
        }
        Ok(Self(visitor))
    }
}
