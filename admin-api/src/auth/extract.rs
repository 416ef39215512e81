//! What handlers get besides [`Body`](crate::http::json::Body): the actor, the query and names of keys.
//!
//! Extractors run in the order of a handler's arguments, and the body comes last. So a request
//! that is not allowed is rejected before its body is read.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Extension, FromRequestParts, Query};
use axum::http::request::Parts;
use latchkey_api::access::Role;
use latchkey_api::problem::Code;
use latchkey_core::key::identity::Identity;
use latchkey_core::key::{Key, KeySyntax, parse};
use serde::de::DeserializeOwned;

use super::Actor;
use crate::Admin;
use crate::http::problem::Refusal;
use crate::http::visitor::Visitor;

/// The longest text, in characters: as long as keys can be.
pub(crate) const TEXT_MAX: usize = 1024;

/// An actor who may read.
pub(crate) struct Viewer(pub(crate) Actor);

/// An actor with the role `operator`, for requests that change nothing.
pub(crate) struct OperatorRole(pub(crate) Actor);

/// An operator who may make a change now. This also checks read-only mode and the rate limit.
pub(crate) struct Operator(pub(crate) Actor);

/// A client that may try to sign in.
pub(crate) struct SignInFrom(pub(crate) Visitor);

/// The parameters of the query.
pub(crate) struct QueryParams<T>(pub(crate) T);

fn actor(parts: &Parts) -> Result<Actor, Refusal> {
    parts.extensions.get::<Actor>().cloned().ok_or_else(|| {
        Refusal::new(Code::Unauthenticated, "Send a token as `Authorization: Bearer`, or sign in.")
    })
}

impl FromRequestParts<Arc<Admin>> for Viewer {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<Admin>) -> Result<Self, Refusal> {
        actor(parts).map(Self)
    }
}

impl FromRequestParts<Arc<Admin>> for OperatorRole {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<Admin>) -> Result<Self, Refusal> {
        let actor = actor(parts)?;
        match actor.role() {
            Role::Operator => Ok(Self(actor)),
            Role::Viewer => {
                let why = format!("The token {:?} can read, but not change keys.", actor.name);
                Err(Refusal::new(Code::Forbidden, why))
            }
        }
    }
}

impl FromRequestParts<Arc<Admin>> for Operator {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> Result<Self, Refusal> {
        let OperatorRole(actor) = OperatorRole::from_request_parts(parts, admin).await?;
        if admin.settings.read_only {
            let why = "Changes are disabled by admin_read_only. Use another server of the fleet.";
            return Err(Refusal::new(Code::ReadOnly, why));
        }
        if !admin.rates.change() {
            let why = "Nothing was changed. Wait a second, then try again.";
            return Err(Refusal::new(Code::TooManyRequests, why));
        }
        Ok(Self(actor))
    }
}

impl FromRequestParts<Arc<Admin>> for SignInFrom {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> Result<Self, Refusal> {
        let Extension(visitor) = Extension::<Visitor>::from_request_parts(parts, admin)
            .await
            .map_err(|error| Refusal::new(Code::Internal, format!("{error}.")))?;
        if !admin.rates.sign_ins.allow(visitor.address) {
            let why = "Too many failed sign-ins from your address. Wait a few seconds.";
            return Err(Refusal::new(Code::TooManyRequests, why));
        }
        Ok(Self(visitor))
    }
}

impl<T: DeserializeOwned> FromRequestParts<Arc<Admin>> for QueryParams<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> Result<Self, Refusal> {
        let parsed = Query::<T>::from_request_parts(parts, admin).await;
        parsed.map(|Query(query)| Self(query)).map_err(|rejection: QueryRejection| {
            Refusal::new(Code::BadRequest, format!("{}.", rejection.body_text()))
        })
    }
}

/// The identity that a path names.
pub(crate) fn identity(text: &str) -> Result<Identity, Refusal> {
    Identity::from_hex(text).ok_or_else(|| {
        Refusal::new(Code::BadRequest, "An identity has 64 hexadecimal digits.".to_owned())
    })
}

/// Reads a key as the gateway does. One that clients have to quote may also come without quotes,
/// as it is shown.
pub(crate) fn read_key(text: &str) -> Option<Key> {
    let read = |text: &str| parse(&[text.as_bytes()], KeySyntax::Lenient, TEXT_MAX).ok().flatten();
    let quoted = || format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""));
    read(text).or_else(|| read(&quoted()))
}
