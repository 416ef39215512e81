//! Pagination of `GET /keys` with `cursor` and `next`, for scripts that were written for 0.1.0.
//!
//! A cursor is a key's place in the default order, not a number of keys. So a script that resolves
//! the keys of one page misses none on the next.

use latchkey_api::keys::list::KeyQuery;
use latchkey_api::keys::{KeySummary, is_identity};
use latchkey_api::problem::Code;

use crate::http::problem::{ApiError, ApiResult};

/// Generated clients expect `1.` and 64 digits. The zeros rule out cursors from a server of 0.1.0.
const START: &str = "1.00000000";

/// How many of the sorted `keys` were on the pages before the query's cursor, if it has one.
pub(crate) fn passed(keys: &[&KeySummary], query: &KeyQuery) -> ApiResult<Option<usize>> {
    let Some(cursor) = &query.cursor else { return Ok(None) };
    if query.page.is_some() || !has_default_order(query) {
        let why = "cursor: it does not work with page, sort or reverse. Use page instead.";
        return Err(ApiError::new(Code::BadRequest, why));
    }
    // After `1.`, a cursor has the form of an identity: 64 hexadecimal digits.
    if !cursor.starts_with(START) || !cursor.get(2..).is_some_and(is_identity) {
        let why = "This cursor is invalid, or from another version. Start again at the first page.";
        return Err(ApiError::new(Code::BadCursor, why));
    }
    Ok(Some(keys.partition_point(|key| cursor_of(key) <= *cursor)))
}

/// The cursor of the page that starts at `end`.
pub(crate) fn next(keys: &[&KeySummary], end: usize, query: &KeyQuery) -> Option<String> {
    let last = keys.get(..end)?.last()?;
    (end < keys.len() && has_default_order(query)).then(|| cursor_of(last))
}

fn has_default_order(query: &KeyQuery) -> bool {
    query.sort.is_none() && query.reverse != Some(true)
}

/// These texts sort in the list's default order: stuck keys first, then by age, then by identity.
/// Of the 64 digits, 8 are zeros, one says "not stuck", 16 are the time, and 39 are the start of
/// the identity.
fn cursor_of(key: &KeySummary) -> String {
    format!("{START}{}{:016x}{:.39}", u8::from(!key.stuck), key.created_at_us, key.identity)
}
