//! The command line of 0.4.0 rejects a whole page if one of its causes is new to it.

use axum::http::HeaderMap;
use axum::http::header::USER_AGENT;
use latchkey_api::duplicates::{DuplicateCause, DuplicateEntry};

/// Gives `entry` a cause that the sender of `headers` knows.
pub(super) fn readable(mut entry: DuplicateEntry, headers: &HeaderMap) -> DuplicateEntry {
    let is_older =
        headers.get(USER_AGENT).is_some_and(|it| it.as_bytes().starts_with(b"latchkey-cli/0.4."));
    if is_older && entry.cause == DuplicateCause::NotDone {
        entry.cause = DuplicateCause::Release;
    }
    entry
}
