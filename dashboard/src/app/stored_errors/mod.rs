//! The page of error responses that are stored as a key's result, so that clients get them again on
//! each retry.

mod rerun;

use latchkey_api::keys::stored_errors::{ReplayedError, ReplayedErrorList};
use latchkey_api::text::count;
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::widgets::live::live;
use super::widgets::notices::Empty;
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::table::{NumberCell, Table};
use super::widgets::times::Ago;
use super::widgets::{icons, page};
use rerun::{RerunButton, RerunDialog, Rerunning};

/// The page.
#[component]
pub(crate) fn StoredErrorsPage(app: App) -> impl IntoView {
    let (poll, list) =
        page::load(app, || (), |()| fetch::get::<ReplayedErrorList>("/stored-errors"));
    let rerunning = Rerunning::new(app);

    view! {
        <PageHeader app poll title="Stored errors" />
        <PageContent poll><Content app rerunning list /></PageContent>
        <RerunDialog rerunning poll />
    }
}

#[component]
fn Content(app: App, rerunning: Rerunning, list: page::Data<ReplayedErrorList>) -> impl IntoView {
    let errors = page::select(list, |list| list.errors.clone());
    let is_empty = Memo::new(move |_| errors.with(Vec::is_empty));

    live(move || {
        if is_empty.get() {
            let detail = "No retry has got a stored error or redirect in the last day.";
            return view! { <Empty icon=icons::CHECK title="No stored errors replayed" detail /> }
                .into_any();
        }
        view! { <ErrorTable app rerunning list errors /> }.into_any()
    })
}

/// A row for each rule and status. "In a run" counts the requests that got this status in a sudden
/// burst within the last hour.
#[component]
fn ErrorTable(
    app: App,
    rerunning: Rerunning,
    list: page::Data<ReplayedErrorList>,
    errors: Memo<Vec<ReplayedError>>,
) -> impl IntoView {
    // A row stays while its numbers change, so that its button keeps the focus.
    let names = Memo::new(move |_| errors.with(|errors| sorted_without_numbers(errors)));
    let rows = live(move || {
        let rows = names.get().into_iter().map(|name| row(app, rerunning, errors, &name));
        rows.collect_view()
    });

    let heads = ["Rule", "Status", "Replays", "In a run", "Last seen", "Action"];
    let cut = part(list, |list| {
        let text = "The list is full. Errors with older replays may be missing.";
        list.is_cut.then(|| view! { <p class="faint">{text}</p> })
    });
    view! {
        <Table id="stored-errors" label="Stored errors" heads numbers=2..4>{rows}</Table>
        {cut}
    }
}

/// The part of `error` that identifies its row, which this file calls its name: all but the counts
/// and times.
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

/// The names of the rows, sorted by namespace, rule and status.
fn sorted_without_numbers(errors: &[ReplayedError]) -> Vec<ReplayedError> {
    let mut sorted: Vec<ReplayedError> = Vec::new();
    for error in errors {
        let index = sorted.partition_point(|other| {
            (&other.namespace, &other.rule, other.status)
                < (&error.namespace, &error.rule, error.status)
        });
        sorted.insert(index, without_numbers(error));
    }
    sorted
}

/// The row of the error with this `name`. Only its numbers are redrawn when `errors` changes.
fn row(
    app: App,
    rerunning: Rerunning,
    errors: Memo<Vec<ReplayedError>>,
    name: &ReplayedError,
) -> AnyView {
    let own_name = name.clone();
    let numbers = live(move || {
        let error = errors.get().into_iter().find(|error| without_numbers(error) == own_name)?;
        let rerun = error
            .rerun_at_us
            .map(|at_us| view! { ". Allowed to run again "<Ago app at_us /> }.into_any());
        Some(view! {
            <NumberCell label="Replays" text=count(error.replays) />
            <NumberCell label="In a run" text=count(error.run) />
            <td data-label="Last seen"><Ago app at_us=error.last_at_us />{rerun}</td>
        })
    });

    view! {
        <tr>
            <th scope="row">
                {name.rule.clone()}" "<span class="faint">{name.namespace.clone()}</span>
            </th>
            <td data-label="Status">{name.status.to_string()}</td>
            {numbers}
            <td><RerunButton rerunning error=name.clone() /></td>
        </tr>
    }
    .into_any()
}
