//! Exports the list of requests that may have run twice as a CSV file.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use latchkey_api::duplicates::{DuplicateCause, DuplicateEntry, DuplicateQuery};
use latchkey_core::time::StoreTime;
use latchkey_state::duplicates::List;

use super::entries::{AFTER_RELEASE, MAY_HAVE_RUN_TWICE, Reader, is_wanted, view};
use crate::Admin;
use crate::audit::days;
use crate::audit::download::{self, Parts};
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::time_text::date_and_time;

/// Export requests that may have run twice as CSV
///
/// The retries that ran after a release come last. The file is never cut.
#[utoipa::path(
    get, path = "/duplicates/csv", operation_id = "export_duplicates", tag = "audit", params(DuplicateQuery),
    responses((status = 200, content_type = "text/csv", body = String), ApiError),
)]
pub(crate) async fn export(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<DuplicateQuery>,
) -> ApiResult<Response> {
    let times = days::range(query.from.as_deref(), query.to.as_deref())?;
    let lists: &[&[List]] = match query.after_release {
        None => &[MAY_HAVE_RUN_TWICE, AFTER_RELEASE],
        Some(false) => &[MAY_HAVE_RUN_TWICE],
        Some(true) => &[AFTER_RELEASE],
    };
    let readers = lists.iter().map(|list| Reader::new(list, &times)).collect();
    let file = File { readers, query, scope: actor.sees() };
    download::start(admin, &actor, file).await
}

struct File {
    /// The lists that are not finished.
    readers: VecDeque<Reader>,
    query: DuplicateQuery,
    scope: Scope,
}

impl Parts for File {
    const COLUMNS: &'static [&'static str] = &[
        "Time (UTC)",
        "List",
        "Cause",
        "Label",
        "Client",
        "Rule",
        "Upstream key",
        "First sent (UTC)",
        "Checked by",
        "Checked (UTC)",
        "Note",
        "Namespace",
        "Request",
        "Identity",
        "Entry",
    ];

    /// The next lines of the file, which can be none at all. `None` once all lists are finished.
    async fn next(&mut self, admin: &Admin) -> ApiResult<Option<String>> {
        let Some(reader) = self.readers.front_mut() else { return Ok(None) };
        let mut lines = String::new();
        let Some(chunk) = reader.next_chunk(admin).await? else {
            self.readers.pop_front();
            return Ok(Some(lines));
        };
        for listed in chunk {
            match listed.duplicate {
                Some(duplicate) if is_wanted(&duplicate, &self.query, &self.scope) => {
                    lines.push_str(&line(&view(listed.name, duplicate)));
                }
                Some(_) => {}
                None => lines.push_str(&unreadable_line(listed.at)),
            }
        }
        Ok(Some(lines))
    }
}

fn line(entry: &DuplicateEntry) -> String {
    let is_after_release =
        matches!(entry.cause.known(), Some(DuplicateCause::Release | DuplicateCause::NotDone));
    let (checked_by, checked_at, note) = match &entry.check {
        Some(check) => (check.actor.as_str(), date_and_time(check.at_us), check.note.as_str()),
        None => ("", String::new(), ""),
    };
    download::line(&[
        &date_and_time(entry.at_us),
        if is_after_release { "Ran after a release" } else { "May have run twice" },
        entry.cause_label(),
        &entry.label,
        &entry.client,
        &entry.rule,
        &entry.upstream_key,
        &date_and_time(entry.created_at_us),
        checked_by,
        &checked_at,
        note,
        &entry.namespace,
        &entry.earlier_request_id.as_ref().map_or_else(
            || entry.request_id.clone(),
            |earlier| format!("{earlier} {}", entry.request_id),
        ),
        &entry.identity,
        &entry.id,
    ])
}

/// A line for an entry that cannot be parsed. The file must not hide that the entry exists.
fn unreadable_line(at: StoreTime) -> String {
    let time = date_and_time(at);
    let why = "This entry is damaged, or a newer version wrote it";
    let mut cells = vec![time.as_str(), "Unreadable", why];
    cells.resize(File::COLUMNS.len(), "");
    download::line(&cells)
}
