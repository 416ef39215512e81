//! What needs attention, then request outcomes.

mod figures;
mod more;
mod observations;
mod outages;
mod refused_events;
mod saved;

use latchkey_api::overview::Overview as Data;
use latchkey_api::statistics::{By, StatisticsQuery};
use leptos::prelude::*;

use super::App;
use super::browser::location::href;
use super::budgets::Raising;
use super::widgets::chart::{Recent, chart};
use super::widgets::icons::icon;
use super::widgets::parts::live;
use super::widgets::{chart, icons, page, parts, status};
use crate::logic::chart::{Chart, ChartQuery, claim_latency, conflict_rate, observed, outcomes};
use crate::logic::filters::write;
use crate::logic::overview::{Finding, findings, missing_address};
use crate::logic::series::{Points, points, total};

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let question = move || {
        // Load all rules, because problems are shown for all of them.
        let minutes = Some(chart::minutes(app));
        StatisticsQuery { minutes, by: Some(By::Rule), ..StatisticsQuery::default() }
    };
    let (recent, raising) = (Recent::new(), Raising::new(app));
    let (poll, data) = page::load(app, question, move |it| {
        recent.within("/overview", it, |data: &mut Data| &mut data.statistics)
    });
    view! {
        {status::top(app, poll, "Overview")}
        {page::content(poll, parts::failed, move || known(app, data, raising))}
        {raising.dialog(poll)}
    }
    .into_any()
}

fn known(app: App, data: page::Data<Data>, raising: Raising) -> AnyView {
    let found = Memo::new(move |_| {
        let findings = |it: &Data| {
            let mut found = findings(&it.statistics, &it.gateways, &it.outages.outages);
            for rule in &it.rules_without_address {
                found.push(missing_address(rule));
            }
            found
        };
        data.with(|data| data.as_ref().map(findings)).unwrap_or_default()
    });
    let has_card = Memo::new(move |_| {
        let has_card = |it: &Data| {
            it.observations.day.ran_twice() > 0
                || !it.refused.events.is_empty()
                || it.outages.outages.iter().any(|it| it.ongoing || it.waiting > 0)
        };
        data.with(|data| data.as_ref().is_some_and(has_card))
    });
    let rule = Memo::new(move |_| chart::query(app).rule);
    let points = Memo::new(move |_| {
        let query = chart::query(app);
        let points = |it: &Data| points(&it.statistics, &query.shown(), query.rule.as_deref());
        data.with(|data| data.as_ref().map(points))
    });
    let drawn = |make: fn(&Points) -> Chart| {
        Memo::new(move |_| points.with(|points| points.as_ref().map(make)))
    };
    // While rules only observe, the other figures and charts have nothing but zeros.
    let modes = Memo::new(move |_| {
        let modes = |it: &Data| {
            let (is_observed, open) = (it.observations.day.requests > 0, &it.statistics.open);
            (
                is_observed,
                !is_observed
                    || total(&it.statistics, None).requests()
                        + open.stuck
                        + open.asking
                        + open.in_progress
                        > 0,
            )
        };
        data.with(|data| data.as_ref().map(modes)).unwrap_or_default()
    });
    let [outcomes, conflict_rate, claim_latency, observed] =
        [outcomes, conflict_rate, claim_latency, observed].map(drawn);
    let charts = move || {
        let (is_observed, is_enforced) = modes.get();
        let observed = is_observed.then(|| {
            chart(
                app,
                "observed-chart",
                "Observed requests",
                "Requests that rules only observed",
                observed,
            )
        });
        let enforced = is_enforced.then(|| view! {
            {chart(app, "outcomes", "Request outcomes", "Requests with a key, and in red those that failed or have no known result", outcomes)}
            <div class="columns">
                {chart(app, "conflict-rate", "Conflict rate", "Share of requests that arrived while the same key was still running", conflict_rate)}
                {chart(app, "claim-latency", "Claim latency", "Response time of the store for claims", claim_latency)}
            </div>
        });
        view! { {enforced}{observed} }
    };
    let window =
        move || write(&ChartQuery { minutes: chart::query(app).minutes, ..ChartQuery::default() });
    view! {
        <div class="stack">
            {saved::card(data)}
            {live(move || verdict(&found.get(), &window(), has_card.get() || app.loss.with(Option::is_some)))}
            {outages::cards(app, data, raising)}
            {refused_events::card(app, data)}
            {observations::card(app, data)}
            {live(move || modes.get().1.then(|| figures::figures(data, rule, &window())))}
            {more::choices(app, data)}
            {live(charts)}
            {more::summaries(data)}
        </div>
    }
    .into_any()
}

/// `has_other` is whether another card shows trouble: lost data, an outage, refused events, or duplicates in observe mode.
fn verdict(found: &[Finding], window: &str, has_other: bool) -> AnyView {
    if found.is_empty() && has_other {
        return ().into_any();
    }
    if found.is_empty() {
        return view! {
            <div class="verdict notice good">{icon(icons::CHECK)}<p class="notice-title">"All clear. Nothing needs your attention."</p></div>
        }
        .into_any();
    }
    let rows = found.iter().map(|finding| {
        let (route, query) = &finding.to;
        let tone = finding.tone;
        view! {
            <li class=format!("notice {}", tone.class())>
                {icon(icons::of_tone(tone))}<a href=href(route, query.unwrap_or(window))>{finding.text.clone()}</a>
            </li>
        }
    });
    view! { <ul class="verdict" aria-label="Needs attention">{rows.collect_view()}</ul> }.into_any()
}
