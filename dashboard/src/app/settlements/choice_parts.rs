//! Form helpers for step 2 of "Settle from file", where an operator explains the columns of a
//! payment provider's export: the options of a column dropdown, and the warning for a missing
//! choice.

use latchkey_api::settlements::MissingChoice;
use leptos::prelude::*;

use super::Draft;
use crate::app::widgets::fields::Choice;
use crate::app::widgets::icons;
use crate::app::widgets::icons::Icon;
use crate::app::widgets::live::live;
use crate::logic::settlements::advice;

/// The options of a list of columns. The first one, without a value, has the text `none`.
pub(super) fn column_options(none: &str, columns: &[String]) -> Vec<Choice> {
    let mut options = vec![Choice::new("", none)];
    options.extend(columns.iter().map(|column| Choice::plain(column)));
    options
}

/// What to do, while the preview lacks `choice`.
#[component]
pub(super) fn MissingWarning(draft: Draft, choice: MissingChoice) -> impl IntoView {
    let all = draft.of_preview(|preview| preview.missing.clone());
    live(move || {
        let text = all.get().contains(&choice.into()).then_some(advice(choice))?;
        Some(view! { <p class="missing"><Icon paths=icons::WARN /><span>{text}</span></p> })
    })
}
