//! The fields that say how to read the file. Each change asks for a new preview.

use latchkey_api::settle::SettleChoices;
use leptos::prelude::*;

use super::super::parts::live;
use super::super::{act, fields};
use super::Draft;
use crate::logic::settle::{MEANINGS, NAMES, decide, meaning};
use crate::logic::words;

pub(super) fn fields(it: Draft) -> AnyView {
    let columns = it.preview.with_untracked(|it| it.as_ref().map(|it| it.columns.clone()));
    let columns = columns.unwrap_or_default();
    let slots = columns.iter().map(|it| format!("{{{it}}}")).collect::<Vec<_>>().join(" ");
    let mut options = vec![(String::new(), "None: all lines mean the same".to_owned())];
    options.extend(columns.into_iter().map(|it| (it.clone(), it)));
    let text = |label, field: fn(&mut SettleChoices) -> &mut String| {
        // A response must not replace what you are typing.
        let value = Memo::new(move |_| field(&mut it.choices.get()).clone());
        fields::filter(
            label,
            move || value.get(),
            move |text| it.choices.update(|it| *field(it) = text),
        )
    };
    let by = move || {
        it.choices
            .with(|choices| NAMES.iter().find(|it| it.0 == choices.by).map(|it| it.1.to_owned()))
    };
    let set_by = move |text: String| {
        let by = NAMES.iter().find(|it| it.1 == text).map(|it| it.0);
        it.choices.update(|it| it.by = by.unwrap_or_default());
    };
    let column = move || it.choices.with(|it| it.column.clone()).unwrap_or_default();
    let set_column = move |text| {
        it.choices
            .update(|it| (it.column, it.paid, it.unpaid) = (Some(text), Vec::new(), Vec::new()));
    };
    let values = Memo::new(move |_| it.preview.with(|it| it.as_ref().map(|it| it.values.clone())));
    let values = move || {
        values
            .get()
            .into_iter()
            .flatten()
            .map(|(text, lines)| value(it, text, lines))
            .collect_view()
    };
    view! {
        <div class="settle" on:change=move |_| it.ask()>
            <p class="faint">"Use these columns in the templates and in the response: "<code>{slots}</code></p>
            <fieldset id="settle-keys">
                <legend>"Which key is each line about?"</legend>
                <div class="filters">
                    {fields::choice("Compare", NAMES.map(|it| (it.1.to_owned(), it.1.to_owned())).into(),
                        move || by().unwrap_or_default(), set_by)}
                    {text("With this template", |it| &mut it.template)}
                    {text("Only this client (optional)", |it| &mut it.client)}
                    {text("Only this rule (optional)", |it| &mut it.rule)}
                </div>
            </fieldset>
            <fieldset id="settle-values">
                <legend>"What does the provider say?"</legend>
                <div class="filters">{fields::choice("Column", options, column, set_column)}{live(values)}</div>
            </fieldset>
            {act::supplied_fields(it.supplied, "Result for paid keys")}
        </div>
    }
    .into_any()
}

fn value(it: Draft, value: String, lines: usize) -> AnyView {
    let shown = if value.is_empty() { "(empty)" } else { &value };
    let label = format!("{shown}: {}", words::many(lines as u64, "line"));
    let chosen = it.choices.with_untracked(|it| meaning(it, &value));
    let options =
        MEANINGS.map(|text| view! { <option value=text selected=text == chosen>{text}</option> });
    let name = value.clone();
    let change =
        move |event| it.choices.update(|it| decide(it, &value, &event_target_value(&event)));
    view! {
        <label class="field">
            <span>{label}</span>
            <select data-value=name on:change=change>{options.collect_view()}</select>
        </label>
    }
    .into_any()
}
