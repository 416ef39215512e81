//! Conflicts, and the errors that clients got: how many, whose, and what to do.

mod remedies;
mod tables;

use latchkey_api::refused_events::RefusedEventList;
use latchkey_api::results::error_rows;
use latchkey_api::statistics::{By, ConflictList, Statistics, StatisticsQuery};
use leptos::prelude::*;

use super::browser::fetch;
use super::widgets::chart::{Recent, chart};
use super::widgets::page::part;
use super::widgets::{chart, page, parts, status};
use super::{App, refused_events};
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
pub(crate) fn page(app: App) -> AnyView {
    let question = move || {
        let whole =
            StatisticsQuery { by: Some(By::Client), spans: Some(false), ..chart::question(app) };
        (chart::question(app), whole)
    };
    let recent = Recent::new();
    let (poll, data) = page::load(app, question, move |it| ask(recent, it));
    let events = Memo::new(move |_| {
        data.with(|data| data.as_ref().map(|data| data.refused.events.clone())).unwrap_or_default()
    });
    view! {
        {status::top(app, poll, "Rejections")}
        {refused_events::card(app, events)}
        {page::content(poll, parts::failed, move || known(app, data))}
    }
    .into_any()
}

async fn ask(
    recent: Recent,
    (over_time, whole): (StatisticsQuery, StatisticsQuery),
) -> fetch::ApiResult<Data> {
    Ok(Data {
        over_time: recent.get(over_time).await?,
        whole: fetch::get(&format!("/statistics{}", write(&whole))).await?,
        keys: fetch::get(&format!("/conflicts?minutes={}", whole.minutes.unwrap_or(60).min(DAY)))
            .await?,
        refused: fetch::get("/refused-events").await?,
    })
}

fn known(app: App, data: page::Data<Data>) -> AnyView {
    let points = Memo::new(move |_| {
        data.with(|data| {
            data.as_ref().map(|it| points(&it.over_time, &chart::query(app).shown(), None))
        })
    });
    let refused = Memo::new(move |_| points.with(|points| points.as_ref().map(errors)));
    let rate = Memo::new(move |_| points.with(|points| points.as_ref().map(conflict_rate)));
    let rows = Memo::new(move |_| {
        data.with(|data| data.as_ref().map(|data| error_rows(&data.whole.wholes)))
            .unwrap_or_default()
    });
    // New counts must not redraw the remedy that you are reading.
    let codes = Memo::new(move |_| {
        let mut codes = Vec::new();
        for row in rows.get() {
            if let Err(at) = codes.binary_search(&row.code) {
                codes.insert(at, row.code);
            }
        }
        codes
    });
    view! {
        <div class="stack">
            <div class="choices">{chart::choices(app, &Route::Conflicts)}</div>
            <div class="columns">
                {part(data, |data| tables::conflicts(&data.whole.wholes))}
                {chart(app, "conflict-rate", "Conflict rate", "Share of requests that found their key running, and waited or got 409", rate)}
            </div>
            <div class="columns">
                {parts::live(move || rows.with(|rows| tables::errors(rows)))}
                {chart(app, "refused", "Rejected requests", "By the error that the client got", refused)}
            </div>
            {part(data, |data| data.whole.differing_events().map(|it| view! { <p id="differing-events">{it}</p> }))}
            {parts::live(move || codes.with(|codes| remedies::card(codes)))}
            {part(data, move |data| tables::keys(app, &data.keys))}
        </div>
    }
    .into_any()
}
