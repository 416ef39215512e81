//! The top of a page: its tabs, and whether the page is up to date, with a button to pause.

use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use super::icons;
use super::icons::Icon;
use super::live::live;
use crate::app::App;
use crate::app::browser::location::href;
use crate::app::browser::poll::Poll;
use crate::logic::live_updates::{Connection, Pause, Standing};
use crate::logic::route::{Route, Section};
use crate::logic::time;

/// The top of a page: its title or the tabs of its section, and whether it is up to date.
#[component]
pub(crate) fn PageHeader(
    app: App,
    /// Loads the page's data.
    poll: Poll,
    title: &'static str,
) -> impl IntoView {
    let route = app.location.with_untracked(|location| location.route.clone());
    let pages = route.section().map(Section::pages).filter(|pages| pages.len() > 1);
    let tab = |page: &Route| {
        let current = (*page == route).then_some("page");
        view! { <a href=href(page, "") aria-current=current>{page.title()}</a> }
    };
    let tabs = pages.map(|pages| {
        view! { <nav class="tabs" aria-label="Tabs">{pages.iter().map(tab).collect_view()}</nav> }
    });

    // The current tab shows the title already. Screen readers still need the heading.
    let is_in_tab = pages.is_some_and(|pages| pages.contains(&route)) && route.title() == title;

    view! {
        <div class="page-top">
            <h1 id="heading" tabindex="-1" class:hidden=is_in_tab>{title}</h1>
            {tabs}
            <PollStatus app poll />
        </div>
    }
}

/// Whether the page is up to date, and a button that pauses its updates.
#[component]
pub(crate) fn PollStatus(app: App, poll: Poll) -> impl IntoView {
    let standing = Memo::new(move |_| {
        let standing = poll.connection.with(Connection::standing);
        let is_loading = standing == Standing::Live && poll.has_old_filter.get();
        if is_loading { Standing::Waiting } else { standing }
    });
    let is_paused =
        Memo::new(move |_| poll.connection.with(|connection| connection.is_paused(Pause::Wanted)));

    let class = move || match standing.get() {
        Standing::Waiting => "live waits",
        Standing::Live => "live on",
        Standing::Stale(..) => "live stale",
        Standing::Paused(..) => "live paused",
    };
    let text = move || match standing.get() {
        Standing::Waiting => "Loading".to_owned(),
        Standing::Live => "Live".to_owned(),
        Standing::Stale(at, failure) => {
            format!("{}{}", failure.title(), as_of(app, at))
        }
        Standing::Paused(at, why) => format!("Paused: {}{}", why.why(), as_of(app, at)),
    };

    let button_icon = move || {
        let paths = if is_paused.get() { icons::GO } else { icons::PAUSE };
        view! { <Icon paths /> }
    };
    let toggle = move |_| {
        let on = !is_paused.get_untracked();
        poll.connection.update(|connection| connection.pause(Pause::Wanted, on));
    };

    view! {
        <div class="status">
            <span class=class>
                <span class="live-dot" aria-hidden="true"></span>
                <span>{live(text)}</span>
            </span>
            <button
                type="button"
                class="quiet small"
                on:click=toggle
                aria-pressed=move || is_paused.get().to_string()
                title="Pause or resume live updates"
            >
                {live(button_icon)}
                <span>{live(move || if is_paused.get() { "Resume" } else { "Pause" })}</span>
            </button>
        </div>
    }
}

/// The suffix that says how old the page's data is. `at_ms` is the time of the last response.
fn as_of(app: App, at_ms: Option<u64>) -> String {
    let Some(at_ms) = at_ms else { return String::new() };
    let ago = time::age(StoreTime(at_ms * 1_000), StoreTime(app.second.get() * 1_000));
    format!(" \u{b7} as of {ago} ago")
}
