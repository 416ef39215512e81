//! Texts that name commands and settings.

use leptos::prelude::*;

use crate::logic::words::split_at_code;

/// `text`, with a `code` element in place of each pair of backticks.
pub(crate) fn with_code(text: &str) -> AnyView {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((before, code, after)) = split_at_code(rest) {
        parts.push(before.to_owned().into_any());
        parts.push(view! { <code>{code.to_owned()}</code> }.into_any());
        rest = after;
    }

    parts.push(rest.to_owned().into_any());
    parts.into_any()
}
