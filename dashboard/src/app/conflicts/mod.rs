//! The dashboard's "Rejections" page: the errors that clients got, how many, and what to do. A
//! conflict is a request that arrived while its key was still running.

mod remedies;
mod tables;

use latchkey_api::refused_events::RefusedEventList;
use latchkey_api::results::error_rows;
use latchkey_api::statistics::{By, ConflictList, ConflictQuery, Statistics, StatisticsQuery};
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

/// What the page shows, for the rule and client in its address.
#[derive(Clone, Debug, PartialEq)]
struct Data {
    /// The numbers over time.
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

    view! {
        <PageHeader app poll title="Rejections" />
        <PageContent poll><Content app data /></PageContent>
    }
}

async fn load(recent: Recent, query: StatisticsQuery) -> fetch::ApiResult<Data> {
    let by_client = StatisticsQuery { by: Some(By::Client), spans: Some(false), ..query.clone() };
    let key_query = ConflictQuery {
        // The server's list of rejected keys reaches back one day at most.
        minutes: query.minutes.map(|minutes| minutes.min(DAY)),
        from_s: query.from_s,
        to_s: query.to_s,
    };

    let mut keys: ConflictList = fetch::get(&format!("/conflicts{}", write(&key_query))).await?;
    let mut refused: RefusedEventList = fetch::get("/refused-events").await?;
    keys.keys.retain(|key| query.has(&key.rule, &key.client));
    refused.events.retain(|event| query.has(&event.rule, &event.client));

    Ok(Data {
        over_time: recent.get(query).await?,
        whole: fetch::get(&format!("/statistics{}", write(&by_client))).await?,
        keys,
        refused,
    })
}

#[component]
fn Content(app: App, data: page::Data<Data>) -> impl IntoView {
    let points = page::select(data, |data| Some(points(&data.over_time)));
    let refused = Memo::new(move |_| points.with(|points| points.as_ref().map(errors)));
    let rate = Memo::new(move |_| points.with(|points| points.as_ref().map(conflict_rate)));

    let events = page::select(data, |data| data.refused.events.clone());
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
    let is_over_a_day = Memo::new(move |_| chart::minutes(app) > DAY);
    let differing_events = part(data, |data| {
        let text = data.whole.differing_events()?;
        Some(view! { <p id="differing-events">{text}</p> })
    });

    view! {
        <div class="stack">
            <div class="choices"><WindowChoices app route=Route::Conflicts /></div>
            <RefusedEventsCard app events />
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
            {part(data, move |data| tables::keys(app, &data.keys, is_over_a_day.get()))}
        </div>
    }
}
