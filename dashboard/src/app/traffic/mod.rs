//! What happened to requests: the numbers of each rule and client, latency, and the findings of observe mode.

mod clients;
pub(crate) mod missed;
mod observations;
mod rules;

use latchkey_api::overview::Overview as Data;
use latchkey_api::statistics::{By, StatisticsQuery};
use leptos::prelude::*;
pub(crate) use observations::card as observations_card;
pub(crate) use rules::card as rules_card;

use super::App;
use super::browser::poll::Poll;
use super::widgets::chart::{Recent, chart};
use super::widgets::page::part;
use super::widgets::parts::live;
use super::widgets::{chart, page, parts, status};
use crate::logic::chart::{Chart, DAY, claim_latency, observed, outcomes};
use crate::logic::series::{Points, points, total};

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, data) = load(app);
    view! {
        {status::top(app, poll, "Requests")}
        {page::content(poll, parts::failed, move || known(app, data))}
    }
    .into_any()
}

/// Loads the numbers of all rules, for the window in the address.
pub(crate) fn load(app: App) -> (Poll, page::Data<Data>) {
    let question = move || {
        let minutes = Some(chart::minutes(app));
        StatisticsQuery { minutes, by: Some(By::Rule), ..StatisticsQuery::default() }
    };
    let recent = Recent::new();
    page::load(app, question, move |it| {
        recent.within("/overview", it, |data: &mut Data| &mut data.statistics)
    })
}

/// The chart of requests under rules that enforce.
pub(crate) fn outcomes_chart(app: App, data: page::Data<Data>) -> AnyView {
    let what = "What clients got";
    chart(app, "outcomes", "Request outcomes", what, drawn(app, data, outcomes))
}

/// The chart of requests under rules that only observe.
pub(crate) fn observed_chart(app: App, data: page::Data<Data>) -> AnyView {
    let what = "Requests that rules only observed";
    // The card of observe mode has the last day.
    let findings =
        part(data, move |data| (chart::minutes(app) > DAY).then(|| observations::by_rule(data)));
    view! { {chart(app, "observed-chart", "Observed requests", what, drawn(app, data, observed))}{findings} }.into_any()
}

fn known(app: App, data: page::Data<Data>) -> AnyView {
    let is_observed = Memo::new(move |_| {
        data.with(|data| {
            data.as_ref().is_some_and(|data| {
                data.observations.day.requests + total(&data.statistics, None).observed.requests > 0
            })
        })
    });
    let latency = drawn(app, data, claim_latency);
    view! {
        <div class="stack">
            {rules::choices(app, data)}
            {clients::card(app)}
            {observations::card(app, data)}
            {chart(app, "claim-latency", "Store latency", "How long a request waits for the store before it runs", latency)}
            {live(move || is_observed.get().then(|| observed_chart(app, data)))}
        </div>
    }
    .into_any()
}

/// A chart of the rule and the time in the address.
fn drawn(app: App, data: page::Data<Data>, make: fn(&Points) -> Chart) -> Memo<Option<Chart>> {
    Memo::new(move |_| {
        let query = chart::query(app);
        let of = |it: &Data| make(&points(&it.statistics, &query.shown(), query.rule.as_deref()));
        data.with(|data| data.as_ref().map(of))
    })
}
