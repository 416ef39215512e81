//! `POST /keys/find` with `key`, which returns one key instead of a list, as scripts for 0.1.0
//! expect.

use latchkey_api::keys::KeyDetail;
use latchkey_api::keys::list::{FindKeys, FoundKeys};
use latchkey_core::key::identity::Identity;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::problem::{ApiError, ApiResult};
use crate::keys::detail::detail;
use crate::keys::names::read_key;
use crate::keys::view::key_prefix;
use crate::{Actor, Admin};

/// A search with `text`, or the deprecated one with `key`.
#[derive(Deserialize, ToSchema)]
#[serde(untagged, try_from = "Members")]
pub(crate) enum FindRequest {
    Text(FindKeys),
    Key(FindKey),
}

/// A list for a search with `text`, and one key for a search with `key`.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub(crate) enum FindResponse {
    List(FoundKeys),
    One(Box<KeyDetail>),
}

/// Deprecated: send `text`. Finds one key.
#[derive(ToSchema)]
#[schema(deprecated)]
pub(crate) struct FindKey {
    /// The deployment's namespace.
    namespace: String,
    /// The client's name. Empty for anonymous clients.
    client: String,
    /// The key that the client sent, with or without quotes.
    #[schema(min_length = 1)]
    key: String,
}

/// Both requests in one, because errors of untagged enums do not name the invalid member.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Members {
    text: Option<String>,
    client: Option<String>,
    namespace: Option<String>,
    key: Option<String>,
}

impl TryFrom<Members> for FindRequest {
    type Error = &'static str;

    fn try_from(Members { text, client, namespace, key }: Members) -> Result<Self, Self::Error> {
        match (text, key, client, namespace) {
            (Some(text), None, client, namespace) => {
                Ok(Self::Text(FindKeys { text, client, namespace }))
            }
            (None, Some(key), Some(client), Some(namespace)) => {
                Ok(Self::Key(FindKey { namespace, client, key }))
            }
            _ => Err("send either `text`, or `namespace`, `client` and `key`"),
        }
    }
}

pub(crate) async fn one(
    admin: &Admin,
    actor: &Actor,
    query: &FindKey,
) -> ApiResult<Box<KeyDetail>> {
    let key = read_key(&query.key)
        .ok_or_else(|| ApiError::unprocessable("key: this is not a valid Idempotency-Key."))?;
    let mut detail =
        detail(admin, actor, Identity::new(&query.namespace, &query.client, &key)).await?;
    // A completed record does not have the key any more.
    key.as_str().clone_into(&mut detail.summary.key);
    detail.summary.key_prefix = key_prefix(key.as_str());
    Ok(Box::new(detail))
}
