//! The page of error responses that are stored as a key's result, so that clients get them again on
//! each retry.

mod rerun;

use latchkey_api::keys::stored_errors::{
    ListedError, ReplayedError, ReplayedErrorList, StoredCount,
};
use latchkey_api::text::count;
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::widgets::live::live;
use super::widgets::notices::Empty;
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::table::{NumberCell, Table, TextCell};
use super::widgets::times::{Ago, date_and_time};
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
            let detail = "No error or redirect was stored or replayed in the last day.";
            return view! { <Empty icon=icons::CHECK title="No stored errors" detail /> }
                .into_any();
        }
        view! { <ErrorTable app rerunning list errors /> }.into_any()
    })
}

/// A row for each rule and status. "Stored" counts the keys that got this status in the last day,
/// and "In a run" those that got it in a sudden burst within the last hour.
#[component]
fn ErrorTable(
    app: App,
    rerunning: Rerunning,
    list: page::Data<ReplayedErrorList>,
    errors: Memo<Vec<ListedError>>,
) -> impl IntoView {
    // A row stays while its numbers change, so that its button keeps the focus.
    let names = Memo::new(move |_| errors.with(|errors| sorted_without_numbers(errors)));
    let rows = live(move || {
        let rows = names.get().into_iter().map(|name| row(app, rerunning, errors, &name));
        rows.collect_view()
    });

    let heads =
        ["Rule", "Status", "Stored", "Replays", "In a run", "Stored from", "Last seen", "Action"];
    let cut = part(list, |list| {
        let text = "The list is full. Older errors may be missing.";
        list.is_cut.then(|| view! { <p class="faint">{text}</p> })
    });
    view! {
        <Table id="stored-errors" label="Stored errors" heads numbers=2..5>{rows}</Table>
        <p class="faint">
            "\"Stored\" counts the keys of the last day, also those that are gone by now. All counts \
             are approximate. The preview of \"Run again\" reads the keys of any period."
        </p>
        {cut}
    }
}

/// The part of `error` that identifies its row, which this file calls its name: all but the counts
/// and times.
fn without_numbers(error: &ReplayedError) -> ReplayedError {
    ReplayedError {
        replays: 0,
        run: 0,
        first_at_us: StoreTime(0),
        last_at_us: StoreTime(0),
        rerun_at_us: None,
        ..error.clone()
    }
}

/// The names of the rows, sorted by namespace, rule and status.
fn sorted_without_numbers(errors: &[ListedError]) -> Vec<ReplayedError> {
    let mut sorted: Vec<ReplayedError> = Vec::new();
    for ListedError { error, .. } in errors {
        let index = sorted.partition_point(|other| {
            (&other.namespace, &other.rule, other.status)
                < (&error.namespace, &error.rule, error.status)
        });
        sorted.insert(index, without_numbers(error));
    }
    sorted
}

/// When the errors were stored, and when most of them were.
fn period(listed: &ListedError) -> String {
    let span = |stored: StoredCount| {
        format!("{} to {}", date_and_time(stored.first_at_us), date_and_time(stored.last_at_us))
    };
    match (listed.stored, listed.peak()) {
        (Some(all), Some(peak)) if peak != all => {
            format!("{}. Busiest hour: {} from {}", span(all), count(peak.keys), span(peak))
        }
        (Some(all), _) => span(all),
        (None, _) => "Earlier".to_owned(),
    }
}

/// The row of the error with this `name`. Only its numbers are redrawn when `errors` changes.
fn row(
    app: App,
    rerunning: Rerunning,
    errors: Memo<Vec<ListedError>>,
    name: &ReplayedError,
) -> AnyView {
    let own_name = name.clone();
    let numbers = live(move || {
        let is_own = |listed: &ListedError| without_numbers(&listed.error) == own_name;
        let listed = errors.get().into_iter().find(is_own)?;
        let period = period(&listed);
        let ListedError { error, stored, .. } = listed;
        let rerun = error
            .rerun_at_us
            .map(|at| view! { ". Allowed to run again "<Ago app at /> }.into_any());
        Some(view! {
            <NumberCell label="Stored" text=count(stored.map_or(0, |stored| stored.keys)) />
            <NumberCell label="Replays" text=count(error.replays) />
            <NumberCell label="In a run" text=count(error.run) />
            <TextCell label="Stored from" text=period />
            <td data-label="Last seen"><Ago app at=error.last_at_us />{rerun}</td>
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
