//! The dashboard's sign-in page: with a token, with single sign-on (SSO), or with the one-time link
//! that a server without tokens prints. The URL stays, so that you return to the same page.

use latchkey_api::access::{Me, SignIn};
use leptos::prelude::*;

use super::handover;
use crate::app::App;
use crate::app::browser::send_once::send_once;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::icons;
use crate::app::widgets::icons::Icon;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{FailureAlert, Notice};
use crate::logic::failure::Failure;
use crate::logic::filters;
use crate::logic::words::Tone;

/// The sign-in page.
#[component]
pub(crate) fn SignInPage(app: App) -> impl IntoView {
    // The Pay page of the example shop links here with the one-time link's code, as
    // `#once=CODE#find=KEY`. The server refuses that link if it is opened from another site, so
    // offer it as a button on this site.
    let form = match location().hash().unwrap_or_default().strip_prefix("#once=") {
        Some(rest) => {
            let address = format!("{}/login?once={rest}", dom::base());
            view! {
                <a class="button" target="_self" href=address>"Sign in with the one-time link"</a>
            }
            .into_any()
        }
        None => view! { <TokenForm app /> }.into_any(),
    };

    view! {
        <main class="sign-in" id="main">
            <div class="card">
                <p class="brand"><Icon paths=icons::KEY />"Latchkey"</p>
                <h1 id="heading" tabindex="-1">"Sign in"</h1>
                {form}
            </div>
        </main>
    }
}

#[component]
fn TokenForm(app: App) -> impl IntoView {
    let token = RwSignal::new(String::new());
    let busy = RwSignal::new(false);
    let last_failure = RwSignal::new(None::<Failure>);
    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let body = SignIn { token: token.get_untracked() };
        send_once(busy, async move {
            match fetch::post::<Me>("/session", &body).await {
                Ok(me) => handover::sign_in(app, me),
                Err(failure) => last_failure.set(Some(failure)),
            }
        });
    };
    Effect::new(|_| dom::focus("token"));

    view! {
        <form class="stack" on:submit=on_submit>
            {used_link(app)}
            {dom::has_sso().then(|| view! { <SingleSignOn app /> })}
            <label class="field wide">
                <span>"Token"</span>
                <input
                    id="token"
                    type="password"
                    name="token"
                    required
                    autocomplete="current-password"
                    placeholder="lk_\u{2026}"
                    bind:value=token
                />
            </label>
            {live(move || last_failure.get().map(|failure| view! { <FailureAlert failure /> }))}
            <button type="submit" class="primary" disabled=move || busy.get()>
                {live(move || if busy.get() { "Signing in\u{2026}" } else { "Sign in" })}
            </button>
            <p class="faint">
                "Don't have a token? Run this on the server, with the server's own store settings: "
                <code>"latchkey token create --name anna --role operator"</code>
            </p>
            <p class="faint">"First time here? Use the one-time link in the server's output."</p>
        </form>
    }
}

/// An alert if the server has refused a one-time link, and redirected here with `?link=used`.
fn used_link(app: App) -> Option<AnyView> {
    let detail = "It was used already, is older than 10 minutes, or a token exists. Sign in with \
                  a token, or restart the server for a new link.";
    let led_here = app.location.get_untracked().query == "?link=used";
    led_here.then(|| alert("This link no longer works", detail))
}

fn alert(title: &'static str, detail: &'static str) -> AnyView {
    view! { <div role="alert"><Notice tone=Tone::Bad title detail /></div> }.into_any()
}

/// The button for single sign-on, which returns to the current page. After a failure the server
/// redirects here with `?sso=REASON`, and an alert explains that.
#[component]
fn SingleSignOn(app: App) -> impl IntoView {
    let location = app.location.get_untracked();
    let failed = location.query.strip_prefix("?sso=");
    let page = match failed {
        Some(_) => "/".to_owned(),
        None => format!("{}{}", location.route.path(), location.query),
    };
    let detail = match failed {
        Some("forbidden") => {
            "You are in none of the groups that may use Latchkey. Ask its administrators for \
             access."
        }
        _ => "Try again, or sign in with a token. The server's log has the reason.",
    };
    let address = format!("{}/sso{}", dom::base(), filters::write(&[("page", page)]));
    view! {
        {failed.map(|_| alert("SSO failed", detail))}
        <a class="button" target="_self" href=address>"Sign in with SSO"</a>
    }
}
