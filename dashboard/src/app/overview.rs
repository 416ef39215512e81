//! The overview page: required actions, three key figures, a row for each rule, and one chart.

use latchkey_api::overview::Overview;
use latchkey_api::overview::status::Finding;
use leptos::prelude::*;

use super::browser::dom;
use super::browser::poll::Poll;
use super::widgets::figures::figures;
use super::widgets::icons::icon;
use super::widgets::parts::live;
use super::widgets::{chart, icons, page, parts, status};
use super::{App, traffic};
use crate::logic::figures::watched;
use crate::logic::overview::{any_rule_observes, listed_findings, notes, only_observes};
use crate::logic::route::Route;
use crate::logic::words::Tone;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, data) = traffic::load(app);
    view! {
        {status::top(app, poll, "Overview")}
        {page::content(poll, parts::failed, move || known(app, poll, data))}
    }
    .into_any()
}

fn known(app: App, poll: Poll, data: page::Data<Overview>) -> AnyView {
    let lines_of = |find: fn(&Overview) -> Vec<Finding>| {
        Memo::new(move |_| data.with(|data| data.as_ref().map(find)).unwrap_or_default())
    };
    let found = lines_of(listed_findings);
    let (idle, past) =
        (lines_of(|overview| notes(overview).0), lines_of(|overview| notes(overview).1));
    let has_card =
        Memo::new(move |_| data.with(|data| data.as_ref().is_some_and(any_rule_observes)));
    let numbers = Memo::new(move |_| {
        data.with(|data| data.as_ref().map(|it| watched(&it.statistics, &it.budgets)))
            .unwrap_or_default()
    });
    let is_observing = Memo::new(move |_| data.with(|it| it.as_ref().is_some_and(only_observes)));
    let must_act =
        Memo::new(move |_| data.with(|it| it.as_ref().is_some_and(|it| it.status.must_act)));
    let verdict = move || {
        if must_act.get() {
            lines("verdict", "Needs attention", &found.get(), Tone::Warn)
        } else if poll.failure().is_some() {
            // An old "No problem seen" is no evidence.
            ().into_any()
        } else {
            calm(data, &idle.get())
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
            {live(move || (!is_observing.get()).then(|| figures(app, numbers)))}
            {traffic::rules_card(app, data)}
            {live(move || has_card.get().then(|| traffic::observations_card(app, data)))}
            {live(move || lines("past-outages", "Notes", &past.get(), Tone::Calm))}
            <div class="choices">{chart::choices(app, &Route::Overview)}</div>
            {live(one_chart)}
        </div>
    }
    .into_any()
}

/// Without traffic, "No problem seen" proves little. So the `idle` note stands next to it.
fn calm(data: page::Data<Overview>, idle: &[Finding]) -> AnyView {
    let notes = idle.iter().map(|note| view! { <p id="idle">{note.text_with(parts::clock)}</p> });
    view! {
        <div class="verdict notice good">
            {icon(icons::CHECK)}
            <div><p class="notice-title">{page::part(data, |data| data.status.calm_headline())}</p>{notes.collect_view()}</div>
        </div>
    }
    .into_any()
}

fn lines(class: &'static str, label: &'static str, found: &[Finding], usual: Tone) -> AnyView {
    if found.is_empty() {
        return ().into_any();
    }
    let rows = found.iter().map(|finding| {
        let tone = if finding.is_urgent { Tone::Bad } else { usual };
        view! {
            <li class=format!("notice {}", tone.class())>
                {icon(icons::of_tone(tone))}
                <div>
                    <a href=format!("{}{}", dom::base(), finding.page)>{finding.text_with(parts::clock)}</a>
                    <p class="remedy">{finding.remedy.clone()}</p>
                </div>
            </li>
        }
    });
    view! { <ul class=class aria-label=label>{rows.collect_view()}</ul> }.into_any()
}
