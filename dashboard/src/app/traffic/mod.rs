//! What happened to requests: the numbers of each rule and client, latency, and the findings of
//! observe mode.

mod clients;
pub(crate) mod missed;
mod observations;
mod rules;

use latchkey_api::overview::Overview as Data;
use latchkey_api::statistics::{By, StatisticsQuery};
use leptos::prelude::*;

use super::App;
use super::browser::poll::Poll;
use super::widgets::chart::{ChartCard, Recent};
use super::widgets::live::live;
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::{chart, page};
use crate::logic::chart::{Chart, DAY, claim_latency, observed, outcomes};
use crate::logic::series::{Points, points, total};
use clients::ClientsCard;
pub(crate) use observations::ObservationsCard;
pub(crate) use rules::RulesCard;
use rules::WindowAndRule;

/// The page.
#[component]
pub(crate) fn RequestsPage(app: App) -> impl IntoView {
    let (poll, data) = load(app);
    view! {
        <PageHeader app poll title="Requests" />
        <PageContent poll><Content app data /></PageContent>
    }
}

/// Loads the numbers of each rule, for the filter in the address.
pub(crate) fn load(app: App) -> (Poll, page::Data<Data>) {
    let query = move || StatisticsQuery { by: Some(By::Rule), ..chart::statistics_query(app) };
    let recent = Recent::new();
    page::load(app, query, move |query| {
        recent.within("/overview", query, |data: &mut Data| &mut data.statistics)
    })
}

/// The chart of requests under rules that enforce.
#[component]
pub(crate) fn OutcomesChart(app: App, data: page::Data<Data>) -> impl IntoView {
    let data = chart_data(data, outcomes);
    view! {
        <ChartCard app id="outcomes" title="Request outcomes" caption="What clients got" data />
    }
}

/// The chart of requests under rules that only observe.
#[component]
pub(crate) fn ObservedChart(app: App, data: page::Data<Data>) -> impl IntoView {
    // The "Observe mode" card covers the last day, so only another time needs this table.
    let is_other_time = Memo::new(move |_| {
        let query = chart::query(app);
        chart::minutes(app) > DAY || query.from.is_some() || query.to.is_some()
    });
    let findings = part(data, move |data| is_other_time.get().then(|| observations::by_rule(data)));

    view! {
        <ChartCard
            app
            id="observed-chart"
            title="Observed requests"
            caption="Requests that rules only observed"
            data=chart_data(data, observed)
        />
        {findings}
    }
}

#[component]
fn Content(app: App, data: page::Data<Data>) -> impl IntoView {
    let is_observed = page::select(data, |data| {
        data.observations.day.requests + total(&data.statistics).observed.requests > 0
    });

    view! {
        <div class="stack">
            <WindowAndRule app data />
            <ClientsCard app />
            <ObservationsCard app data />
            <ChartCard
                app
                id="claim-latency"
                title="Store latency"
                caption="How long a request waits for the store before it runs"
                data=chart_data(data, claim_latency)
            />
            {live(move || is_observed.get().then(|| view! { <ObservedChart app data /> }))}
        </div>
    }
}

/// A chart of the page's statistics.
fn chart_data(data: page::Data<Data>, make: fn(&Points) -> Chart) -> Memo<Option<Chart>> {
    page::select(data, move |data| Some(make(&points(&data.statistics))))
}
