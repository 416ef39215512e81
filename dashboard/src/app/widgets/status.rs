//! The top of a page: its tabs, and whether the page is up to date, with a button to pause.

use leptos::prelude::*;

use super::icons::{self, icon};
use super::parts::live;
use crate::app::App;
use crate::app::browser::location::href;
use crate::app::browser::poll::Poll;
use crate::logic::live_updates::{Pause, Standing};
use crate::logic::route::{Route, Section};
use crate::logic::time;

/// The top of a page: its title or the tabs of its section, and whether it is up to date.
pub(crate) fn top(app: App, poll: Poll, title: &'static str) -> AnyView {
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
            {status(app, poll)}
        </div>
    }
    .into_any()
}

/// Shows the status of polling.
pub(crate) fn status(app: App, poll: Poll) -> AnyView {
    let standing = Memo::new(move |_| poll.connection.with(|it| it.standing()));
    let wanted = Memo::new(move |_| poll.connection.with(|it| it.is_paused(Pause::Wanted)));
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
    let toggle = move |_| {
        let on = !wanted.get_untracked();
        poll.connection.update(|it| it.pause(Pause::Wanted, on));
    };
    view! {
        <div class="status">
            <span class=class><span class="live-dot" aria-hidden="true"></span><span>{live(text)}</span></span>
            <button type="button" class="quiet small" on:click=toggle aria-pressed=move || wanted.get().to_string()
                title="Pause or resume live updates">
                {live(move || icon(if wanted.get() { icons::GO } else { icons::PAUSE }))}
                <span>{live(move || if wanted.get() { "Resume" } else { "Pause" })}</span>
            </button>
        </div>
    }
    .into_any()
}

fn as_of(app: App, at_ms: Option<u64>) -> String {
    let Some(at_ms) = at_ms else { return String::new() };
    let ago = time::age(at_ms * 1_000, app.second.get() * 1_000);
    format!(" \u{b7} as of {ago} ago")
}
