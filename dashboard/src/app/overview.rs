//! What needs a person, then three numbers, then one chart. Everything else has its own page.

use latchkey_api::overview::Overview;
use leptos::prelude::*;

use super::browser::dom;
use super::widgets::figures::figures;
use super::widgets::icons::icon;
use super::widgets::parts::live;
use super::widgets::{chart, icons, page, parts, status};
use super::{App, traffic};
use crate::logic::figures::watched;
use crate::logic::overview::{Clock, Finding, findings, notes, only_observes};
use crate::logic::route::Route;
use crate::logic::time;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, data) = traffic::load(app);
    view! {
        {status::top(app, poll, "Overview")}
        {page::content(poll, parts::failed, move || known(app, data))}
    }
    .into_any()
}

fn known(app: App, data: page::Data<Overview>) -> AnyView {
    let lines_of = |find: fn(&Overview, Clock) -> Vec<Finding>| {
        Memo::new(move |_| {
            data.with(|data| data.as_ref().map(|it| find(it, local_clock))).unwrap_or_default()
        })
    };
    let (found, past) = (lines_of(findings), lines_of(notes));
    let numbers = Memo::new(move |_| {
        data.with(|data| data.as_ref().map(|it| watched(&it.statistics, &it.budgets)))
            .unwrap_or_default()
    });
    let is_observing = Memo::new(move |_| data.with(|it| it.as_ref().is_some_and(only_observes)));
    // Lost data has a banner on every page, and observe mode has its card.
    let has_other_trouble = Memo::new(move |_| {
        let ran_twice = |it: &Overview| {
            it.observations.day.ran_twice() > 0 || it.observations.day.orders_paid_twice > 0
        };
        app.loss.with(Option::is_some) || data.with(|data| data.as_ref().is_some_and(ran_twice))
    });
    let verdict = move || {
        let found = found.get();
        if found.is_empty() && !has_other_trouble.get() {
            return all_clear();
        }
        lines(app, "verdict", "Needs attention", &found)
    };
    let summary = move || {
        if is_observing.get() {
            traffic::observations_card(app, data)
        } else {
            figures(app, numbers)
        }
    };
    let one_chart = move || {
        if is_observing.get() {
            traffic::observed_chart(app, data)
        } else {
            traffic::outcomes_chart(app, data)
        }
    };
    view! {
        <div class="stack">
            {live(verdict)}
            {live(summary)}
            {live(move || lines(app, "past-outages", "Notes", &past.get()))}
            <div class="choices">{chart::choices(app, &Route::Overview)}</div>
            {live(one_chart)}
        </div>
    }
    .into_any()
}

fn local_clock(at_s: u64) -> String {
    time::clock(dom::to_local(at_s))
}

fn all_clear() -> AnyView {
    view! {
        <div class="verdict notice good">{icon(icons::CHECK)}<p class="notice-title">"All clear. Nothing needs your attention."</p></div>
    }
    .into_any()
}

fn lines(app: App, class: &'static str, label: &'static str, found: &[Finding]) -> AnyView {
    if found.is_empty() {
        return ().into_any();
    }
    let rows = found.iter().map(|finding| {
        let tone = finding.tone;
        view! {
            <li class=format!("notice {}", tone.class())>
                {icon(icons::of_tone(tone))}<a href=chart::address(app, &finding.to)>{finding.text.clone()}</a>
            </li>
        }
    });
    view! { <ul class=class aria-label=label>{rows.collect_view()}</ul> }.into_any()
}
