//! Sends a CSV file for auditors one part at a time, so that it needs no limit.
//!
//! If a part cannot be read, the response breaks off. So a file that arrives without an error is complete.

use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::try_unfold;
use latchkey_api::problem::Code;
use latchkey_api::settlements::csv_line;
use latchkey_api::text::shown;

use crate::Admin;
use crate::auth::{Actor, Proof};
use crate::http::problem::{ApiError, ApiResult};
use crate::http::slots::Slot;

/// Without it, Excel does not read a file as UTF-8.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// An auditor may start both files at once.
const DOWNLOADS_MAX: usize = 2;

/// The content of a file.
pub(crate) trait Parts: Send + 'static {
    /// The names of the columns.
    const COLUMNS: &'static [&'static str];

    /// The next lines, which may be none. `None` after the last part.
    fn next(&mut self, admin: &Admin) -> impl Future<Output = ApiResult<Option<String>>> + Send;
}

/// One line, with its end. No cell becomes a formula or a second line, or moves a terminal's cursor.
pub(crate) fn line(cells: &[&str]) -> String {
    let escaped: Vec<String> = cells.iter().copied().map(shown).collect();
    let cells: Vec<&str> = escaped.iter().map(String::as_str).collect();
    csv_line(&cells, ',') + "\n"
}

/// The response with the whole file.
pub(crate) async fn start<P: Parts>(
    admin: Arc<Admin>,
    actor: &Actor,
    mut parts: P,
) -> ApiResult<Response> {
    let Some(slot) = admin.audit_exports.take(&actor.name, DOWNLOADS_MAX) else {
        let why = "Your other exports are still running. Wait until one ends, or cancel it.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    };
    // If the store is unavailable, the response should say so.
    let first_lines = parts.next(&admin).await?.unwrap_or_default();
    let beginning = Some(format!("{BYTE_ORDER_MARK}{}{first_lines}", line(P::COLUMNS)));
    let download = Download { admin, proof: actor.proof.clone(), beginning, parts, _slot: slot };
    let body = Body::from_stream(try_unfold(download, Download::next_text));
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], body).into_response())
}

struct Download<P> {
    admin: Arc<Admin>,
    /// How the reader signed in.
    proof: Option<Proof>,
    beginning: Option<String>,
    parts: P,
    _slot: Slot,
}

impl<P: Parts> Download<P> {
    async fn next_text(mut self) -> io::Result<Option<(String, Self)>> {
        if let Some(beginning) = self.beginning.take() {
            return Ok(Some((beginning, self)));
        }
        self.admin.access.check_reader(&self.admin.driver, self.proof.as_ref()).await?;
        let part = self.parts.next(&self.admin).await;
        let lines = part.map_err(|error| io::Error::other(error.detail))?;
        Ok(lines.map(|lines| (lines, self)))
    }
}
