//! The table of active links that share a client's error report with its developer. Operators revoke links here.

use latchkey_api::client_reports::{ReportLinkInfo, ReportLinkList};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::widgets::confirm::{Confirming, Question, RequestBody};
use crate::app::widgets::parts;
use crate::logic::actions::barred;
use crate::logic::words;

/// The links that you can revoke.
pub(crate) async fn load(app: App) -> fetch::ApiResult<Vec<ReportLinkInfo>> {
    if untrack(|| app.me()).is_none_or(|me| barred(&me).is_some()) {
        return Ok(Vec::new());
    }
    Ok(fetch::get::<ReportLinkList>("/report/links").await?.links)
}

/// The table with its heading, if there are any links.
pub(crate) fn table(confirming: Confirming, links: &[ReportLinkInfo]) -> Option<AnyView> {
    if links.is_empty() {
        return None;
    }
    let heads = ["Client", "Namespace", "Created by", "Reason", "Expires", "Action"];
    let rows = links.iter().map(|link| row(confirming, link)).collect_view();
    let table = parts::table("report-links", "Report links", &heads, 0..0, rows.into_any());
    Some(view! { <h2>"Report links"</h2>{table} }.into_any())
}

fn row(confirming: Confirming, link: &ReportLinkInfo) -> AnyView {
    let client = words::client(&link.client).to_owned();
    let namespace = link.namespace.clone().unwrap_or_else(|| "All of its author's".to_owned());
    let revoke = Question {
        action: "Revoke link",
        title: format!("Revoke link to the report of {client}"),
        consequence: "The link stops working at once. You cannot undo this, but you can create a new link.",
        path: format!("/report/links/{}/revoke", link.id),
        body: RequestBody::Reason,
    };
    view! {
        <tr>
            <th scope="row">{client}</th>
            <td data-label="Namespace">{namespace}</td>
            {parts::text_cell("Created by", link.actor.clone().into_any())}
            <td class="reason" data-label="Reason">{link.reason.clone()}</td>
            <td data-label="Expires">{parts::expiry(confirming.app, link.expires_at_us)}</td>
            <td>{confirming.button("small", revoke)}</td>
        </tr>
    }
    .into_any()
}
