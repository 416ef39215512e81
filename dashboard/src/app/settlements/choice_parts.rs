//! Form helpers for step 2 of "Settle from file", where an operator explains the columns of a payment provider's
//! export: the options of a column dropdown, and the warning for a missing choice.

use latchkey_api::settlements::MissingChoice;
use leptos::prelude::*;

use super::Draft;
use crate::app::widgets::icons::{self, icon};
use crate::app::widgets::parts::live;
use crate::logic::settlements::advice;

/// The options of a list of columns. The first one, without a value, has the text `none`.
pub(super) fn column_options(none: &str, columns: &[String]) -> Vec<(String, String)> {
    let mut options = vec![(String::new(), none.to_owned())];
    options.extend(columns.iter().map(|column| (column.clone(), column.clone())));
    options
}

/// What to do, while the preview lacks `choice`.
pub(super) fn missing(draft: Draft, choice: MissingChoice) -> AnyView {
    let all = draft.of_preview(|preview| preview.missing.clone());
    live(move || {
        let text = all.get().contains(&choice.into()).then_some(advice(choice))?;
        Some(view! { <p class="missing">{icon(icons::WARN)}<span>{text}</span></p> })
    })
}
