//! The requests that no rule has guarded, with their reasons.

use latchkey_api::overview::rules::MissRow;
use latchkey_api::overview::status::Status;
use leptos::prelude::*;

use crate::app::App;
use crate::app::widgets::chart::ActiveFilters;
use crate::app::widgets::notices::Empty;
use crate::app::widgets::page::{PageContent, part};
use crate::app::widgets::status::PageHeader;
use crate::app::widgets::table::{NumberCell, Table, TableCard, TextCell};
use crate::app::widgets::{chart, icons};
use crate::logic::route::Route;
use crate::logic::time::count;
use crate::logic::words;

/// The page.
#[component]
pub(crate) fn MissedPage(app: App) -> impl IntoView {
    let (poll, data) = super::load(app);
    view! {
        <PageHeader app poll title="Missed" />
        <ActiveFilters app route=Route::Missed />
        <PageContent poll>{part(data, move |data| table(app, &data.status))}</PageContent>
    }
}

fn table(app: App, status: &Status) -> AnyView {
    let rule = chart::query(app).rule;
    let rows: Vec<_> = status
        .misses
        .iter()
        .filter(|miss| rule.as_ref().is_none_or(|rule| *rule == miss.rule))
        .map(row)
        .collect();
    if rows.is_empty() {
        return view! {
            <Empty icon=icons::CHECK title="No missed requests in the last 15 minutes" />
        }
        .into_any();
    }

    let title = "Not guarded in the last 15 minutes";
    let heads = ["Request", "Closest rule", "Reason", "Requests"];
    view! {
        <TableCard title>
            <Table id="missed" label=title heads numbers=3..4>{rows}</Table>
        </TableCard>
    }
    .into_any()
}

fn row(miss: &MissRow) -> AnyView {
    let request = if miss.request.is_empty() { "Other paths" } else { &miss.request };
    view! {
        <tr>
            <th scope="row">{request.to_owned()}</th>
            <TextCell label="Closest rule" text=words::rule(&miss.rule) />
            <TextCell label="Reason" text=miss.why.clone() />
            <NumberCell label="Requests" text=count(miss.requests) />
        </tr>
    }
    .into_any()
}
