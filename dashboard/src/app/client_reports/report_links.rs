//! The table of active links that share a client's error report with its developer. Operators
//! revoke links here.

use latchkey_api::client_reports::{ReportLinkInfo, ReportLinkList};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::widgets::confirm::{ConfirmButton, Confirming, Question, RequestBody};
use crate::app::widgets::table::{Table, TextCell};
use crate::app::widgets::times::Expiry;
use crate::logic::words;

/// The links that you can revoke.
pub(crate) async fn load(app: App) -> fetch::ApiResult<Vec<ReportLinkInfo>> {
    if !untrack(|| app.may_change()) {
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

    Some(
        view! {
            <h2>"Report links"</h2>
            <Table id="report-links" label="Report links" heads>{rows}</Table>
        }
        .into_any(),
    )
}

fn row(confirming: Confirming, link: &ReportLinkInfo) -> AnyView {
    let client = words::client(&link.client).to_owned();
    let namespace = link.namespace.clone().unwrap_or_else(|| "All of its author's".to_owned());
    let revoke = Question {
        action: "Revoke link",
        title: format!("Revoke link to the report of {client}"),
        consequence: "The link stops working at once. You cannot undo this, but you can create a \
                      new link.",
        path: format!("/report/links/{}/revoke", link.id),
        body: RequestBody::Reason,
    };

    view! {
        <tr>
            <th scope="row">{client}</th>
            <td data-label="Namespace">{namespace}</td>
            <TextCell label="Created by" text=link.actor.clone() />
            <td class="reason" data-label="Reason">{link.reason.clone()}</td>
            <td data-label="Expires"><Expiry app=confirming.app at=link.expires_at_us /></td>
            <td><ConfirmButton confirming class="small" question=revoke /></td>
        </tr>
    }
    .into_any()
}
