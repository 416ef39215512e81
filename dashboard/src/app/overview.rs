//! What needs a person, then three numbers, then one chart. Everything else has its own page.

use latchkey_api::overview::Overview;
use latchkey_api::overview::status::Finding;
use leptos::prelude::*;

use super::browser::dom;
use super::widgets::figures::figures;
use super::widgets::icons::icon;
use super::widgets::parts::live;
use super::widgets::{chart, icons, page, parts, status};
use super::{App, traffic};
use crate::logic::figures::watched;
use crate::logic::overview::{listed_findings, only_observes};
use crate::logic::route::Route;
use crate::logic::time;
use crate::logic::words::Tone;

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
    let lines_of = |find: fn(&Overview) -> Vec<Finding>| {
        Memo::new(move |_| data.with(|data| data.as_ref().map(find)).unwrap_or_default())
    };
    let (found, past) = (lines_of(listed_findings), lines_of(|it| it.status.notes.clone()));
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
        } else {
            all_clear()
        }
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
            {live(move || lines("past-outages", "Notes", &past.get(), Tone::Calm))}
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
                    <a href=format!("{}{}", dom::base(), finding.page)>{finding.text_with(local_clock)}</a>
                    <p class="remedy">{finding.remedy.clone()}</p>
                </div>
            </li>
        }
    });
    view! { <ul class=class aria-label=label>{rows.collect_view()}</ul> }.into_any()
}
