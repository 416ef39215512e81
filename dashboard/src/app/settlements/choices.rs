//! Step 2 of deciding stuck keys from a payment provider's export: the operator says what the
//! file's columns and values mean. Each change asks the server for a new preview.

use latchkey_api::settlements::{LineSelection, MatchBy, MissingChoice, SettleChoices, TypeColumn};
use leptos::prelude::*;

use super::choice_parts::{MissingWarning, column_options};
use super::draft::Problem;
use super::encoding::EncodingField;
use super::times::TimeFields;
use super::{Draft, table};
use crate::app::keys::actions::ResultFields;
use crate::app::widgets::fields::{Choice, SelectField, TextField};
use crate::app::widgets::live::live;
use crate::logic::settlements::{
    MEANINGS, NAMES, Step, decide, meaning, set_result_column, set_selected, template_of,
};
use crate::logic::words;

/// The fields for a file with these columns.
#[component]
pub(super) fn MeaningStep(
    draft: Draft,
    /// The names of the file's columns.
    columns: Vec<String>,
) -> impl IntoView {
    let has_preview = Memo::new(move |_| draft.current().is_some());
    view! {
        <div
            class="settle"
            id="settle-choices"
            aria-busy=move || draft.busy.get().to_string()
            on:change=move |_| draft.refresh_preview()
        >
            <SheetField draft />
            <OrderFields draft columns=columns.clone() />
            <MeaningFields draft columns=columns.clone() />
            <TypeFields draft columns=columns.clone() />
            <TimeFields draft columns=columns.clone() />
            <DeveloperFields draft columns />
            <Problem draft step=Step::Meaning />
            <EncodingField draft step=Step::Meaning />
            {live(move || draft.current().map(|preview| table::counts(&preview)))}
            <div class="buttons start">
                <button type="button" on:click=move |_| draft.go_to(Step::File)>"Back"</button>
                <button
                    type="button"
                    class="primary"
                    disabled=move || !has_preview.get()
                    on:click=move |_| draft.go_to(Step::Confirm)
                >
                    "Show the table"
                </button>
            </div>
        </div>
    }
}

/// A text input for the `field` of the operator's choices.
fn text_field(
    draft: Draft,
    label: &'static str,
    field: fn(&mut SettleChoices) -> &mut String,
) -> AnyView {
    // Each preview sets all choices again. The memo passes on only real changes, so that a preview
    // does not replace what you are typing.
    let value = Memo::new(move |_| field(&mut draft.choices.get()).clone());
    let set = move |text| draft.choices.update(|choices| *field(choices) = text);
    view! { <TextField label value=move || value.get() on_change=set /> }.into_any()
}

/// The choice of the sheet. Nothing unless the file has several.
#[component]
fn SheetField(draft: Draft) -> impl IntoView {
    let sheets = draft.of_preview(|preview| preview.sheets.clone()).get_untracked();
    let [first_read, _, ..] = sheets.as_slice() else { return None };
    let first_read = first_read.clone();
    let chosen = move || {
        let chosen = draft.choices.with(|choices| choices.sheet.clone());
        if chosen.is_empty() { first_read.clone() } else { chosen }
    };

    let options = sheets.iter().map(|name| Choice::plain(name)).collect();
    // Another sheet has other columns, so reset the choices that name columns.
    let choose = move |sheet| {
        let SettleChoices { exported_at, time_zone, .. } = draft.choices.get_untracked();
        draft.choices.set(SettleChoices { sheet, exported_at, time_zone, ..Default::default() });
    };

    Some(view! {
        <div class="filters">
            <SelectField label="Sheet" options value=chosen on_change=choose />
        </div>
    })
}

/// How a line of the file names its order.
#[component]
fn OrderFields(draft: Draft, columns: Vec<String>) -> impl IntoView {
    let column = order_column_field(draft, &columns);
    let by = Memo::new(move |_| draft.choices.with(|choices| choices.by));
    let recommendation = move || match by.get() {
        MatchBy::UpstreamKey => {
            "The upstream key names exactly one request, so this match is exact."
        }
        MatchBy::Label | MatchBy::Key => {
            "An order can have several requests. If the file has the idempotency key that your \
             provider got, match by that column and choose the upstream key: it is exact."
        }
    };
    let set_contains = move |event| {
        draft.choices.update(|choices| choices.contains = event_target_checked(&event));
    };

    view! {
        <fieldset id="settle-keys">
            <legend>"Which order is each line about?"</legend>
            <div class="filters">
                {column}
                {match_by_field(draft, by)}
                {text_field(draft, "Only this client (optional)", |choices| &mut choices.client)}
                {text_field(draft, "Only this rule (optional)", |choices| &mut choices.rule)}
            </div>
            <label class="check">
                <input
                    type="checkbox"
                    name="contains"
                    on:change=set_contains
                    prop:checked=move || draft.choices.with(|choices| choices.contains)
                />
                <span>
                    "The number is part of a text, as in \u{201c}Order 1001, thank you\u{201d}"
                </span>
            </label>
            <p class="faint">{live(recommendation)}</p>
            <MissingWarning draft choice=MissingChoice::ClientOrRule />
        </fieldset>
    }
}

/// The dropdown for the column that names the order. The choice is stored as a template, in which
/// `{column}` stands for the line's cell in that column.
fn order_column_field(draft: Draft, columns: &[String]) -> AnyView {
    let mut options = vec![Choice::new("", "Choose\u{2026}")];
    options.extend(columns.iter().map(|column| Choice::new(&template_of(column), column)));

    let template = Memo::new(move |_| draft.choices.with(|choices| choices.template.clone()));
    let plain_templates: Vec<_> = options.iter().map(|option| option.value.clone()).collect();
    // A template that is more than one column, such as `order-{order}`, gets an extra option. The
    // server has guessed it, or a developer has written it.
    let custom_template = Memo::new(move |_| {
        let template = template.get();
        if plain_templates.contains(&template) { None } else { Some(template) }
    });

    live(move || {
        let mut options = options.clone();
        if let Some(custom_template) = custom_template.get() {
            options.push(Choice::plain(&custom_template));
        }
        let choose = move |text| draft.choices.update(|choices| choices.template = text);
        view! {
            <SelectField
                label="Order column"
                options
                value=move || template.get()
                on_change=choose
            />
        }
    })
}

/// The dropdown for which of a key's names the order column has. An option's value is its text.
fn match_by_field(draft: Draft, by: Memo<MatchBy>) -> AnyView {
    let options = NAMES.map(|(_, text)| Choice::plain(text)).into();
    let value = move || {
        let found = NAMES.into_iter().find(|(name, _)| *name == by.get());
        found.map(|(_, text)| text.to_owned()).unwrap_or_default()
    };
    let on_change = move |chosen: String| {
        let found = NAMES.into_iter().find(|(_, text)| *text == chosen);
        draft.choices.update(|choices| choices.by = found.map(|(by, _)| by).unwrap_or_default());
    };

    view! { <SelectField label="That column has" options value on_change /> }.into_any()
}

/// The column with the result, and what each of its values means.
#[component]
fn MeaningFields(draft: Draft, columns: Vec<String>) -> impl IntoView {
    let options = column_options("None: all lines mean the same", &columns);
    let column = move || draft.choices.with(|choices| choices.column.clone()).unwrap_or_default();
    let set_column = move |name| draft.choices.update(|choices| set_result_column(choices, name));

    let values = draft.of_preview(|preview| preview.values.clone());
    let values = move || {
        let field = |(value, lines)| meaning_field(draft, value, lines);
        values.get().into_iter().map(field).collect_view()
    };

    view! {
        <fieldset id="settle-values">
            <legend>"Was it paid?"</legend>
            <div class="filters">
                <SelectField label="Result column" options value=column on_change=set_column />
                {live(values)}
            </div>
            <p class="faint">
                "Choose \u{201c}Not paid\u{201d} only for a final failure. Ignore a step that \
                 every payment goes through, such as \u{201c}Received\u{201d}. Leave \
                 \u{201c}Pending\u{201d} without a meaning: such an order may still be paid."
            </p>
            <MissingWarning draft choice=MissingChoice::Meaning />
        </fieldset>
    }
}

/// A value of a column, and how many lines have it.
fn value_label(value: &str, lines: usize) -> String {
    let shown = if value.is_empty() { "(empty)" } else { value };
    format!("{shown}: {}", words::many(lines as u64, "line"))
}

/// The dropdown that says what `value` in the result column means, such as paid or not paid.
fn meaning_field(draft: Draft, value: String, lines: usize) -> AnyView {
    let label = value_label(&value, lines);
    let name = value.clone();
    let value = StoredValue::new(value);
    let chosen =
        Memo::new(move |_| draft.choices.with(|choices| meaning(choices, &value.get_value())));
    let option = |text| {
        view! { <option value=text prop:selected=move || chosen.get() == text>{text}</option> }
    };
    let change = move |event| {
        draft
            .choices
            .update(|choices| decide(choices, &value.get_value(), &event_target_value(&event)));
    };

    view! {
        <label class="field">
            <span>{label}</span>
            <select data-value=name on:change=change>{MEANINGS.map(option).collect_view()}</select>
        </label>
    }
    .into_any()
}

/// Which lines are payments, rather than refunds or fees.
#[component]
fn TypeFields(draft: Draft, columns: Vec<String>) -> impl IntoView {
    let options = column_options("None", &columns);
    let found = draft.of_preview(|preview| preview.type_column.clone());
    let column = move || {
        let chosen = draft.choices.with(|choices| Some(choices.only.as_ref()?.column.clone()));
        chosen.or_else(|| found.get().map(|column| column.name)).unwrap_or_default()
    };
    let set_column = move |column: String| {
        let only = (!column.is_empty()).then(|| LineSelection { column, values: Vec::new() });
        draft.choices.update(|choices| choices.only = only);
    };

    let boxes = move || {
        let TypeColumn { name, values } = found.get()?;
        let tick_box = |(value, lines)| type_box(draft, name.clone(), value, lines);
        Some(view! { <div class="ticks">{values.into_iter().map(tick_box).collect_view()}</div> })
    };

    view! {
        <fieldset id="settle-types">
            <legend>"Which lines are payments?"</legend>
            <div class="filters">
                <SelectField label="Type column" options value=column on_change=set_column />
            </div>
            {live(boxes)}
            <p class="faint">
                "If the file also has refunds or fees, tick only the payments. Without a tick, all \
                 lines count. Latchkey does not compare amounts."
            </p>
            <MissingWarning draft choice=MissingChoice::Only />
        </fieldset>
    }
}

/// The checkbox that says whether lines with `value` in the type `column` are payments.
fn type_box(draft: Draft, column: String, value: String, lines: usize) -> AnyView {
    let label = value_label(&value, lines);
    let name = value.clone();
    let shown_value = value.clone();
    let is_ticked = move || {
        draft.choices.with(|choices| {
            choices.only.as_ref().is_some_and(|only| only.values.contains(&shown_value))
        })
    };
    let toggle = move |event| {
        draft
            .choices
            .update(|choices| set_selected(choices, &column, &value, event_target_checked(&event)));
    };

    view! {
        <label class="check">
            <input type="checkbox" name="only" value=name prop:checked=is_ticked on:change=toggle />
            <span>{label}</span>
        </label>
    }
    .into_any()
}

/// The template for names, and the response that retries of paid keys get.
#[component]
fn DeveloperFields(draft: Draft, columns: Vec<String>) -> impl IntoView {
    let slots: Vec<_> = columns.iter().map(|column| template_of(column)).collect();
    let sample = draft.of_preview(|preview| preview.sample.clone());
    let sample = move || {
        sample
            .get()
            .map(|text| view! { <p>"A retry of the first paid order gets:"</p><pre>{text}</pre> })
    };

    let label = "Template for the key's name, such as order-{order}";
    let template = text_field(draft, label, |choices| &mut choices.template);

    view! {
        <details id="settle-advanced">
            <summary>"For developers: the response to retries, and templates"</summary>
            <div class="settle">
                <p class="faint">
                    "The template, the client and the response can use these columns: "
                    <code>{slots.join(" ")}</code>
                </p>
                {template}
                <ResultFields supplied=draft.supplied title="Result for paid keys" />
                {live(sample)}
            </div>
        </details>
    }
}
