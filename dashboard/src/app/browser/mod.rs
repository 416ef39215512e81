//! What pages need from the browser: its document, its URL, requests and timers.
//!
//! Nothing here knows a widget or a page.

pub(crate) mod activity;
pub(crate) mod dom;
pub(crate) mod fetch;
pub(crate) mod location;
pub(crate) mod poll;
pub(crate) mod send_once;
