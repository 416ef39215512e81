//! The "Access" page lists operators' tokens, their sessions, and shared links to clients' reports. Tokens can't be
//! created here, so a hijacked browser can't create any.

pub(crate) mod sign_in;

use latchkey_api::access::{SessionInfo, SessionList, TokenInfo, TokenList, TokenWarning};
use latchkey_api::client_reports::ReportLinkInfo;
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::client_reports::report_links;
use super::widgets::confirm::{Confirming, Question, RequestBody};
use super::widgets::page::part;
use super::widgets::parts::live;
use super::widgets::{icons, page, parts, status};
use crate::logic::words::{self, Tone};

/// What the page shows.
#[derive(PartialEq)]
struct Lists {
    tokens: TokenList,
    sessions: SessionList,
    links: Vec<ReportLinkInfo>,
}

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let ask = move |()| async move {
        Ok(Lists {
            tokens: fetch::get("/tokens").await?,
            sessions: fetch::get("/sessions").await?,
            links: report_links::load(app).await?,
        })
    };
    let ((poll, lists), confirming) = (page::load(app, || (), ask), Confirming::new(app));
    let tables = move |lists: &Lists| {
        view! {
            {tokens(confirming, &lists.tokens)}
            <h2>"Sessions"</h2>
            {sessions(confirming, &lists.sessions)}
            {report_links::table(confirming, &lists.links)}
        }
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
        {confirming.dialog(poll)}
    }
    .into_any()
}

fn namespaces(names: &[String]) -> String {
    if names.is_empty() { "all".to_owned() } else { names.join(", ") }
}

fn tokens(confirming: Confirming, TokenList { tokens }: &TokenList) -> AnyView {
    if tokens.is_empty() {
        let detail = "Until you create one, only the one-time link works, and only on the server's \
                      own machine.";
        return parts::empty(icons::PERSON, "No tokens yet", detail, None);
    }
    let heads =
        ["Name", "Role", "Namespaces", "Stored bodies", "Created", "Expires", "Id", "Action"];
    let rows = tokens.iter().map(|it| token(confirming, it)).collect_view();
    parts::table("tokens", "Tokens", &heads, 0..0, rows.into_any())
}

fn token(confirming: Confirming, token: &TokenInfo) -> AnyView {
    let ((role, may), app) = (words::role(token.role), confirming.app);
    let bodies = if token.may_see_bodies { "Can view" } else { "No access" };
    // The column "Expires" says that a token has expired.
    let warning = token.warning.filter(|warning| *warning != TokenWarning::Expired);
    let warning = warning
        .map(|warning| parts::badge(warning.text(TokenWarning::label), Tone::Warn, icons::WARN));
    let revoke = Question {
        action: "Revoke token",
        title: format!("Revoke token of {}", token.name),
        consequence: "You cannot undo this. A revoked token ends with its sessions.",
        path: format!("/tokens/{}/revoke", token.id),
        body: RequestBody::Reason,
    };
    view! {
        <tr>
            <th scope="row">{token.name.clone()}" "{warning}</th>
            <td class="wraps">{role}", "<span class="faint">{may}</span></td>
            <td data-label="Namespaces">{namespaces(&token.namespaces)}</td>
            <td data-label="Bodies">{bodies}</td>
            {parts::text_cell("Created", parts::ago(app, token.created_at_us))}
            <td data-label="Expires">{token.expires_at_us.map_or_else(|| "Never".into_any(), |at_us| parts::expiry(app, at_us))}</td>
            <td data-label="ID"><code>{token.id.clone()}</code></td>
            <td>{confirming.button("small", revoke)}</td>
        </tr>
    }
    .into_any()
}

fn sessions(confirming: Confirming, SessionList { sessions }: &SessionList) -> AnyView {
    let row = |it: &SessionInfo| {
        let end = Question {
            action: "End session",
            title: format!("End session of {}", it.actor),
            consequence: "You cannot undo this. The session's user can sign in again.",
            path: format!("/sessions/{}/end", it.id),
            body: RequestBody::Reason,
        };
        view! {
            <tr>
                <th scope="row">{it.actor.clone()}</th>
                {parts::text_cell("From", it.address.clone().into_any())}
                {parts::text_cell("Last used", parts::ago(confirming.app, it.used_at_us))}
                <td>{confirming.button("small", end)}</td>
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
