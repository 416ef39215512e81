//! The handlers for a client's report, which tells the developer of an API client why its requests
//! were rejected. Operators read it in the API, and can share a link that needs no account.

mod causes;
mod document;
pub(crate) mod links;
mod report;

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::{StatusCode, Uri};
use axum::response::Html;
use axum::{Extension, Json};
use latchkey_api::client_reports::{ClientReport, ReportQuery};
use latchkey_api::problem::Code;
use latchkey_api::statistics::{By, HISTORY_MINUTES};
use serde::Deserialize;

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::http::visitor::Visitor;
use crate::statistics::MINUTES_MAX;
use crate::time_text::date_and_time;

/// Where links lead. Their secret is in the query, which the server does not log.
pub(crate) const PATH: &str = "/report";

#[derive(Deserialize)]
struct Secret {
    link: String,
}

/// Get a client's report
///
/// What the client got in the last 90 days, why, and what its developer can change. Other servers add
/// their numbers within a minute.
#[utoipa::path(
    get, path = "/report", operation_id = "show_report", tag = "statistics", params(ReportQuery),
    responses((status = 200, body = ClientReport), ApiError),
)]
pub(crate) async fn show(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<ReportQuery>,
) -> ApiResult<Json<ClientReport>> {
    read(&admin, &actor.sees(), &query).await.map(Json)
}

/// The page behind a link.
pub(crate) async fn page(
    State(admin): State<Arc<Admin>>,
    Extension(visitor): Extension<Visitor>,
    address: Uri,
) -> ApiResult<(StatusCode, Html<String>)> {
    // Anyone can ask, and each request reads the store. So it uses up the same rate limit as a
    // request with an unknown session does.
    if !admin.rates.sessions.allow(visitor.address) {
        return Err(ApiError::new(
            Code::TooManyRequests,
            "Wait a few seconds, then reload the page.",
        ));
    }
    admin.rates.sessions.count(visitor.address);

    // Ignore other parameters than `link`, because mail programs add their own.
    let secret = Query::<Secret>::try_from_uri(&address)
        .map(|Query(secret)| secret.link)
        .unwrap_or_default();
    let Some(link) = links::open(&admin, &secret).await? else {
        let text = "<p>This link has ended or is incomplete. Ask its sender for a new one.</p>";
        return Ok((StatusCode::NOT_FOUND, framed(&admin, text)));
    };

    let ClientReport { html, namespaces, .. } = read(&admin, &link.scope, &link.query).await?;
    // A link of 0.3.0 has all namespaces of its author, and we cannot tell which one they meant.
    if namespaces.len() > 1 {
        let text =
            "<p>This link does not say which client it is for. Ask its sender for a new one.</p>";
        return Ok((StatusCode::NOT_FOUND, framed(&admin, text)));
    }

    let ends = date_and_time(link.expires_at_us);
    Ok((StatusCode::OK, framed(&admin, &format!("{html}<p>This link ends on {ends} UTC.</p>"))))
}

/// The report of the client in `query`, from the namespaces of `scope`.
async fn read(admin: &Admin, scope: &Scope, query: &ReportQuery) -> ApiResult<ClientReport> {
    let namespaces = namespaces_of(admin, scope, &query.client).await?;
    let is_wanted = |namespace: &str| {
        namespaces.iter().any(|listed| listed == namespace)
            && query.namespace.as_ref().is_none_or(|asked| asked == namespace)
    };
    let reports = admin.endpoint.client_reports();
    let history = reports.of_client(&admin.driver, &query.client, is_wanted).await?;
    let is_listed = !history.days.is_empty() || is_listed(admin, scope, &query.client).await?;
    Ok(report::report(query, &history, namespaces, is_listed))
}

/// Whether the statistics have `client`. Servers store them every second, so they can have a client
/// whose history is not stored yet, or was lost.
async fn is_listed(admin: &Admin, scope: &Scope, client: &str) -> ApiResult<bool> {
    for minutes in [MINUTES_MAX, HISTORY_MINUTES] {
        let wholes = admin.statistics.wholes(scope, By::Client, minutes).await?;
        if wholes.iter().any(|whole| whole.client == client) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The namespaces of `scope` that have a client with this name.
async fn namespaces_of(admin: &Admin, scope: &Scope, client: &str) -> ApiResult<Vec<String>> {
    let reports = admin.endpoint.client_reports();
    let mut namespaces = reports.namespaces_of_client(&admin.driver, client).await?;
    namespaces.retain(|namespace| scope.has(namespace));
    Ok(namespaces)
}

/// A page with the dashboard's style and icon, and without its code.
fn framed(Admin { settings, .. }: &Admin, content: &str) -> Html<String> {
    let asset = |kind: &str| {
        let mut names = settings.dashboard.assets.iter().map(|(name, _)| *name);
        format!(
            "{}/assets/{}",
            settings.base_path,
            names.find(|name| name.starts_with(kind)).unwrap_or(kind)
        )
    };
    Html(format!(
        r#"<!doctype html><html lang="en"><meta charset="utf-8"><title>Your requests</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><meta name="robots" content="noindex">
<link rel="stylesheet" href="{}"><link rel="icon" href="{}">
<main id="main"><h1 id="heading">Your requests</h1><div class="card report">{content}</div></main></html>"#,
        asset("style"),
        asset("icon"),
    ))
}
