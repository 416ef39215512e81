//! The "Access" page lists operators' tokens, their sessions, and shared links to clients' reports.
//! Tokens can't be created here, so a hijacked browser can't create any.

pub(crate) mod handover;
pub(crate) mod sign_in;

use latchkey_api::access::{Me, SessionInfo, SessionList, TokenInfo, TokenList, TokenWarning};
use latchkey_api::client_reports::ReportLinkInfo;
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::client_reports::report_links;
use super::widgets::badges::Badge;
use super::widgets::confirm::{ConfirmButton, ConfirmDialog, Confirming, Question, RequestBody};
use super::widgets::copy::ShellLine;
use super::widgets::live::live;
use super::widgets::notices::Empty;
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::table::{Table, TextCell};
use super::widgets::times::{Ago, Expiry};
use super::widgets::{icons, page};
use crate::logic::words;
use crate::logic::words::Tone;

/// What the page shows.
#[derive(PartialEq)]
struct Lists {
    tokens: TokenList,
    sessions: SessionList,
    links: Vec<ReportLinkInfo>,
}

/// The page.
#[component]
pub(crate) fn AccessPage(app: App) -> impl IntoView {
    let (poll, lists) = page::load(app, || (), move |()| load_lists(app));
    let confirming = Confirming::new(app);

    let tables = move |lists: &Lists| {
        view! {
            {tokens(confirming, &lists.tokens)}
            <h2>"Sessions"</h2>
            {sessions(confirming, &lists.sessions)}
            {report_links::table(confirming, &lists.links)}
        }
    };

    view! {
        <PageHeader app poll title="Access" />
        {live(move || app.me().map(own_access))}
        <PageContent poll>{part(lists, tables)}</PageContent>
        <section class="card" aria-labelledby="made-title">
            <h2 id="made-title">"Create a token"</h2>
            <p>"Run this on the server, with the server's own store settings:"</p>
            <ShellLine
                app
                label="create"
                text="latchkey token create --name anna --role operator"
            />
        </section>
        <ConfirmDialog confirming poll />
    }
}

async fn load_lists(app: App) -> fetch::ApiResult<Lists> {
    Ok(Lists {
        tokens: fetch::get("/tokens").await?,
        sessions: fetch::get("/sessions").await?,
        links: report_links::load(app).await?,
    })
}

/// Who you are, and what you may do.
fn own_access(me: Me) -> AnyView {
    let (role, may) = words::role(me.role);
    let bodies = if me.may_see_bodies { "can" } else { "can't" };
    let text = format!(
        ". {role}: {may}. You {bodies} view stored bodies. Namespaces: {}. Server version {}.",
        namespaces(&me.namespaces),
        me.version
    );

    view! { <p class="lead">"Signed in as "<strong>{me.actor}</strong>{text}</p> }.into_any()
}

/// The namespaces that a token or user may access. An empty list means all.
fn namespaces(names: &[String]) -> String {
    if names.is_empty() { "all".to_owned() } else { names.join(", ") }
}

fn tokens(confirming: Confirming, TokenList { tokens }: &TokenList) -> AnyView {
    if tokens.is_empty() {
        let detail = "Until you create one, only the one-time link works, and only on the server's \
                      own machine.";
        return view! { <Empty icon=icons::PERSON title="No tokens yet" detail /> }.into_any();
    }

    let heads =
        ["Name", "Role", "Namespaces", "Stored bodies", "Created", "Expires", "Id", "Action"];
    let rows = tokens.iter().map(|token| token_row(confirming, token)).collect_view();
    view! { <Table id="tokens" label="Tokens" heads>{rows}</Table> }.into_any()
}

fn token_row(confirming: Confirming, token: &TokenInfo) -> AnyView {
    let app = confirming.app;
    let (role, may) = words::role(token.role);
    let bodies = if token.may_see_bodies { "Can view" } else { "No access" };

    // An expired token needs no badge here, because the column "Expires" has one.
    let warning = token.warning.filter(|warning| *warning != TokenWarning::Expired);
    let warning = warning.map(|warning| {
        view! { <Badge text=warning.text(TokenWarning::label) tone=Tone::Warn icon=icons::WARN /> }
            .into_any()
    });
    let expires = match token.expires_at_us {
        Some(at) => view! { <Expiry app at /> }.into_any(),
        None => "Never".into_any(),
    };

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
            <td data-label="Created"><Ago app at=token.created_at_us /></td>
            <td data-label="Expires">{expires}</td>
            <td data-label="ID"><code>{token.id.clone()}</code></td>
            <td><ConfirmButton confirming class="small" question=revoke /></td>
        </tr>
    }
    .into_any()
}

fn sessions(confirming: Confirming, SessionList { sessions }: &SessionList) -> AnyView {
    let heads = ["User", "From", "Last used", "Action"];
    let rows = sessions.iter().map(|session| session_row(confirming, session)).collect_view();
    view! { <Table id="sessions" label="Sessions" heads>{rows}</Table> }.into_any()
}

fn session_row(confirming: Confirming, session: &SessionInfo) -> AnyView {
    let end = Question {
        action: "End session",
        title: format!("End session of {}", session.actor),
        consequence: "You cannot undo this. The session's user can sign in again.",
        path: format!("/sessions/{}/end", session.id),
        body: RequestBody::Reason,
    };

    view! {
        <tr>
            <th scope="row">{session.actor.clone()}</th>
            <TextCell label="From" text=session.address.clone() />
            <td data-label="Last used"><Ago app=confirming.app at=session.used_at_us /></td>
            <td><ConfirmButton confirming class="small" question=end /></td>
        </tr>
    }
    .into_any()
}
