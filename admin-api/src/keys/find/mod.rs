//! The handlers for operators' searches. They find a key by any of its names, such as an order number
//! or a request id.
//!
//! An *open* key has no final result. The store can list those, so a part of a name finds them.
//! Completed keys are in a search index, which knows only whole names. A key's *identity* is its
//! digest in the store, and its *label* is a business reference.

mod open_names;
mod records;
mod reported;
mod search;
mod terms;
mod unindexed;

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::keys::list::{FIND_MANY_MAX, FindKeys, FindManyKeys, FoundKeys, FoundManyKeys};

use self::search::search;
use self::terms::{Filter, SearchTerms};
use super::names::identity;
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};

/// The longest body with several names, in bytes. It has room for the longest texts.
const MANY_BYTES_MAX: u32 = 1 << 20;

/// Find keys by any of their names
///
/// Keys are found by their label, the client's key, an event's ID, the key that the service gets, the
/// latest attempt's request id, and the identity. For keys without a final result, a part of the label
/// or key is enough, and so are the first digits of the identity. An order is also found by the keys of its
/// earlier tries. A client's name finds its open keys and its latest ones, and the id of a rejected request
/// finds its key while the client's report has that id.
///
/// Each call reads all keys without a final result. For several names, use `POST /keys/find-many`.
#[utoipa::path(
    post, path = "/keys/find", tag = "keys", request_body = FindKeys,
    responses((status = 200, body = FoundKeys), ApiError),
)]
pub(crate) async fn find(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Body(query, _memory_permit): Body<FindKeys>,
) -> ApiResult<Json<FoundKeys>> {
    let FindKeys { text, client, namespace } = query;
    let filter = Filter { scope: actor.sees(), client, namespace };
    let terms = SearchTerms::new("text", &text, &filter)?;

    let mut results = search(&admin, &filter, &[&terms]).await?;
    Ok(Json(results.remove(0)))
}

/// Find the keys for several names
///
/// Each text gets the result that `POST /keys/find` has for it, but all texts share one read of the
/// keys without a final result.
#[utoipa::path(
    post, path = "/keys/find-many", tag = "keys", request_body = FindManyKeys,
    responses((status = 200, body = FoundManyKeys), ApiError),
)]
pub(crate) async fn find_many(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Body(query, _memory_permit): Body<FindManyKeys, MANY_BYTES_MAX>,
) -> ApiResult<Json<FoundManyKeys>> {
    let FindManyKeys { texts, identities, client, namespace } = query;
    if texts.len() + identities.len() > FIND_MANY_MAX {
        return Err(ApiError::unprocessable(format!(
            "The limit is {FIND_MANY_MAX} texts and identities. Send the others in another request."
        )));
    }

    let filter = Filter { scope: actor.sees(), client, namespace };
    let mut searches = Vec::with_capacity(texts.len());
    for (index, text) in texts.iter().enumerate() {
        searches.push(SearchTerms::new(&format!("texts[{index}]"), text, &filter)?);
    }
    let identities = identities.iter().map(|text| identity(text)).collect::<ApiResult<_>>()?;

    let results = search(&admin, &filter, &Vec::from_iter(&searches)).await?;
    let keys = records::with_identities(&admin, &filter.scope, identities).await?;
    Ok(Json(FoundManyKeys { results, keys, now_us: admin.driver.moment().now }))
}
