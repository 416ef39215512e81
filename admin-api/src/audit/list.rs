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
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use futures_util::stream::try_unfold;
use latchkey_api::audit::{Action, AuditEntry, AuditPage, AuditQuery, Phase};
use latchkey_api::keys::IDENTITY_DIGITS_MIN;
use latchkey_api::keys::operations::BULK_MAX;
use latchkey_api::problem::Code;

use super::{CHUNK, days, page, read};
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::auth::{Proof, names};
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

/// Limits `query.before` to the end of the query's last day. Returns the start of its first day,
/// which is the lowest number to read.
fn narrow_to_days(query: &mut AuditQuery) -> ApiResult<u64> {
    let times = days::range(query.from.as_deref(), query.to.as_deref())?;
    if query.to.is_some() {
        query.before = Some(query.before.unwrap_or(u64::MAX).min(times.end));
    }
    Ok(times.start)
}

/// Whether `entry` passes the query's filters, and the reader's `scope` has all its namespaces.
pub(super) fn wanted(entry: &AuditEntry, query: &AuditQuery, scope: &Scope) -> bool {
    let is_in_scope = *scope == Scope::ALL || scope.covers(&Scope::of([&entry.namespaces]));

    is_in_scope
        && query
            .actor
            .as_ref()
            .is_none_or(|name| entry.actor == *name || entry.proposed_by.as_ref() == Some(name))
        && (query.people != Some(true) || is_decision_of_person(entry))
        && query.action.is_none_or(|action| entry.action == action)
        && query.subject.as_ref().is_none_or(|text| is_about(entry, text))
}

/// Whether `text` names the entry's subject, its label, or a word of its label.
fn is_about(entry: &AuditEntry, text: &str) -> bool {
    if let Some(subject) = &entry.subject {
        // Lists show only the first digits of an identity.
        let is_prefix = text.len() >= IDENTITY_DIGITS_MIN && subject.starts_with(text);
        if subject == text || is_prefix {
            return true;
        }
    }

    let Some(label) = &entry.label else { return false };
    let words = label.split(|character: char| !character.is_alphanumeric());
    words.chain([label.as_str()]).any(|word| !word.is_empty() && word.eq_ignore_ascii_case(text))
}

fn is_decision_of_person(entry: &AuditEntry) -> bool {
    let decides_nothing = matches!(
        entry.action.known(),
        Some(Action::Expire | Action::SeeBody | Action::SignIn | Action::SignOut)
    );
    !decides_nothing && !names::is_service(&entry.actor)
}

/// List the audit log, newest first
#[utoipa::path(
    get, path = "/audit", operation_id = "list_audit", tag = "audit", params(AuditQuery),
    responses((status = 200, body = AuditPage), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(mut query): QueryParams<AuditQuery>,
) -> ApiResult<Json<AuditPage>> {
    let oldest = narrow_to_days(&mut query)?;
    let limit = limit(&query, LIMIT)?;
    let scope = actor.sees();
    let is_grouped = query.grouped == Some(true);
    let scan_max = if is_grouped { GROUPED_SCAN_MAX } else { SCAN_MAX };

    let mut page = page::Page::default();
    let mut scanned = 0;
    let mut before = query.before;
    let mut last_phase = Phase::Intent;
    loop {
        let mut part = read(&admin, before, CHUNK).await?;
        part.retain(|entry| entry.number >= oldest);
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
            if wanted(&entry, &query, &scope) {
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
    QueryParams(mut query): QueryParams<AuditQuery>,
) -> ApiResult<impl IntoResponse> {
    let oldest = narrow_to_days(&mut query)?;
    let left = limit(&query, usize::MAX)?;
    let Some(slot) = admin.audit_exports.take(&actor.name, 1) else {
        let why = "Your last export is still running. Wait until it ends, or cancel it.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    };

    // If the store is unavailable, the response should say so.
    let first = read(&admin, query.before, CHUNK).await?;
    let scope = actor.sees();
    let proof = actor.proof;
    let export =
        Export { admin, query, scope, proof, oldest, left, next: Some(first), _slot: slot };
    let lines = Body::from_stream(try_unfold(export, Export::chunk));
    Ok(([(CONTENT_TYPE, "application/jsonl")], lines))
}

/// An export in progress. It holds one chunk of entries at a time.
struct Export {
    admin: Arc<Admin>,
    query: AuditQuery,
    scope: Scope,
    proof: Option<Proof>,
    /// The lowest number that is exported.
    oldest: u64,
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
            None => read(&self.admin, self.query.before, CHUNK)
                .await
                .map_err(|error| io::Error::other(error.detail))?,
        };
        entries.retain(|entry| entry.number >= self.oldest);

        if self.left == 0 {
            return Ok(None);
        }
        let Some(last) = entries.last() else { return Ok(None) };
        self.query.before = Some(last.number);

        let mut lines = String::new();
        for entry in
            entries.iter().filter(|entry| wanted(entry, &self.query, &self.scope)).take(self.left)
        {
            lines.push_str(&serde_json::to_string(entry).unwrap_or_default());
            lines.push('\n');
            self.left -= 1;
        }
        Ok(Some((lines, self)))
    }
}
