//! A report for each client's developer, and links to it that need no account.

mod causes;
mod document;
mod report;

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::{StatusCode, Uri};
use axum::response::Html;
use axum::{Extension, Json};
use latchkey_api::audit::Action;
use latchkey_api::clients::{ClientReport, ReportLink, ReportQuery, ShareReport};
use latchkey_api::problem::Code;
use latchkey_core::time::StoreTime;
use latchkey_state::{Collection, Kept, Name};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::Admin;
use super::access::tokens::random_hex;
use super::audited::audited;
use super::extract::{Operator, QueryParams, Viewer};
use super::json::Body;
use super::problem::{ApiResult, Refusal};
use super::scope::Scope;
use super::visitor::Visitor;

/// Where links lead. Their secret is in the query, which the server does not log.
pub(super) const PATH: &str = "/report";

const LINK_LIVES_US: u64 = 7 * 24 * 60 * 60 * 1_000_000;

/// The longest name that gateways accept, in bytes.
const CLIENT_BYTES_MAX: usize = 512;

/// A link as the store has it, under the digest of its secret.
#[derive(Serialize, Deserialize)]
struct Link {
    query: ReportQuery,
    scope: Scope,
    expires_at_us: u64,
}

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
    responses((status = 200, body = ClientReport), Refusal),
)]
pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<ReportQuery>,
) -> ApiResult<Json<ClientReport>> {
    read(&admin, &actor.sees(), &query).await.map(Json)
}

/// Create a link to a client's report
///
/// For a week, the link shows the current report without an account.
#[utoipa::path(
    post, path = "/report/links", operation_id = "share_report", tag = "operations", request_body = ShareReport,
    responses((status = 200, body = ReportLink), Refusal),
)]
pub(super) async fn share(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(ShareReport { client, language, reason }, _room): Body<ShareReport>,
) -> ApiResult<Json<ReportLink>> {
    if client.chars().count() > CLIENT_BYTES_MAX {
        let why = format!("client: a name has at most {CLIENT_BYTES_MAX} bytes.");
        return Err(Refusal::new(Code::Unprocessable, why));
    }
    let (secret, expires_at_us) = (random_hex::<16>(), admin.driver.moment().now.0 + LINK_LIVES_US);
    let link = Link {
        query: ReportQuery { client: client.clone(), language },
        scope: actor.changes(),
        expires_at_us,
    };
    // Texts and numbers serialise.
    let (text, kept) =
        (serde_json::to_string(&link).unwrap_or_default(), Kept::Until(StoreTime(expires_at_us)));
    let add = admin.driver.add(Collection::Links, name(&secret), text, kept);
    audited(&admin, (&actor, &reason), (Action::ShareReport, client.clone(), Some(client)), add)
        .await?;
    Ok(Json(ReportLink { path: format!("{PATH}?link={secret}"), expires_at_us }))
}

/// The page behind a link.
pub(super) async fn page(
    State(admin): State<Arc<Admin>>,
    Extension(visitor): Extension<Visitor>,
    address: Uri,
) -> ApiResult<(StatusCode, Html<String>)> {
    // Strangers can ask, and each request reads the store.
    if !admin.rates.sessions.allow(visitor.address) {
        return Err(Refusal::new(
            Code::TooManyRequests,
            "Wait a few seconds, then reload the page.",
        ));
    }
    admin.rates.sessions.count(visitor.address);
    // Mail programs add parameters of their own.
    let secret = Query::<Secret>::try_from_uri(&address).map(|it| it.0.link).unwrap_or_default();
    let text = admin.driver.text(Collection::Links, name(&secret)).await?;
    let link = text.and_then(|text| serde_json::from_str::<Link>(&text).ok());
    let Some(link) = link.filter(|it| it.expires_at_us > admin.driver.moment().now.0) else {
        let text = "<p>This link has ended or is incomplete. Ask its sender for a new one.</p>";
        return Ok((StatusCode::NOT_FOUND, framed(&admin, text)));
    };
    let ends = report::time(link.expires_at_us / 1_000_000);
    let html = read(&admin, &link.scope, &link.query).await?.html;
    Ok((StatusCode::OK, framed(&admin, &format!("{html}<p>This link ends on {ends} UTC.</p>"))))
}

async fn read(admin: &Admin, scope: &Scope, query: &ReportQuery) -> ApiResult<ClientReport> {
    let rejections = admin.endpoint.statistics().rejections();
    Ok(report::report(
        query,
        &rejections.of_client(&admin.driver, &query.client, |it| scope.has(it)).await?,
    ))
}

fn name(secret: &str) -> Name {
    Name(Sha256::digest(secret).into())
}

/// A page with the dashboard's style and icon, and without its code.
fn framed(Admin { settings, .. }: &Admin, content: &str) -> Html<String> {
    let asset = |kind: &str| {
        let mut names = settings.dashboard.assets.iter().map(|(name, _)| *name);
        format!(
            "{}/assets/{}",
            settings.base_path,
            names.find(|it| it.starts_with(kind)).unwrap_or(kind)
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
