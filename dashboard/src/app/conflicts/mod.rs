//! The dashboard's "Rejections" page: the errors that clients got, how many, and what to do. A
//! conflict is a request that arrived while its key was still running.

mod remedies;
mod tables;

use latchkey_api::refused_events::RefusedEventList;
use latchkey_api::results::error_rows;
use latchkey_api::statistics::{By, ConflictList, Statistics, StatisticsQuery};
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::refused_events::RefusedEventsCard;
use super::widgets::chart::{ChartCard, Recent, WindowChoices};
use super::widgets::live::live;
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::{chart, page};
use crate::logic::chart::{DAY, conflict_rate, errors};
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::series::points;

/// What the page shows.
#[derive(Clone, Debug, PartialEq)]
struct Data {
    /// The numbers over time, for the selected rule and client.
    over_time: Statistics,
    /// The totals of each rule and client.
    whole: Statistics,
    /// The keys that were rejected.
    keys: ConflictList,
    /// The events that did not reach the service.
    refused: RefusedEventList,
}

/// The page.
#[component]
pub(crate) fn RejectionsPage(app: App) -> impl IntoView {
    let recent = Recent::new();
    let query = move || chart::statistics_query(app);
    let (poll, data) = page::load(app, query, move |query| load(recent, query));
    let events = page::select(data, |data| data.refused.events.clone());

    view! {
        <PageHeader app poll title="Rejections" />
        <RefusedEventsCard app events />
        <PageContent poll><Content app data /></PageContent>
    }
}

async fn load(recent: Recent, query: StatisticsQuery) -> fetch::ApiResult<Data> {
    let by_client = StatisticsQuery { by: Some(By::Client), spans: Some(false), ..query.clone() };
    // The server's list of rejected keys reaches back one day at most.
    let key_minutes = query.minutes.unwrap_or(60).min(DAY);

    Ok(Data {
        over_time: recent.get(query).await?,
        whole: fetch::get(&format!("/statistics{}", write(&by_client))).await?,
        keys: fetch::get(&format!("/conflicts?minutes={key_minutes}")).await?,
        refused: fetch::get("/refused-events").await?,
    })
}

#[component]
fn Content(app: App, data: page::Data<Data>) -> impl IntoView {
    let points = page::select(data, move |data| {
        Some(points(&data.over_time, &chart::query(app).shown(), None))
    });
    let refused = Memo::new(move |_| points.with(|points| points.as_ref().map(errors)));
    let rate = Memo::new(move |_| points.with(|points| points.as_ref().map(conflict_rate)));

    let rows = page::select(data, |data| error_rows(&data.whole.wholes));
    // The error codes, sorted and each once. The remedies depend only on these, so new counts do
    // not redraw the remedy that you are reading.
    let codes = Memo::new(move |_| {
        let mut codes = Vec::new();
        for row in rows.get() {
            if let Err(index) = codes.binary_search(&row.code) {
                codes.insert(index, row.code);
            }
        }
        codes
    });
    let differing_events = part(data, |data| {
        let text = data.whole.differing_events()?;
        Some(view! { <p id="differing-events">{text}</p> })
    });

    view! {
        <div class="stack">
            <div class="choices"><WindowChoices app route=Route::Conflicts /></div>
            <div class="columns">
                {part(data, |data| tables::conflicts(&data.whole.wholes))}
                <ChartCard
                    app
                    id="conflict-rate"
                    title="Conflict rate"
                    caption="Share of requests that found their key running, and waited or got 409"
                    data=rate
                />
            </div>
            <div class="columns">
                {live(move || rows.with(|rows| tables::errors(rows)))}
                <ChartCard
                    app
                    id="refused"
                    title="Rejected requests"
                    caption="By the error that the client got"
                    data=refused
                />
            </div>
            {differing_events}
            {live(move || codes.with(|codes| remedies::card(codes)))}
            {part(data, move |data| tables::keys(app, &data.keys))}
        </div>
    }
}
