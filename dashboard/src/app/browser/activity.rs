//! Detects user activity, so that an idle tab does not keep its session alive.

use std::cell::Cell;

use leptos::prelude::*;

use super::dom;

/// How long you count as active after an input, in ms. Pages poll more often than this, so some
/// request reports each input.
const ACTIVE_MS: u64 = 60_000;

thread_local! {
    /// When the last input was, in ms since the Unix epoch.
    static LAST_MS: Cell<u64> = const { Cell::new(0) };
}

/// Records the time of each input, as long as the page is open. Focus and clicks count, because a
/// screen reader may cause no other events.
pub(crate) fn follow() {
    LAST_MS.set(dom::now_ms());
    for event in ["click", "focusin", "keydown", "pointermove", "wheel"] {
        window_event_listener_untyped(event, |_| LAST_MS.set(dom::now_ms()));
    }
}

pub(crate) fn is_idle() -> bool {
    dom::now_ms().saturating_sub(LAST_MS.get()) > ACTIVE_MS
}
