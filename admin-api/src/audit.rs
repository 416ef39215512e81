//! The audit log: an intent before each change, and its outcome after it.

use std::io;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use futures_util::stream::try_unfold;
use latchkey_api::audit::{Action, AuditEntry, AuditPage, AuditQuery, Phase};
use latchkey_api::keys::operations;
use latchkey_api::keys::operations::{BULK_MAX, REASON_MAX};
use latchkey_api::problem::Code;
use latchkey_state::Driver;

use crate::Admin;
use crate::auth::extract::{QueryParams, Viewer};
use crate::auth::scope::Scope;
use crate::auth::{Actor, Proof};
use crate::deprecated::command_line;
use crate::http::problem::{ApiResult, Refusal};
use crate::http::slots::Slot;
use crate::keys::find::DIGITS_MIN;

pub(crate) mod audited;
mod chain;
mod link;
mod page;
mod report;
mod snapshot;
mod trim;
mod verify;
mod vouch;

pub use chain::AuditLog;
pub use report::{Flaw, FlawKind, Integrity, Uncovered, Verified};
pub use verify::VerifyOptions;

const LIMIT: usize = 100;
const LIMIT_MAX: usize = 500;

/// How many entries are looked at for one page at most.
const SCAN_MAX: usize = 5_000;

/// The same for a page with groups. A settlement of 3,000 keys has 6,000 entries.
const GROUPED_SCAN_MAX: usize = 10_000;

/// How many are read from the store at once.
const CHUNK: usize = 500;

/// An intent of `actor`'s, to be filled in.
pub fn entry(driver: &Driver, actor: &Actor, action: Action) -> AuditEntry {
    AuditEntry {
        number: 0,
        at_us: driver.moment().now.0,
        phase: Phase::Intent,
        intent: None,
        action,
        actor: actor.name.clone(),
        proposed_by: None,
        namespaces: actor.sees().list(),
        address: actor.address.clone(),
        request: actor.request.clone(),
        reason: String::new(),
        subject: None,
        label: None,
        seen: None,
        force: false,
        despite: Vec::new(),
        status: None,
        response: None,
        keep_days: None,
        expired_key: None,
        outcome: None,
        bulk: false,
        outcomes: Vec::new(),
    }
}

/// The reason in `text`, if it is valid.
pub(super) fn reason(text: &str) -> ApiResult<&str> {
    operations::reason(text).ok_or_else(|| {
        let why = format!("reason: write 1 to {REASON_MAX} characters on one line.");
        Refusal::new(Code::Unprocessable, why)
    })
}

/// The requested number of entries, or `most` by default.
fn limit(query: &AuditQuery, most: usize) -> ApiResult<usize> {
    match query.limit {
        None => Ok(most),
        Some(limit) if (1..=LIMIT_MAX).contains(&limit) => Ok(limit),
        Some(limit) => {
            let why = format!("limit: {limit} is out of range. Use 1 to {LIMIT_MAX}.");
            Err(Refusal::new(Code::BadRequest, why))
        }
    }
}

/// Up to `limit` entries below `before`, the latest first.
pub(super) async fn read(
    admin: &Admin,
    before: Option<u64>,
    limit: usize,
) -> ApiResult<Vec<AuditEntry>> {
    let mut read = Vec::new();
    let mut before = before;
    while read.len() < limit {
        let part = admin.driver.log(before, CHUNK.min(limit - read.len())).await?;
        let Some((last, _)) = part.last() else { break };
        before = Some(*last);
        for (number, text) in part {
            match serde_json::from_str::<AuditEntry>(&text) {
                Ok(entry) => read.push(AuditEntry { number, ..entry }),
                Err(error) => {
                    tracing::error!(number, %error, "an audit entry cannot be understood")
                }
            }
        }
    }
    Ok(read)
}

fn wanted(entry: &AuditEntry, query: &AuditQuery, scope: &Scope) -> bool {
    // Lists show only the first digits of an identity.
    let is_about = |asked: &String| {
        let fits = |it: &String| it == asked || asked.len() >= DIGITS_MIN && it.starts_with(asked);
        let is_label = |label: &String| {
            let words = label.split(|it: char| !it.is_alphanumeric());
            words.chain([label.as_str()]).any(|it| !it.is_empty() && it.eq_ignore_ascii_case(asked))
        };
        entry.subject.as_ref().is_some_and(fits) || entry.label.as_ref().is_some_and(is_label)
    };
    (*scope == Scope::ALL || scope.covers(&Scope::of([&entry.namespaces])))
        && query
            .actor
            .as_ref()
            .is_none_or(|it| entry.actor == *it || entry.proposed_by.as_ref() == Some(it))
        && query.action.is_none_or(|action| entry.action == action)
        && query.subject.as_ref().is_none_or(is_about)
}

/// List the audit log, newest first
#[utoipa::path(
    get, path = "/audit", operation_id = "list_audit", tag = "audit", params(AuditQuery),
    responses((status = 200, body = AuditPage), Refusal),
)]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<AuditQuery>,
    headers: HeaderMap,
) -> ApiResult<Json<AuditPage>> {
    let (limit, scope) = (limit(&query, LIMIT)?, actor.sees());
    let is_grouped = query.grouped == Some(true);
    let scan_max = if is_grouped { GROUPED_SCAN_MAX } else { SCAN_MAX };
    let (mut page, mut scanned, mut before) = (page::Page::default(), 0, query.before);
    let mut last_phase = Phase::Intent;
    loop {
        let part = read(&admin, before, CHUNK).await?;
        let ended = part.len() < CHUNK;
        for entry in part {
            // If a page ended between a bulk's outcomes and its intents, these would seem to have none.
            let is_inside = is_grouped
                && entry.bulk
                && (entry.phase, last_phase) != (Phase::Outcome, Phase::Intent);
            let is_full = page.entries.len() == limit && page.group_of(&entry).is_none();
            if is_full || scanned >= scan_max + if is_inside { 2 * BULK_MAX } else { 0 } {
                return Ok(Json(AuditPage { entries: page.entries, next: before }));
            }
            (scanned, before, last_phase) = (scanned + 1, Some(entry.number), entry.phase);
            if wanted(&entry, &query, &scope) && command_line::can_read(&headers, entry.action) {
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
        Refusal,
    ),
)]
pub(super) async fn export(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<AuditQuery>,
) -> ApiResult<impl IntoResponse> {
    let left = limit(&query, usize::MAX)?;
    let Some(slot) = admin.exports.take(&actor.name, 1) else {
        let why = "Your last export is still running. Wait until it ends, or cancel it.";
        return Err(Refusal::new(Code::TooManyRequests, why));
    };
    // If the store is unavailable, the response should say so.
    let first = read(&admin, query.before, CHUNK).await?;
    let (scope, proof) = (actor.sees(), actor.proof);
    let export = Export { admin, query, scope, proof, left, next: Some(first), _slot: slot };
    let lines = Body::from_stream(try_unfold(export, Export::chunk));
    Ok(([(CONTENT_TYPE, "application/jsonl")], lines))
}

/// An export in progress. It holds one chunk of entries at a time.
struct Export {
    admin: Arc<Admin>,
    query: AuditQuery,
    scope: Scope,
    proof: Option<Proof>,
    left: usize,
    next: Option<Vec<AuditEntry>>,
    _slot: Slot,
}

impl Export {
    /// The next lines, unless there are no more.
    async fn chunk(mut self) -> io::Result<Option<(String, Self)>> {
        self.admin.access.check_reader(&self.admin.driver, self.proof.as_ref()).await?;
        let entries = match self.next.take() {
            Some(first) => first,
            None => read(&self.admin, self.query.before, CHUNK)
                .await
                .map_err(|refusal| io::Error::other(refusal.detail))?,
        };
        let Some(last) = entries.last().filter(|_| self.left > 0) else { return Ok(None) };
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
