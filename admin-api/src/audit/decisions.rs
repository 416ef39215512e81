//! The admin API's export of the audit log as a CSV file.
//!
//! The log has two entries for each change: an *intent* before it, and an *outcome* after it. The
//! file has one line for both.

use std::collections::HashSet;
use std::sync::Arc;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use latchkey_api::Named as _;
use latchkey_api::audit::{Action, AuditCsvQuery, AuditEntry, Phase};
use latchkey_api::keys::doubts;
use latchkey_core::time::{HOUR_US, StoreTime};

use super::CHUNK;
use super::download::{self, Parts};
use super::filter::Filter;
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::time_text::date_and_time;

/// An intent at 23:59:59 can have its outcome on the next day, and would look unfinished without
/// it. The export reads backwards, so it starts this long after the last day, in µs.
const OUTCOME_DELAY_MAX_US: u64 = HOUR_US;

/// Export the audit log as CSV, newest first
///
/// The file has one line for each decision, and is never cut.
#[utoipa::path(
    get, path = "/audit/csv", operation_id = "export_audit_csv", tag = "audit", params(AuditCsvQuery),
    responses((status = 200, content_type = "text/csv", body = String), ApiError),
)]
pub(crate) async fn export(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<AuditCsvQuery>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let filter = Filter::new(&admin, query, &headers, actor.sees()).await?;
    let decisions = Decisions {
        before: filter.numbers.end.checked_add(OUTCOME_DELAY_MAX_US),
        filter,
        ended_intents: HashSet::new(),
    };
    download::start(admin, &actor, decisions).await
}

/// An export in progress. It reads the log from the newest entry to the oldest.
struct Decisions {
    filter: Filter,
    /// The number of the last entry that was read.
    before: Option<u64>,
    /// The intents that are still to be read, and whose outcome was read already.
    ended_intents: HashSet<u64>,
}

impl Parts for Decisions {
    const COLUMNS: &'static [&'static str] = &[
        "Time (UTC)",
        "User",
        "Proposed by",
        "Action",
        "Result",
        "Reason",
        "Label",
        "Client",
        "Rule",
        "Upstream key",
        "Namespaces",
        "Subject",
        "Recorded status",
        "Forced",
        "Overridden doubts",
        "Kept for days",
        "Address",
        "Request",
    ];

    async fn next(&mut self, admin: &Admin) -> ApiResult<Option<String>> {
        let log = admin.driver.side_data().audit_entries();
        let mut rows = log.latest(self.before, CHUNK).await?;
        rows.retain(|(number, _)| *number >= self.filter.numbers.start);
        if rows.is_empty() {
            return Ok(None);
        }

        let mut lines = String::new();
        for (number, text) in rows {
            self.before = Some(number);
            // The log is read backwards, so an outcome comes before its intent. An intent gets a
            // line only if it has no outcome.
            let has_outcome = self.ended_intents.remove(&number);
            let needs_line = !has_outcome && self.filter.numbers.contains(&number);
            let Ok(entry) = serde_json::from_str::<AuditEntry>(&text) else {
                if needs_line {
                    lines.push_str(&unreadable_line(number));
                }
                continue;
            };

            self.ended_intents.extend(entry.intent);
            if needs_line && self.filter.has(&entry) {
                lines.push_str(&line(&entry));
            }
        }
        Ok(Some(lines))
    }
}

fn line(entry: &AuditEntry) -> String {
    let (client, rule, upstream_key) = match (&entry.key, &entry.expired_key) {
        (Some(key), _) => (key.client.as_str(), key.rule.as_str(), key.upstream_key.as_str()),
        (None, Some(key)) => (key.client.as_str(), key.rule.as_str(), key.upstream_key.as_str()),
        (None, None) => ("", "", ""),
    };
    let overridden: Vec<_> = doubts::kinds(&entry.despite).iter().map(|kind| kind.name()).collect();
    download::line(&[
        &date_and_time(entry.at_us),
        &entry.actor,
        entry.proposed_by.as_deref().unwrap_or_default(),
        // Operators know this action as "delete".
        if entry.action == Action::Forget { "delete" } else { entry.action.name() },
        result(entry),
        &entry.reason,
        entry.label.as_deref().unwrap_or_default(),
        client,
        rule,
        upstream_key,
        &entry.namespaces.join(" "),
        entry.subject.as_deref().unwrap_or_default(),
        &entry.status.map(|status| status.to_string()).unwrap_or_default(),
        if entry.force { "yes" } else { "no" },
        &overridden.join(" "),
        &entry.keep_days.map(|days| days.to_string()).unwrap_or_default(),
        &entry.address,
        &entry.request,
    ])
}

fn result(entry: &AuditEntry) -> &'static str {
    match (entry.phase, entry.outcome) {
        (Phase::Intent, _) => "unknown",
        (Phase::Outcome, Some(outcome)) => outcome.name(),
        (Phase::Outcome, None) if entry.action == Action::Expire => "undecided",
        (Phase::Outcome, None) => "done",
    }
}

/// The file must not hide that an entry exists.
fn unreadable_line(number: u64) -> String {
    let time = date_and_time(StoreTime(number));
    let why = "This entry is damaged, or a newer version wrote it. Run `latchkey audit verify`.";
    let mut cells = vec![time.as_str(), "", "", "", "unreadable", why];
    cells.resize(Decisions::COLUMNS.len(), "");
    download::line(&cells)
}
