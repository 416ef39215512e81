//! The frame of every page.

mod side;

use latchkey_api::statistics::Statistics;
use leptos::prelude::*;

use super::access::sign_in;
use super::browser::location::href;
use super::browser::{fetch, poll};
use super::keys::{actions, find, list, page};
use super::widgets::parts::{live, notice};
use super::widgets::{help, parts};
use super::{
    App, Who, access, audit, budgets, client_reports, conflicts, data_loss, gateways, live_updates,
    outages, overview, settlements, stored_errors, traffic,
};
use crate::logic::failure::Failure;
use crate::logic::route::Route;
use crate::logic::words::{self, Tone};

/// The polling interval for the number of stuck keys, in ms.
const STUCK_EVERY_MS: u64 = 10_000;

/// All of it.
pub(crate) fn shell(app: App) -> AnyView {
    // A form must not be drawn again because another request found that you are signed out.
    let who = Memo::new(move |_| app.who.get());
    let drawn = move || match who.get() {
        Who::Asking => view! { <main id="main">{parts::waiting()}</main> }.into_any(),
        Who::SignedOut => sign_in::page(app),
        Who::SignedIn(_) => signed_in(app),
        Who::Failed(failure) => unknown(app, &failure),
    };
    view! {
        {live(drawn)}
        <div class="hidden" role="status" aria-live="polite">{live(move || app.said.get())}</div>
    }
    .into_any()
}

fn unknown(app: App, failure: &Failure) -> AnyView {
    view! {
        <main class="sign-in" id="main">
            <div class="card">
                <h1 id="heading" tabindex="-1">"Latchkey"</h1>
                {parts::failed(failure)}
                <button type="button" class="primary" on:click=move |_| app.ask_who()>"Try again"</button>
            </div>
        </main>
    }
    .into_any()
}

fn signed_in(app: App) -> AnyView {
    poll::poll(
        app,
        STUCK_EVERY_MS,
        move || async move {
            // Events have the number too.
            if app.stream.connected.get_untracked() {
                return Ok(None);
            }
            fetch::get("/statistics?minutes=1&by=total&spans=false").await.map(Some)
        },
        move |data: Option<Statistics>| {
            let Some(data) = data else { return };
            app.heard(data.now_us);
            app.stuck.set(Some((data.open.stuck, data.open.more)));
        },
    );
    live_updates::listen(app);
    help::listen(app);
    let route = Memo::new(move |_| app.location.with(|location| location.route.clone()));
    Effect::new(move |_| {
        let environment = app.me().map(|me| me.environment).unwrap_or_default();
        let is_key = matches!(route.get(), Route::Key(_));
        let label = Some(app.label.get()).filter(|it| is_key && !it.is_empty());
        let title = label.unwrap_or_else(|| route.get().title());
        let name = if environment.is_empty() { "Latchkey" } else { &environment };
        // Tabs are narrow, and you open many keys.
        let badge =
            app.stuck.get().filter(|_| !is_key).and_then(words::title_badge).unwrap_or_default();
        document().set_title(&format!("{badge}{title} \u{b7} {name}"));
    });
    Effect::new(move |_| app.say(route.get().title()));
    let page = move || match route.get() {
        Route::Overview => overview::page(app),
        Route::InFlight => list::page(app),
        Route::Key(identity) => page::page(app, identity),
        Route::Duplicates => crate::app::duplicates::page(app),
        Route::Settle => settlements::page(app),
        Route::Conflicts => conflicts::page(app),
        Route::StoredErrors => stored_errors::page(app),
        Route::Traffic => traffic::page(app),
        Route::Missed => traffic::missed::page(app),
        Route::Outages => outages::page(app),
        Route::Clients => client_reports::page(app),
        Route::Budgets => budgets::page(app),
        Route::Gateways => gateways::page(app),
        Route::Audit => audit::page(app),
        Route::Access => access::page(app),
        Route::Unknown => not_found(),
    };
    view! {
        <a class="skip" href="#main">"Skip to content"</a>
        <div class="frame">
            {side::side(app, route)}
            <div class="content">
                {read_only(app)}
                <main id="main" tabindex="-1">{data_loss::banner(app)}{page}</main>
            </div>
        </div>
        {actions::dialog(app)}
        {find::find(app)}
        {help::help(app)}
    }
    .into_any()
}

fn not_found() -> AnyView {
    view! {
        <h1 id="heading" tabindex="-1">"Page not found"</h1>
        <p><a href=href(&Route::Overview, "")>"Go to the overview"</a></p>
    }
    .into_any()
}

fn read_only(app: App) -> impl IntoView {
    move || {
        app.me().filter(|me| me.read_only).map(|_| {
            let (title, detail) = ("Read-only mode".to_owned(), "Changes are disabled.".to_owned());
            view! { <div class="banner">{notice(Tone::Calm, title, detail, None)}</div> }
        })
    }
}
