//! The dashboard's overview page: findings (problems that need a person), three figures, a row for
//! each rule, and one chart.
//!
//! A rule that *observes* only reports what it would have done. If all rules do, the page shows
//! those reports instead of the usual figures and chart.

use latchkey_api::overview::Overview;
use latchkey_api::overview::status::Finding;
use leptos::prelude::*;

use super::browser::dom;
use super::browser::poll::Poll;
use super::outages::OutageKeysLink;
use super::traffic::{ObservationsCard, ObservedChart, OutcomesChart, RulesCard};
use super::widgets::chart::WindowChoices;
use super::widgets::figures::Figures;
use super::widgets::icons::Icon;
use super::widgets::live::live;
use super::widgets::page::PageContent;
use super::widgets::status::PageHeader;
use super::widgets::text::with_code;
use super::widgets::times::clock;
use super::widgets::{icons, page};
use super::{App, traffic};
use crate::logic::figures::watched;
use crate::logic::overview::{any_rule_observes, listed_findings, notes, only_observes};
use crate::logic::route::Route;
use crate::logic::words::Tone;

/// The page.
#[component]
pub(crate) fn OverviewPage(app: App) -> impl IntoView {
    let (poll, data) = traffic::load(app);
    view! {
        <PageHeader app poll title="Overview" />
        <PageContent poll><Content app poll data /></PageContent>
    }
}

#[component]
fn Content(app: App, poll: Poll, data: page::Data<Overview>) -> impl IntoView {
    let findings_of = |find: fn(&Overview) -> Vec<Finding>| page::select(data, find);
    let findings = findings_of(listed_findings);
    // Notes only inform. `notes` splits them into those about a lack of traffic, and the others.
    let idle_notes = findings_of(|overview| notes(overview).0);
    let past_outages = findings_of(|overview| notes(overview).1);

    let figures = page::select(data, |data| watched(&data.statistics, &data.budgets));
    let some_observe = page::select(data, any_rule_observes);
    let all_observe = page::select(data, only_observes);
    let must_act = page::select(data, |data| data.status.must_act);

    let verdict = move || {
        if must_act.get() {
            finding_list(data, "verdict", "Needs attention", &findings.get(), Tone::Warn)
        } else if poll.failure().is_some() {
            // An old "No problem seen" is no evidence.
            ().into_any()
        } else {
            calm(data, &idle_notes.get())
        }
    };
    let note_list =
        move || finding_list(data, "past-outages", "Notes", &past_outages.get(), Tone::Calm);
    let main_chart = move || {
        if all_observe.get() {
            view! { <ObservedChart app data /> }.into_any()
        } else {
            view! { <OutcomesChart app data /> }.into_any()
        }
    };

    view! {
        <div class="stack">
            {live(verdict)}
            {live(move || (!all_observe.get()).then(|| view! { <Figures app figures /> }))}
            <RulesCard app data />
            {live(move || some_observe.get().then(|| view! { <ObservationsCard app data /> }))}
            {live(note_list)}
            <div class="choices"><WindowChoices app route=Route::Overview /></div>
            {live(main_chart)}
        </div>
    }
}

/// The green "No problem seen". Without traffic that proves little, so the `idle` notes, which say
/// so, stand next to it.
fn calm(data: page::Data<Overview>, idle: &[Finding]) -> AnyView {
    let notes = idle.iter().map(|note| view! { <p id="idle">{note.text_with(clock)}</p> });
    view! {
        <div class="verdict notice good">
            <Icon paths=icons::CHECK />
            <div>
                <p class="notice-title">{page::part(data, |data| data.status.calm_headline())}</p>
                {notes.collect_view()}
            </div>
        </div>
    }
    .into_any()
}

/// A notice for each of `found`: red if it is urgent, and otherwise in the `usual` tone.
fn finding_list(
    data: page::Data<Overview>,
    class: &'static str,
    label: &'static str,
    found: &[Finding],
    usual: Tone,
) -> AnyView {
    if found.is_empty() {
        return ().into_any();
    }

    let rows = found.iter().map(|finding| {
        let tone = if finding.is_urgent { Tone::Bad } else { usual };
        view! {
            <li class=format!("notice {}", tone.class())>
                <Icon paths=icons::of_tone(tone) />
                <div>
                    <a href=format!("{}{}", dom::base(), finding.page)>
                        {with_code(&finding.text_with(clock))}
                    </a>
                    <OutageKeysLink data finding=finding.clone() />
                    <p class="remedy">{with_code(&finding.remedy)}</p>
                </div>
            </li>
        }
    });

    view! { <ul class=class aria-label=label>{rows.collect_view()}</ul> }.into_any()
}
