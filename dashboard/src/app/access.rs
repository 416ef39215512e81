//! The tokens and the sessions. Tokens can't be created here, so a hijacked browser can't create any.

mod end;

use latchkey_api::access::{SessionInfo, SessionList, TokenInfo, TokenList};
use leptos::prelude::*;

use super::page::{self, part};
use super::parts::live;
use super::{App, fetch, icons, parts, status};
use crate::logic::{time, words};
use end::Ending;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let ask = async |()| {
        Ok((
            fetch::get::<TokenList>("/tokens").await?,
            fetch::get::<SessionList>("/sessions").await?,
        ))
    };
    let ((poll, lists), ending) = (page::load(app, || (), ask), Ending::new(app));
    let tables = move |(tokens, sessions): &(TokenList, SessionList)| {
        view! { {self::tokens(ending, tokens)}<h2>"Sessions"</h2>{self::sessions(ending, sessions)} }
    };
    view! {
        {status::top(app, poll, "Access")}
        {live(move || app.me().map(|me| {
            let (role, may) = words::role(me.role);
            let bodies = if me.may_see_bodies { "can" } else { "can't" };
            let text = format!(". {role}: {may}. You {bodies} view stored bodies. Namespaces: {}. Server version {}.", namespaces(&me.namespaces), me.version);
            view! { <p class="lead">"Signed in as "<strong>{me.actor}</strong>{text}</p> }
        }))}
        {page::content(poll, parts::failed, move || part(lists, tables))}
        <section class="card" aria-labelledby="made-title">
            <h2 id="made-title">"Create a token"</h2>
            <p>"Run this on the server, with the server's own store settings:"</p>
            {parts::shell_line(app, "create", || "latchkey token create --name anna --role operator".to_owned())}
        </section>
        {ending.dialog(poll)}
    }
    .into_any()
}

fn namespaces(names: &[String]) -> String {
    if names.is_empty() { "all".to_owned() } else { names.join(", ") }
}

fn tokens(ending: Ending, TokenList { tokens }: &TokenList) -> AnyView {
    if tokens.is_empty() {
        let detail = "Until you create one, only the one-time link works, and only on the server's \
                      own machine.";
        return parts::empty(icons::PERSON, "No tokens yet", detail, None);
    }
    let heads =
        ["Name", "Role", "Namespaces", "Stored bodies", "Created", "Expires", "Id", "Action"];
    let rows = tokens.iter().map(|it| token(ending, it)).collect_view();
    parts::table("tokens", "Tokens", &heads, 0..0, rows.into_any())
}

fn expiry(app: App, at_us: u64) -> AnyView {
    let text = move || match time::left(at_us, app.store_now()) {
        Some(left) => format!("In {left}"),
        None => "Expired".to_owned(),
    };
    view! { <span title=parts::utc(at_us)>{live(text)}</span> }.into_any()
}

fn token(ending: Ending, token: &TokenInfo) -> AnyView {
    let ((role, may), app) = (words::role(token.role), ending.app);
    let bodies = if token.may_see_bodies { "Can view" } else { "No access" };
    view! {
        <tr>
            <th scope="row">{token.name.clone()}</th>
            <td>{role}", "<span class="faint">{may}</span></td>
            <td data-label="Namespaces">{namespaces(&token.namespaces)}</td>
            <td data-label="Bodies">{bodies}</td>
            <td data-label="Created">{parts::ago(app, token.created_at_us)}</td>
            <td data-label="Expires">{token.expires_at_us.map_or_else(|| "Never".into_any(), |at_us| expiry(app, at_us))}</td>
            <td data-label="ID"><code>{token.id.clone()}</code></td>
            <td>{ending.button("Revoke token", &token.name, format!("/tokens/{}/revoke", token.id))}</td>
        </tr>
    }
    .into_any()
}

fn sessions(ending: Ending, SessionList { sessions }: &SessionList) -> AnyView {
    let row = |it: &SessionInfo| {
        view! {
            <tr>
                <th scope="row">{it.actor.clone()}</th>
                <td data-label="From">{it.address.clone()}</td>
                <td data-label="Last used">{parts::ago(ending.app, it.used_at_us)}</td>
                <td>{ending.button("End session", &it.actor, format!("/sessions/{}/end", it.id))}</td>
            </tr>
        }
        .into_any()
    };
    let rows = sessions.iter().map(row).collect_view();
    parts::table(
        "sessions",
        "Sessions",
        &["User", "From", "Last used", "Action"],
        0..0,
        rows.into_any(),
    )
}
