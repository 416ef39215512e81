//! Links that show one client's report in one namespace, without an account.
//!
//! The store has each link under the digest of its secret, which is also the link's id. A link ends
//! after a week, with its author's rights, or when an operator revokes it.
//!
//! A revoked link leaves a marker, so that a restore does not add the link again.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use latchkey_api::access::EndAccess;
use latchkey_api::audit::{Action, AuditEntry};
use latchkey_api::client_reports::{
    ReportLink, ReportLinkInfo, ReportLinkList, ReportQuery, ShareReport,
};
use latchkey_api::problem::Code;
use latchkey_core::hex;
use latchkey_core::time::StoreTime;
use latchkey_state::tables::{Encoding, Table};
use latchkey_state::{Collection, Kept, Name};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{PATH, namespaces_of};
use crate::audit::audited::audited_as;
use crate::auth::author::Author;
use crate::auth::extract::{Operator, OperatorRole};
use crate::auth::scope::Scope;
use crate::auth::{Actor, Proof};
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::secrets::random::random_hex;
use crate::{Admin, audit, namespaces};

const LIFE: Duration = Duration::from_hours(7 * 24);

/// The longest name of a client that gateways accept, in bytes. Those of namespaces are shorter.
const NAME_BYTES_MAX: usize = 512;

/// The most links of one namespace, and of all together.
const NAMESPACE_LINKS_MAX: usize = 2_000;
const LINKS_MAX: usize = 10_000;

/// What takes the place of a revoked link, so that `store restore` does not add the link again. It
/// is not JSON, so the table of links treats it as missing.
struct RevokedMarker;

impl RevokedMarker {
    const TEXT: &str = "revoked";
}

impl Encoding<Self> for RevokedMarker {
    fn encode(&self, _: Name, _: &Self) -> String {
        Self::TEXT.to_owned()
    }

    fn decode(&self, _: Name, text: &str) -> Option<Self> {
        (text == Self::TEXT).then_some(Self)
    }
}

/// A link as the store has it.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredReportLink {
    /// Which report it shows. Its `namespace` is always `None`, because `scope` has the namespace.
    pub(super) query: ReportQuery,
    /// The link's namespace. If none was known, or if 0.3.0 made the link, it has all namespaces in
    /// which its author could change keys.
    pub(super) scope: Scope,
    pub(super) expires_at_us: StoreTime,
    /// Links of 0.3.0 have none, and are not listed.
    #[serde(default)]
    origin: Option<Origin>,
}

/// Who created a link, when and why.
#[derive(Default, Serialize, Deserialize)]
struct Origin {
    actor: String,
    proof: Option<Proof>,
    reason: String,
    created_at_us: StoreTime,
}

impl StoredReportLink {
    fn into_info(self, name: Name) -> ReportLinkInfo {
        let Origin { actor, reason, .. } = self.origin.unwrap_or_default();
        ReportLinkInfo {
            id: hex::encode(&name.0),
            client: self.query.client,
            namespace: self.scope.single().map(str::to_owned),
            actor,
            reason,
            expires_at_us: self.expires_at_us,
        }
    }

    /// Whether the link has not expired, and its author may still change keys in its namespace.
    async fn works(&self, admin: &Admin) -> ApiResult<bool> {
        if self.expires_at_us <= admin.driver.moment().now {
            return Ok(false);
        }

        let Some(Origin { actor, proof, created_at_us: created_at, .. }) = &self.origin else {
            return Ok(true);
        };
        let author = Author { name: actor, proof: proof.as_ref(), since: *created_at };
        let author = admin.access.author(&admin.driver, author).await?;
        Ok(author.is_some_and(|author| author.changes().covers(&self.scope)))
    }
}

/// The id of the link that has this secret.
#[must_use]
pub fn id(secret: &str) -> String {
    hex::encode(&name(secret).0)
}

fn name(secret: &str) -> Name {
    Name(Sha256::digest(secret).into())
}

/// The link that has this secret, unless it has ended.
pub(super) async fn open(admin: &Admin, secret: &str) -> ApiResult<Option<StoredReportLink>> {
    let Some(link) = table(admin).get(name(secret)).await? else { return Ok(None) };
    Ok(link.works(admin).await?.then_some(link))
}

fn table(admin: &Admin) -> Table<StoredReportLink> {
    Table::new(admin.driver.side_data(), Collection::Links)
}

/// The listed links that have not expired, also those whose authors have lost their rights.
async fn all(admin: &Admin) -> ApiResult<Vec<(Name, StoredReportLink)>> {
    Ok(table(admin).rows(usize::MAX).await?)
}

/// Create a link to a client's report
///
/// For a week, the link shows the current report of one namespace without an account. It ends earlier
/// if your token does.
#[utoipa::path(
    post, path = "/report/links", operation_id = "share_report", tag = "operations", request_body = ShareReport,
    responses((status = 200, body = ReportLink), ApiError),
)]
pub(crate) async fn share(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(ShareReport { client, namespace, language, reason }, _memory_permit): Body<ShareReport>,
) -> ApiResult<Json<ReportLink>> {
    for (field, name) in [("client", Some(&client)), ("namespace", namespace.as_ref())] {
        if name.is_some_and(|name| name.chars().count() > NAME_BYTES_MAX) {
            let why = format!("{field}: a name has at most {NAME_BYTES_MAX} bytes.");
            return Err(ApiError::new(Code::Unprocessable, why));
        }
    }

    let reason = audit::reason(&reason)?.to_owned();
    let scope = choose_namespace(&admin, &actor, &client, namespace.as_deref()).await?;
    check_room(&admin, &scope).await?;

    let created_at = admin.driver.moment().now;
    let expires_at = (created_at.plus(LIFE)).min(actor.expires_at.unwrap_or(StoreTime(u64::MAX)));
    let origin = Origin {
        actor: actor.name.clone(),
        proof: actor.proof.clone(),
        reason: reason.clone(),
        created_at_us: created_at,
    };
    let query = ReportQuery { client, namespace: None, language };
    let link = StoredReportLink { query, scope, expires_at_us: expires_at, origin: Some(origin) };

    let secret = random_hex::<16>();
    let table = table(&admin);
    let adding = table.add(name(&secret), &link, Kept::Listed);
    audited_as(&admin, entry(&admin, &actor, Action::ShareReport, &link, reason), adding).await?;
    Ok(Json(ReportLink {
        id: id(&secret),
        path: format!("{PATH}?link={secret}"),
        expires_at_us: expires_at,
    }))
}

/// The namespace for a new link: the one that `actor` has `asked` for, or else the only one that
/// they can mean. Fails if they can mean several.
async fn choose_namespace(
    admin: &Admin,
    actor: &Actor,
    client: &str,
    asked: Option<&str>,
) -> ApiResult<Scope> {
    let own = actor.changes();
    if let Some(namespace) = asked.or(own.single()) {
        if !own.has(namespace) {
            let why = format!("You are no operator of the namespace {namespace:?}.");
            return Err(ApiError::new(Code::Forbidden, why));
        }
        return Ok(Scope::one(namespace));
    }

    let mut candidates = namespaces_of(admin, &own, client).await?;
    let mut problem = "several namespaces have a client with this name";
    if candidates.is_empty() {
        candidates.extend(namespaces::all(&admin.driver).await?);
        candidates.retain(|namespace| own.has(namespace));
        problem = "this client has sent no request lately, so its namespace is unknown";
    }

    match candidates.as_slice() {
        // No gateway has connected yet. The page shows nothing if the name turns up in two
        // namespaces.
        [] => Ok(own),
        [namespace] => Ok(Scope::one(namespace)),
        several => {
            let why = format!(
                "namespace: {problem}, and a link shows only one. Add `namespace`, or --namespace \
                 on the command line, with one of: {}.",
                several.join(", ")
            );
            Err(ApiError::new(Code::Unprocessable, why))
        }
    }
}

/// Checks that one more link fits into `scope`.
async fn check_room(admin: &Admin, scope: &Scope) -> ApiResult<()> {
    let links = all(admin).await?;
    let in_scope = links.iter().filter(|(_, link)| link.scope == *scope).count();
    if in_scope >= NAMESPACE_LINKS_MAX || links.len() >= LINKS_MAX {
        let why = format!(
            "Too many links: a namespace can have {NAMESPACE_LINKS_MAX}, and all together \
             {LINKS_MAX}. Revoke some, or wait until they expire."
        );
        return Err(ApiError::new(Code::TooManyRequests, why));
    }
    Ok(())
}

/// List the links to reports, without their secrets
///
/// You need the role `operator` in a link's namespace.
#[utoipa::path(
    get, path = "/report/links", operation_id = "list_report_links", tag = "operations",
    responses((status = 200, body = ReportLinkList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    OperatorRole(actor): OperatorRole,
) -> ApiResult<Json<ReportLinkList>> {
    let mut stored = all(&admin).await?;
    let own = actor.changes();
    stored
        .sort_by_key(|(_, link)| Reverse(link.origin.as_ref().map(|origin| origin.created_at_us)));

    let mut links = Vec::new();
    for (name, link) in stored {
        if own.covers(&link.scope) && link.works(&admin).await? {
            links.push(link.into_info(name));
        }
    }
    Ok(Json(ReportLinkList { links }))
}

/// Revoke a link to a report
///
/// The link stops working at once. Its id is the SHA-256 of the text after `link=`.
#[utoipa::path(
    post, path = "/report/links/{id}/revoke", operation_id = "revoke_report_link", tag = "operations",
    request_body = EndAccess, params(("id" = String, Path)),
    responses((status = 200, body = ReportLinkInfo), ApiError),
)]
pub(crate) async fn revoke(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(id): Path<String>,
    Body(EndAccess { reason }, _memory_permit): Body<EndAccess>,
) -> ApiResult<Json<ReportLinkInfo>> {
    let not_found = || {
        let why = "No such link in your namespaces. It may have ended. `latchkey report-link list` \
                   shows all.";
        ApiError::new(Code::NotFound, why)
    };

    let reason = audit::reason(&reason)?.to_owned();
    let digest = hex::decode(&id).and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
    let name = Name(digest.ok_or_else(not_found)?);
    let link = table(&admin).get_even_if_expired(name).await?;
    let link = link.filter(|link| actor.changes().covers(&link.scope)).ok_or_else(not_found)?;

    let markers = Table::with_encoding(admin.driver.side_data(), Collection::Links, RevokedMarker);
    let revoking = markers.put(name, &RevokedMarker, Kept::Until(link.expires_at_us));
    audited_as(&admin, entry(&admin, &actor, Action::RevokeReportLink, &link, reason), revoking)
        .await?;
    Ok(Json(link.into_info(name)))
}

fn entry(
    admin: &Admin,
    actor: &Actor,
    action: Action,
    link: &StoredReportLink,
    reason: String,
) -> AuditEntry {
    AuditEntry {
        reason,
        subject: Some(link.query.client.clone()),
        label: Some(link.query.client.clone()),
        namespaces: link.scope.list(),
        ..audit::entry(&admin.driver, actor, action)
    }
}
