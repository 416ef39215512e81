//! The page of error responses that are stored as a key's result, so that clients get them again on each retry.

mod rerun;

use latchkey_api::keys::stored_errors::{ReplayedError, ReplayedErrorList};
use latchkey_api::text::count;
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::widgets::page::part;
use super::widgets::{icons, page, parts, status};
use rerun::RerunDialog;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, list) =
        page::load(app, || (), |()| fetch::get::<ReplayedErrorList>("/stored-errors"));
    let dialog = RerunDialog::new(app);
    view! {
        {status::top(app, poll, "Stored errors")}
        {page::content(poll, parts::failed, move || known(app, dialog, list))}
        {dialog.view(poll)}
    }
    .into_any()
}

fn known(app: App, dialog: RerunDialog, list: page::Data<ReplayedErrorList>) -> AnyView {
    let errors = Memo::new(move |_| {
        list.with(|list| list.as_ref().map(|list| list.errors.clone())).unwrap_or_default()
    });
    let is_empty = Memo::new(move |_| errors.with(Vec::is_empty));
    parts::live(move || {
        if is_empty.get() {
            let detail = "No retry has got a stored error or redirect in the last day.";
            return parts::empty(icons::CHECK, "No stored errors replayed", detail, None);
        }
        table(app, dialog, list, errors)
    })
}

fn table(
    app: App,
    dialog: RerunDialog,
    list: page::Data<ReplayedErrorList>,
    errors: Memo<Vec<ReplayedError>>,
) -> AnyView {
    // A row stays while its numbers change, so that its button keeps the focus.
    let names = Memo::new(move |_| errors.with(|errors| sorted_without_numbers(errors)));
    let rows = parts::live(move || {
        let rows = names.get().into_iter().map(|name| row(app, dialog, errors, &name));
        rows.collect_view()
    });
    let heads = ["Rule", "Status", "Replays", "In a run", "Last seen", "Action"];
    let cut = part(list, |list| {
        let text = "The list is full. Errors with older replays may be missing.";
        list.is_cut.then(|| view! { <p class="faint">{text}</p> })
    });
    view! { {parts::table("stored-errors", "Stored errors", &heads, 2..4, rows)}{cut} }.into_any()
}

fn without_numbers(error: &ReplayedError) -> ReplayedError {
    ReplayedError {
        replays: 0,
        run: 0,
        first_at_us: 0,
        last_at_us: 0,
        rerun_at_us: None,
        ..error.clone()
    }
}

fn sorted_without_numbers(errors: &[ReplayedError]) -> Vec<ReplayedError> {
    let mut sorted: Vec<ReplayedError> = Vec::new();
    for error in errors {
        let place = sorted.partition_point(|other| {
            (&other.namespace, &other.rule, other.status)
                < (&error.namespace, &error.rule, error.status)
        });
        sorted.insert(place, without_numbers(error));
    }
    sorted
}

fn row(
    app: App,
    dialog: RerunDialog,
    errors: Memo<Vec<ReplayedError>>,
    name: &ReplayedError,
) -> AnyView {
    let own_name = name.clone();
    let numbers = parts::live(move || {
        let error = errors.get().into_iter().find(|error| without_numbers(error) == own_name)?;
        let rerun = error
            .rerun_at_us
            .map(|at_us| view! { ". Allowed to run again "{parts::ago(app, at_us)} }.into_any());
        Some(view! {
            {parts::cell("Replays", count(error.replays))}
            {parts::cell("In a run", count(error.run))}
            <td data-label="Last seen">{parts::ago(app, error.last_at_us)}{rerun}</td>
        })
    });
    view! {
        <tr>
            <th scope="row">{name.rule.clone()}" "<span class="faint">{name.namespace.clone()}</span></th>
            <td data-label="Status">{name.status.to_string()}</td>
            {numbers}
            <td>{dialog.button(name)}</td>
        </tr>
    }
    .into_any()
}
