//! The list of requests that may have run twice, and its CSV file. An entry is *checked* once an
//! operator has looked it up at the provider, and has marked it so.

pub(crate) mod check;
mod entries;
pub(crate) mod file;

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::duplicates::{DuplicatePage, DuplicateQuery, Unchecked};
use latchkey_api::problem::Code;
use latchkey_state::duplicates::{List, id_of, name_of};
use latchkey_state::{Name, StoreError};

use crate::Admin;
use crate::audit::days;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use entries::{AFTER_RELEASE, MAY_HAVE_RUN_TWICE, Reader, is_wanted, view};

/// The most entries of a page.
const PAGE: usize = 100;

/// How many entries are read for one response at most.
const SCAN_MAX: usize = 5_000;

/// List requests that may have run twice, newest first
///
/// Entries stay as long as the audit log. Retries that ran after a release are a separate list.
#[utoipa::path(
    get, path = "/duplicates", operation_id = "list_duplicates", tag = "audit", params(DuplicateQuery),
    responses((status = 200, body = DuplicatePage), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<DuplicateQuery>,
) -> ApiResult<Json<DuplicatePage>> {
    let list = if query.after_release == Some(true) { AFTER_RELEASE } else { MAY_HAVE_RUN_TWICE };
    let mut reader = Reader::new(list, &days::range(query.from.as_deref(), query.to.as_deref())?);
    if let Some(id) = &query.before {
        let invalid =
            || ApiError::new(Code::BadRequest, "before: invalid id. Use `next` of a page.");
        reader.skip_to(name_of(id).ok_or_else(invalid)?);
    }

    let scope = actor.sees();
    let mut page = DuplicatePage::default();
    let mut scanned = 0;
    let mut last_name = None;
    while let Some(chunk) = reader.next_chunk(&admin).await? {
        for listed in chunk {
            if page.entries.len() == PAGE || scanned == SCAN_MAX {
                page.next = last_name.map(id_of);
                return Ok(Json(page));
            }
            scanned += 1;
            last_name = Some(listed.name);
            match listed.duplicate {
                Some(duplicate) if is_wanted(&duplicate, &query, &scope) => {
                    page.entries.push(view(listed.name, duplicate));
                }
                Some(_) => {}
                None => page.unreadable += 1,
            }
        }
    }
    Ok(Json(page))
}

/// How many entries of `lists` in `scope` were not checked yet.
pub(crate) async fn unchecked(
    admin: &Admin,
    scope: &Scope,
    lists: &'static [List],
) -> Result<Unchecked, StoreError> {
    let (names, is_cut) = unchecked_names(admin, scope, lists).await?;
    Ok(Unchecked { count: names.len() as u64, is_cut })
}

/// The names of the unchecked entries of `lists` in `scope`. The boolean is true if the scan has
/// stopped at [`SCAN_MAX`], so that older entries are missing.
pub(crate) async fn unchecked_names(
    admin: &Admin,
    scope: &Scope,
    lists: &'static [List],
) -> Result<(Vec<Name>, bool), StoreError> {
    let query = DuplicateQuery { checked: Some(false), ..DuplicateQuery::default() };
    let mut reader = Reader::new(lists, &(0..u64::MAX));
    let mut scanned = 0;
    let mut names = Vec::new();

    while let Some(chunk) = reader.next_chunk(admin).await? {
        if scanned >= SCAN_MAX {
            return Ok((names, true));
        }
        scanned += chunk.len();
        for listed in chunk {
            if listed.duplicate.is_some_and(|duplicate| is_wanted(&duplicate, &query, scope)) {
                names.push(listed.name);
            }
        }
    }
    Ok((names, false))
}
