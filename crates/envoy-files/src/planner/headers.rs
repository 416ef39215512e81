//! Decides which headers Envoy has to remove, because a caller could pose as another client with
//! them.

use std::collections::BTreeSet;

use latchkey_core::config::Rule;

use super::scope::Scope;
use crate::checks::{headers_to_remove, is_written_by_filter};

/// The headers that name the clients of these `rules`, and that callers must not send.
/// `has_proxy` says whether the user has named a proxy that overwrites a header.
pub(crate) fn forgeable_headers<'r>(
    scope: &Scope<'_>,
    rules: impl IntoIterator<Item = &'r Rule>,
    has_proxy: impl Fn(&str) -> bool,
) -> BTreeSet<&'r str> {
    let mut headers = BTreeSet::new();
    for rule in rules {
        for manager in &scope.managers {
            headers.extend(headers_to_remove(&manager.filters, rule));
        }
    }
    headers.retain(|header| !(has_proxy(header) && may_come_from_proxy(scope, header)));
    headers
}

/// Whether a proxy may set the header. If a filter writes it, a caller whom that filter skips could
/// send it instead.
pub(crate) fn may_come_from_proxy(scope: &Scope<'_>, header: &str) -> bool {
    scope.managers.iter().all(|manager| !is_written_by_filter(&manager.filters, header))
}
