//! Draws the sidebar: navigation, environment and user. `logic/route.rs` has the pages' order and
//! titles.

use latchkey_api::Named as _;
use leptos::prelude::*;

use crate::app::browser::location::href;
use crate::app::browser::send_once::send_once;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::icons;
use crate::app::widgets::icons::Icon;
use crate::app::widgets::live::live;
use crate::app::{App, StuckKeys, Who};
use crate::logic::route::{Route, Section};

/// The column with the menu.
#[component]
pub(super) fn Sidebar(
    app: App,
    /// The current page.
    route: Memo<Route>,
) -> impl IntoView {
    let link = |section: Section| {
        let first_page = section.pages().first().unwrap_or(&Route::Overview);
        let current = move || (route.with(Route::section) == Some(section)).then_some("true");
        let badge = (section == Section::Keys).then(|| view! { <StuckCount app /> });
        view! {
            <a href=href(first_page, "") aria-current=current>
                <Icon paths=icon_of(section) />
                <span>{section.title()}</span>
                {badge}
            </a>
        }
    };
    let links = Section::ALL.map(link).collect_view();

    let manual = dom::has_manual().then(|| {
        let address = move || format!("{}/docs/{}", dom::base(), route.with(Route::manual_page));
        view! {
            <a class="button quiet" href=address target="_blank">
                <Icon paths=icons::FILE />
                <span>"Manual"</span>
            </a>
        }
    });

    view! {
        <header class="side">
            <div class="side-top">
                <a class="brand" href=href(&Route::Overview, "") aria-label="Latchkey, overview">
                    <Icon paths=icons::KEY />
                    <span>"Latchkey"</span>
                </a>
                <Environment app />
            </div>
            <button type="button" class="search" on:click=move |_| app.search_open.set(true)>
                <Icon paths=icons::SEARCH />
                <span>"Search"</span>
                <kbd>"/"</kbd>
            </button>
            <nav aria-label="Pages">{links}</nav>
            <div class="side-end">
                {manual}
                <SchemeButton />
                <CurrentUser app />
            </div>
        </header>
    }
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
#[component]
fn StuckCount(app: App) -> impl IntoView {
    live(move || {
        let StuckKeys { count, more } = app.stuck.get().filter(|stuck| stuck.count > 0)?;
        let text = if more { format!("{count}+") } else { count.to_string() };
        Some(view! { <span class="count">{text}<span class="hidden">" stuck"</span></span> })
    })
}

/// The name of this deployment. Production is highlighted.
#[component]
fn Environment(app: App) -> impl IntoView {
    live(move || {
        let name = app.me()?.environment;
        if name.is_empty() {
            return None;
        }

        let is_production = name.to_ascii_lowercase().contains("prod");
        let class = if is_production { "environment live-one" } else { "environment" };
        Some(view! { <span class=class><span class="hidden">"Environment: "</span>{name}</span> })
    })
}

/// Cycles through the colour schemes: the system's, light and dark.
#[component]
fn SchemeButton() -> impl IntoView {
    let scheme = RwSignal::new(dom::scheme());
    let label = move || match scheme.get().as_str() {
        "light" => "Light theme",
        "dark" => "Dark theme",
        _ => "System theme",
    };
    let on_click = move |_| {
        let next = match scheme.get_untracked().as_str() {
            "light" => "dark",
            "dark" => "",
            _ => "light",
        };
        dom::set_scheme(next);
        scheme.set(next.to_owned());
    };

    view! {
        <button type="button" class="quiet" on:click=on_click>
            <Icon paths=icons::SCHEME />
            <span>{live(label)}</span>
        </button>
    }
}

/// Who is signed in, and the button that signs out.
#[component]
fn CurrentUser(app: App) -> impl IntoView {
    let busy = RwSignal::new(false);
    let sign_out = move |_| {
        send_once(busy, async move {
            match fetch::sign_out().await {
                Ok(()) => app.who.set(Who::SignedOut),
                Err(failure) => {
                    let detail = format!(
                        "{}. Your session may still work, so try again before you leave this \
                         browser.",
                        failure.title()
                    );
                    app.alert("Sign-out failed", detail);
                }
            }
        });
    };
    let name = move || app.me().map(|me| me.actor).unwrap_or_default();
    let role = move || app.me().map(|me| me.role.name()).unwrap_or_default();

    view! {
        <div class="person">
            <span>
                <Icon paths=icons::PERSON />
                <span class="person-name">{live(name)}</span>
                <span class="faint">{live(role)}</span>
            </span>
            <button type="button" class="quiet small" on:click=sign_out>
                {live(move || if busy.get() { "Signing out\u{2026}" } else { "Sign out" })}
            </button>
        </div>
    }
}
