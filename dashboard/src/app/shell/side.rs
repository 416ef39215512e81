//! Draws the sidebar: navigation, environment and user. `logic/route.rs` has the pages' order and titles.

use latchkey_api::Named as _;
use leptos::prelude::*;

use super::super::{App, Who};
use crate::app::browser::location::href;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::icons;
use crate::app::widgets::icons::icon;
use crate::app::widgets::parts::live;
use crate::logic::route::{Route, Section};

/// The column with the menu.
pub(super) fn side(app: App, route: Memo<Route>) -> AnyView {
    let link = |section: Section| {
        let first_page = section.pages().first().unwrap_or(&Route::Overview);
        let current = move || (route.with(Route::section) == Some(section)).then_some("true");
        let badge = (section == Section::Keys).then(|| stuck_count(app));
        view! {
            <a href=href(first_page, "") aria-current=current>
                {icon(icon_of(section))}<span>{section.title()}</span>{badge}
            </a>
        }
    };
    let links = Section::ALL.map(link).collect_view();
    let manual = dom::has_manual().then(|| {
        let address = move || format!("{}/docs/{}", dom::base(), route.with(Route::manual_page));
        view! { <a class="button quiet" href=address target="_blank">{icon(icons::FILE)}<span>"Manual"</span></a> }
    });
    view! {
        <header class="side">
            <div class="side-top">
                <a class="brand" href=href(&Route::Overview, "") aria-label="Latchkey, overview">
                    {icon(icons::KEY)}<span>"Latchkey"</span>
                </a>
                {environment(app)}
            </div>
            <button type="button" class="search" on:click=move |_| app.finding.set(true)>
                {icon(icons::SEARCH)}<span>"Search"</span><kbd>"/"</kbd>
            </button>
            <nav aria-label="Pages">{links}</nav>
            <div class="side-end">
                {manual}
                {scheme_button()}
                {person(app)}
            </div>
        </header>
    }
    .into_any()
}

const fn icon_of(section: Section) -> &'static str {
    match section {
        Section::Overview => icons::OVERVIEW,
        Section::Keys => icons::FLIGHT,
        Section::Traffic => icons::CHART,
        Section::Admin => icons::GATEWAY,
    }
}

/// How many keys are stuck, if any.
fn stuck_count(app: App) -> AnyView {
    let drawn = move || {
        app.stuck.get().filter(|(number, _)| *number > 0).map(|(number, more)| {
            let text = if more { format!("{number}+") } else { number.to_string() };
            view! { <span class="count">{text}<span class="hidden">" stuck"</span></span> }
        })
    };
    live(drawn)
}

/// The name of this deployment. Production is highlighted.
fn environment(app: App) -> impl IntoView {
    move || {
        app.me().map(|me| me.environment).filter(|name| !name.is_empty()).map(|name| {
            let live = name.to_ascii_lowercase().contains("prod");
            let class = if live { "environment live-one" } else { "environment" };
            view! { <span class=class><span class="hidden">"Environment: "</span>{name}</span> }
        })
    }
}

fn scheme_button() -> AnyView {
    let scheme = RwSignal::new(dom::scheme());
    let shown = move || match scheme.get().as_str() {
        "light" => ("Light theme", "dark"),
        "dark" => ("Dark theme", ""),
        _ => ("System theme", "light"),
    };
    let click = move |_| {
        let (_, next) = untrack(shown);
        dom::set_scheme(next);
        scheme.set(next.to_owned());
    };
    view! {
        <button type="button" class="quiet" on:click=click>
            {icon(icons::SCHEME)}<span>{live(move || shown().0)}</span>
        </button>
    }
    .into_any()
}

fn person(app: App) -> AnyView {
    let out = move |_| {
        leptos::task::spawn_local(async move {
            match fetch::sign_out().await {
                Ok(()) => app.who.set(Who::SignedOut),
                Err(failure) => app.say(failure.title()),
            }
        });
    };
    let name = move || app.me().map(|me| me.actor).unwrap_or_default();
    let role = move || app.me().map(|me| me.role.name()).unwrap_or_default();
    view! {
        <div class="person">
            <span>{icon(icons::PERSON)}<span class="person-name">{live(name)}</span><span class="faint">{live(role)}</span></span>
            <button type="button" class="quiet small" on:click=out>"Sign out"</button>
        </div>
    }
    .into_any()
}
