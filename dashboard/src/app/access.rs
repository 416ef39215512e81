//! The tokens and their roles. Tokens can't be created here, so a hijacked browser can't create any.

use latchkey_api::access::{TokenInfo, TokenList};
use leptos::prelude::*;

use super::page::{self, part};
use super::parts::live;
use super::{App, fetch, icons, parts, status};
use crate::logic::{time, words};

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, list) = page::load(app, || (), |()| fetch::get::<TokenList>("/tokens"));
    view! {
        {status::top(app, poll, "Access")}
        {live(move || app.me().map(|me| {
            let (role, may) = words::role(me.role);
            let bodies = if me.may_see_bodies { "can" } else { "can't" };
            view! {
                <p class="lead">
                    "Signed in as "<strong>{me.actor}</strong>". "{role}": "{may}". You "{bodies}
                    " view stored bodies. Server version "{me.version}"."
                </p>
            }
        }))}
        {page::content(poll, parts::failed, move || part(list, move |list| table(app, list)))}
        <section class="card" aria-labelledby="made-title">
            <h2 id="made-title">"Create and revoke tokens"</h2>
            <p>"Run these on the server, with the server's own store settings:"</p>
            {parts::shell_line(app, "create", || "latchkey token create --name anna --role operator".to_owned())}
            {parts::shell_line(app, "revoke", || "latchkey token revoke ID".to_owned())}
        </section>
    }
    .into_any()
}

fn table(app: App, TokenList { tokens }: &TokenList) -> AnyView {
    if tokens.is_empty() {
        let detail = "Until you create one, only the one-time link works, and only on the server's \
                      own machine.";
        return parts::empty(icons::PERSON, "No tokens yet", detail, None);
    }
    let heads = ["Name", "Role", "Stored bodies", "Created", "Expires", "Id"];
    let rows = tokens.iter().map(|token| row(app, token)).collect_view();
    parts::table("tokens", "Tokens", &heads, 0..0, rows.into_any())
}

fn expiry(app: App, at_us: u64) -> AnyView {
    let text = move || match time::left(at_us, app.store_now()) {
        Some(left) => format!("In {left}"),
        None => "Expired".to_owned(),
    };
    view! { <span title=parts::utc(at_us)>{live(text)}</span> }.into_any()
}

fn row(app: App, token: &TokenInfo) -> AnyView {
    let (role, may) = words::role(token.role);
    let bodies = if token.may_see_bodies { "Can view" } else { "No access" };
    view! {
        <tr>
            <th scope="row">{token.name.clone()}</th>
            <td>{role}", "<span class="faint">{may}</span></td>
            <td data-label="Bodies">{bodies}</td>
            <td data-label="Created">{parts::ago(app, token.created_at_us)}</td>
            <td data-label="Expires">{token.expires_at_us.map_or_else(|| "Never".into_any(), |at_us| expiry(app, at_us))}</td>
            <td data-label="ID"><code>{token.id.clone()}</code></td>
        </tr>
    }
    .into_any()
}
