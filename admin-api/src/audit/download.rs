//! Sends a CSV file for auditors one part at a time, so that it needs no limit.
//!
//! If a part cannot be read, the response breaks off. So a file that arrives without an error is
//! complete.

use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::try_unfold;
use latchkey_api::csv::{BYTE_ORDER_MARK, FORMULA_STARTS, csv_line};
use latchkey_api::problem::Code;
use latchkey_api::text::shown;

use crate::Admin;
use crate::auth::{Actor, Proof};
use crate::http::problem::{ApiError, ApiResult};
use crate::http::slots::Slot;

/// The most downloads of one user at a time. An auditor may want the audit log and the list of
/// duplicates at once.
const DOWNLOADS_MAX: usize = 2;

/// Excel shows a longer number as 1.2E+11, and saves it like that.
const DIGITS_MAX: usize = 11;

/// The content of a file.
pub(crate) trait Parts: Send + 'static {
    /// The names of the columns.
    const COLUMNS: &'static [&'static str];

    /// The next lines, which may be none. `None` after the last part.
    fn next(&mut self, admin: &Admin) -> impl Future<Output = ApiResult<Option<String>>> + Send;
}

/// One line, with its end. No cell becomes a formula or a second line, or moves a terminal's
/// cursor.
pub(crate) fn line(cells: &[&str]) -> String {
    let escaped: Vec<String> = cells.iter().copied().map(as_text).collect();
    let cells: Vec<&str> = escaped.iter().map(String::as_str).collect();
    csv_line(&cells, ',') + "\n"
}

/// CSV cannot say that a cell is text, and a spreadsheet ignores quotes. So a text that a
/// spreadsheet would change gets a leading `'`. A text that begins with `'` gets one too, so a
/// program can always remove one.
fn as_text(cell: &str) -> String {
    let text = shown(cell);
    let content = text.trim();
    let is_formula = content.starts_with(FORMULA_STARTS);
    if is_formula
        || text.starts_with('\'')
        || is_changed_as_number(content)
        || is_like_date(content)
    {
        format!("'{text}")
    } else {
        text
    }
}

/// Whether a spreadsheet would read `text` as a number, and write it differently. `0042`, `1.50`
/// and `12e3` would change. `7012` stays as it is.
fn is_changed_as_number(text: &str) -> bool {
    if is_digits(text) {
        return text.len() > DIGITS_MAX || (text.len() > 1 && text.starts_with('0'));
    }
    // Rust also reads "inf" and "NaN" as numbers.
    let has_digit = text.bytes().any(|byte| byte.is_ascii_digit());
    has_digit && text.replace(',', ".").parse::<f64>().is_ok()
}

/// For example `2026-11` or `3/4`.
fn is_like_date(text: &str) -> bool {
    let parts: Vec<&str> = text.split(['-', '/', '.']).collect();
    (2..=3).contains(&parts.len()) && parts.iter().all(|part| is_digits(part) && part.len() <= 4)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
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
    /// The header line and the first part, until they are sent.
    beginning: Option<String>,
    parts: P,
    /// Counts against the user's limit of downloads until it is dropped.
    _slot: Slot,
}

impl<P: Parts> Download<P> {
    async fn next_text(mut self) -> io::Result<Option<(String, Self)>> {
        if let Some(beginning) = self.beginning.take() {
            return Ok(Some((beginning, self)));
        }
        // Break off if the reader's token has ended meanwhile.
        self.admin.access.check_reader(&self.admin.driver, self.proof.as_ref()).await?;
        let part = self.parts.next(&self.admin).await;
        let lines = part.map_err(|error| io::Error::other(error.detail))?;
        Ok(lines.map(|lines| (lines, self)))
    }
}

#[cfg(test)]
mod tests {
    use super::line;

    #[test]
    fn no_formula_follows_a_semicolon() {
        assert_eq!(line(&["x;=1+1;y; @z"]), "\"x\\u{3b}=1+1;y\\u{3b} @z\"\n");
    }

    #[test]
    fn only_a_text_that_a_spreadsheet_would_change_gets_an_apostrophe() {
        let formulas = ["=1+1", " =A1", "@sum", "+4917012345", "-12", "'quoted"];
        let numbers = ["0042", "123456789012345678", "1.50", "12e3", "2026-11", "3/4"];
        for text in formulas.into_iter().chain(numbers) {
            assert_eq!(line(&[text]), format!("'{text}\n"));
        }
        for text in ["", "0", "7012", "order-7", "inf", "127.0.0.1", "2026-11-30 14:02:11"] {
            assert_eq!(line(&[text]), format!("{text}\n"));
        }
    }
}
