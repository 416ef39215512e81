//! The frame of every page.

mod alert;
mod ignored_filters;
mod side;

use latchkey_api::statistics::Statistics;
use leptos::prelude::*;

use super::access::AccessPage;
use super::access::sign_in::SignInPage;
use super::audit::AuditLogPage;
use super::browser::location::href;
use super::browser::{fetch, poll};
use super::budgets::BudgetsPage;
use super::client_reports::ClientReportPage;
use super::conflicts::RejectionsPage;
use super::data_loss::DataLossBanner;
use super::duplicates::DuplicatesPage;
use super::gateways::GatewaysPage;
use super::keys::actions::ActionDialog;
use super::keys::find::SearchDialog;
use super::keys::list::KeyListPage;
use super::keys::page::KeyPage;
use super::outages::OutagesPage;
use super::overview::OverviewPage;
use super::settlements::SettlePage;
use super::stored_errors::StoredErrorsPage;
use super::traffic::RequestsPage;
use super::traffic::missed::MissedPage;
use super::widgets::help;
use super::widgets::help::HelpDialog;
use super::widgets::live::live;
use super::widgets::notices::{FailureAlert, Loading, Notice};
use super::{App, StuckKeys, Who, live_updates};
use crate::logic::failure::Failure;
use crate::logic::route::Route;
use crate::logic::words;
use crate::logic::words::Tone;
use alert::AlertBanner;
use ignored_filters::IgnoredFilters;
use side::Sidebar;

/// The polling interval for the number of stuck keys, in ms.
const STUCK_EVERY_MS: u64 = 10_000;

/// The root of the dashboard.
#[component]
pub(crate) fn Shell(app: App) -> impl IntoView {
    // Several requests can each find that you are signed out. The memo ignores such repeats, which
    // would redraw the sign-in form. Any real change of the user redraws everything, so components
    // may read the user untracked.
    let who = Memo::new(move |_| app.who.get());
    let content = move || match who.get() {
        Who::Loading => view! { <main id="main"><Loading /></main> }.into_any(),
        Who::SignedOut => view! { <SignInPage app /> }.into_any(),
        Who::SignedIn(_) => view! { <SignedIn app /> }.into_any(),
        Who::Failed(failure) => view! { <UserFailure app failure /> }.into_any(),
    };

    view! {
        {live(content)}
        <div class="hidden" role="status" aria-live="polite">
            {live(move || app.announcement.get())}
        </div>
    }
}

/// Says why the user could not be loaded.
#[component]
fn UserFailure(app: App, failure: Failure) -> impl IntoView {
    view! {
        <main class="sign-in" id="main">
            <div class="card">
                <h1 id="heading" tabindex="-1">"Latchkey"</h1>
                <FailureAlert failure />
                <button type="button" class="primary" on:click=move |_| app.load_user()>
                    "Try again"
                </button>
            </div>
        </main>
    }
}

/// The sidebar, the current page, and the dialogs that every page has.
#[component]
fn SignedIn(app: App) -> impl IntoView {
    poll_stuck_keys(app);
    live_updates::listen(app);
    help::listen(app);

    let route = Memo::new(move |_| app.location.with(|location| location.route.clone()));
    Effect::new(move |_| document().set_title(&tab_title(app, &route.get())));
    Effect::new(move |_| app.announce(route.get().title()));

    let current_page = move || page_at(app, route.get());
    view! {
        <a class="skip" href="#main">"Skip to content"</a>
        <div class="frame">
            <Sidebar app route />
            <div class="content">
                <AlertBanner app />
                <ReadOnlyBanner app />
                <main id="main" tabindex="-1">
                    <DataLossBanner app />
                    <IgnoredFilters app />
                    {current_page}
                </main>
            </div>
        </div>
        <ActionDialog app />
        <SearchDialog app />
        <HelpDialog open=app.help_open />
    }
}

/// Keeps the number of stuck keys (those that need an operator) up to date, for the sidebar and the
/// tab's title.
fn poll_stuck_keys(app: App) {
    let load = move || async move {
        // The server's event stream has the number too, so send no request while it is connected.
        if app.stream.connected.get_untracked() {
            return Ok(None);
        }
        // Only `open`, the counts of keys without a final result, and the time are used. So ask for
        // the least traffic statistics: one minute, one total, and no time series.
        fetch::get("/statistics?minutes=1&by=total&spans=false").await.map(Some)
    };
    let on_response = move |statistics: Option<Statistics>| {
        let Some(Statistics { now_us: now, open, .. }) = statistics else { return };
        app.sync_clock(now);
        // `more` says that the store has more keys than the server counted, as in "1000+ stuck".
        app.stuck.set(Some(StuckKeys { count: open.stuck, more: open.more }));
    };

    poll::poll(app, STUCK_EVERY_MS, load, on_response);
}

/// The title of the browser's tab.
fn tab_title(app: App, route: &Route) -> String {
    let environment = app.me().map(|me| me.environment).unwrap_or_default();
    let name = if environment.is_empty() { "Latchkey" } else { &environment };

    let is_key = matches!(route, Route::Key(_));
    let label = app.label.get();
    let title = if is_key && !label.is_empty() { label } else { route.title() };

    // Tabs are narrow, and you open many keys, so a key's tab has no badge.
    let badge = match app.stuck.get() {
        Some(stuck) if !is_key => words::title_badge((stuck.count, stuck.more)).unwrap_or_default(),
        _ => String::new(),
    };

    format!("{badge}{title} \u{b7} {name}")
}

fn page_at(app: App, route: Route) -> AnyView {
    match route {
        Route::Overview => view! { <OverviewPage app /> }.into_any(),
        Route::InFlight => view! { <KeyListPage app /> }.into_any(),
        Route::Key(identity) => view! { <KeyPage app identity /> }.into_any(),
        Route::Duplicates => view! { <DuplicatesPage app /> }.into_any(),
        Route::Settle => view! { <SettlePage app /> }.into_any(),
        Route::Conflicts => view! { <RejectionsPage app /> }.into_any(),
        Route::StoredErrors => view! { <StoredErrorsPage app /> }.into_any(),
        Route::Traffic => view! { <RequestsPage app /> }.into_any(),
        Route::Missed => view! { <MissedPage app /> }.into_any(),
        Route::Outages => view! { <OutagesPage app /> }.into_any(),
        Route::Clients => view! { <ClientReportPage app /> }.into_any(),
        Route::Budgets => view! { <BudgetsPage app /> }.into_any(),
        Route::Gateways => view! { <GatewaysPage app /> }.into_any(),
        Route::Audit => view! { <AuditLogPage app /> }.into_any(),
        Route::Access => view! { <AccessPage app /> }.into_any(),
        Route::Unknown => view! { <NotFoundPage /> }.into_any(),
    }
}

#[component]
fn NotFoundPage() -> impl IntoView {
    view! {
        <h1 id="heading" tabindex="-1">"Page not found"</h1>
        <p><a href=href(&Route::Overview, "")>"Go to the overview"</a></p>
    }
}

#[component]
fn ReadOnlyBanner(app: App) -> impl IntoView {
    live(move || {
        let is_read_only = app.me().is_some_and(|me| me.read_only);
        is_read_only.then(|| {
            view! {
                <div class="banner">
                    <Notice tone=Tone::Calm title="Read-only mode" detail="Changes are disabled." />
                </div>
            }
        })
    })
}
