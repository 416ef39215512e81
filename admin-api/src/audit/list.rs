//! The admin API's handlers that list and export the audit log.
//!
//! An entry's number is its time in µs, and the log is read from the newest entry backwards. Each
//! change has two entries: an *intent* before it, and an *outcome* after it. A *bulk change* has
//! both for each of its keys, and a *grouped* page shows all of them as one entry.

use std::io;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use futures_util::stream::try_unfold;
use latchkey_api::audit::{AuditEntry, AuditPage, AuditQuery, Phase};
use latchkey_api::keys::operations::BULK_MAX;
use latchkey_api::problem::Code;

use super::filter::Filter;
use super::{CHUNK, page, read};
use crate::Admin;
use crate::auth::Proof;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::{QueryParams, within};
use crate::http::slots::Slot;

/// The default page size, and the largest.
const LIMIT: usize = 100;
const LIMIT_MAX: usize = 500;

/// How many entries are looked at for one page at most.
const SCAN_MAX: usize = 5_000;

/// The same for a grouped page. A provider's file that decides 3,000 keys has 6,000 entries.
const GROUPED_SCAN_MAX: usize = 10_000;

/// The requested number of entries, or `most` by default.
fn limit(query: &AuditQuery, most: usize) -> ApiResult<usize> {
    query.limit.map_or(Ok(most), |limit| within("limit", limit, LIMIT_MAX))
}

/// List the audit log, newest first
#[utoipa::path(
    get, path = "/audit", operation_id = "list_audit", tag = "audit", params(AuditQuery),
    responses((status = 200, body = AuditPage), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<AuditQuery>,
    headers: HeaderMap,
) -> ApiResult<Json<AuditPage>> {
    let filter = Filter::new(&admin, query.clone().into(), &headers, actor.sees()).await?;
    let limit = limit(&query, LIMIT)?;
    let is_grouped = query.grouped == Some(true);
    let scan_max = if is_grouped { GROUPED_SCAN_MAX } else { SCAN_MAX };

    let mut page = page::Page::default();
    let mut scanned = 0;
    let mut before = filter.start(query.before);
    let mut last_phase = Phase::Intent;
    loop {
        let mut part = read(&admin, before, CHUNK).await?;
        part.retain(|entry| entry.number >= filter.numbers.start);
        let ended = part.len() < CHUNK;

        for entry in part {
            // A bulk change writes all its intents, and then all its outcomes. If a page ended
            // between them, the intents on the next page would seem to have no outcomes. So the
            // scan may go on within a bulk change. As it reads backwards, an outcome after an
            // intent begins another change.
            let is_inside_bulk_change = is_grouped
                && entry.bulk
                && (entry.phase, last_phase) != (Phase::Outcome, Phase::Intent);
            // An entry that joins a group on the page takes no further place.
            let is_full = page.entries.len() == limit && page.group_of(&entry).is_none();
            let scan_limit = if is_inside_bulk_change { scan_max + 2 * BULK_MAX } else { scan_max };
            if is_full || scanned >= scan_limit {
                return Ok(Json(AuditPage { entries: page.entries, next: before }));
            }

            scanned += 1;
            before = Some(entry.number);
            last_phase = entry.phase;
            if filter.has(&entry) {
                page.add(entry, is_grouped);
            }
        }

        if ended {
            return Ok(Json(AuditPage { entries: page.entries, next: None }));
        }
    }
}

/// Export the audit log as JSON lines, newest first
///
/// You can run one export at a time.
#[utoipa::path(
    get, path = "/audit/export", tag = "audit", params(AuditQuery),
    responses(
        (status = 200, content_type = "application/jsonl", body = String),
        ApiError,
    ),
)]
pub(crate) async fn export(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<AuditQuery>,
    headers: HeaderMap,
) -> ApiResult<impl IntoResponse> {
    let filter = Filter::new(&admin, query.clone().into(), &headers, actor.sees()).await?;
    let left = limit(&query, usize::MAX)?;
    let Some(slot) = admin.audit_exports.take(&actor.name, 1) else {
        let why = "Your last export is still running. Wait until it ends, or cancel it.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    };

    // If the store is unavailable, the response should say so.
    let before = filter.start(query.before);
    let first = read(&admin, before, CHUNK).await?;
    let proof = actor.proof;
    let export = Export { admin, filter, proof, before, left, next: Some(first), _slot: slot };
    let lines = Body::from_stream(try_unfold(export, Export::chunk));
    Ok(([(CONTENT_TYPE, "application/jsonl")], lines))
}

/// An export in progress. It holds one chunk of entries at a time.
struct Export {
    admin: Arc<Admin>,
    filter: Filter,
    proof: Option<Proof>,
    /// The next chunk has the entries below this number.
    before: Option<u64>,
    /// How many more entries may be exported.
    left: usize,
    /// The first chunk, which was read before the response began, until it is sent.
    next: Option<Vec<AuditEntry>>,
    /// Counts against the user's limit of exports until it is dropped.
    _slot: Slot,
}

impl Export {
    /// The next lines, unless there are no more.
    async fn chunk(mut self) -> io::Result<Option<(String, Self)>> {
        self.admin.access.check_reader(&self.admin.driver, self.proof.as_ref()).await?;
        let mut entries = match self.next.take() {
            Some(first) => first,
            None => read(&self.admin, self.before, CHUNK)
                .await
                .map_err(|error| io::Error::other(error.detail))?,
        };
        entries.retain(|entry| entry.number >= self.filter.numbers.start);

        if self.left == 0 {
            return Ok(None);
        }
        let Some(last) = entries.last() else { return Ok(None) };
        self.before = Some(last.number);

        let mut lines = String::new();
        for entry in entries.iter().filter(|entry| self.filter.has(entry)).take(self.left) {
            lines.push_str(&serde_json::to_string(entry).unwrap_or_default());
            lines.push('\n');
            self.left -= 1;
        }
        Ok(Some((lines, self)))
    }
}
