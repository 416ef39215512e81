//! One key, and the body of its response.

pub(crate) mod doubts;
pub(crate) mod expiries;
pub(crate) mod find;
pub(crate) mod list;
pub(crate) mod open;
pub(crate) mod operations;
pub(crate) mod redact;
pub(crate) mod responses;
pub(crate) mod view;

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use latchkey_api::Named as _;
use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_api::keys::{Happening, KeyDetail, OpenResponse, OpenedResponse, What};
use latchkey_api::problem::Code;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Record, State as RecordState};

use crate::auth::extract::{Viewer, identity, read_key};
use crate::http::json::Body;
use crate::http::problem::{ApiResult, Refusal};
use crate::{Actor, Admin, audit};
use operations::proposal;
use view::View;

/// How many entries of the audit log are read at once for a key's timeline.
const ACTS_CHUNK: usize = 2_000;

/// The longest delay between an event and its entry, in µs.
const WRITTEN_LATE_US: u64 = 60_000_000;

impl Admin {
    /// The current time, for showing keys.
    pub(super) fn view(&self) -> View {
        let stuck_after_us =
            u64::try_from(self.settings.stuck_after.as_micros()).unwrap_or(u64::MAX);
        View { moment: self.driver.moment(), stuck_after_us }
    }

    /// Keys of other namespaces do not exist for `actor`.
    async fn record(&self, actor: &Actor, identity: Identity) -> ApiResult<Record> {
        let record = self.driver.get(identity).await?;
        record
            .filter(|it| actor.sees().has(&it.subject.namespace))
            .ok_or_else(|| Refusal::not_found("key"))
    }

    pub(super) async fn detail(&self, actor: &Actor, identity: Identity) -> ApiResult<KeyDetail> {
        let record = self.record(actor, identity).await?;
        let acts = acts(self, &identity, record.created_at.0).await?;
        let blocked =
            self.endpoint.statistics().rejections().of_key(&self.driver, identity).await?;
        // A deleted key may have had this identity.
        let blocked = Some(blocked).filter(|it| it.last_at_us >= record.created_at.0);
        let mut proposal = proposal::read(self, identity, &record).await?;
        if let Some(it) = &mut proposal {
            it.response
                .take_if(|_| !actor.is_signed || !actor.changes().has(&record.subject.namespace));
        }
        let mut detail = self.view().detail(&identity, &record, acts, blocked.unwrap_or_default());
        detail.summary.proposed_by = proposal.as_ref().map(|proposal| proposal.actor.clone());
        Ok(KeyDetail {
            proposal,
            doubts: doubts::of_key(self, &actor.sees(), identity, &record).await,
            ..detail
        })
    }
}

/// Get a key by its identity
#[utoipa::path(
    get, path = "/keys/{identity}", operation_id = "show_key", tag = "keys",
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses((status = 200, body = KeyDetail), Refusal),
)]
pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Path(text): Path<String>,
) -> ApiResult<Json<KeyDetail>> {
    admin.detail(&actor, identity(&text)?).await.map(Json)
}

/// Open a stored response
///
/// Responses are encrypted with the client's key, so you need that key, for example from the
/// customer. You also need the permission to see bodies, and the audit log gets an entry, also for a wrong key. Fields that
/// `admin_redact` names are redacted.
#[utoipa::path(
    post, path = "/keys/{identity}/response", tag = "keys", request_body = OpenResponse,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses((status = 200, body = OpenedResponse), Refusal),
)]
pub(super) async fn open_response(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Path(text): Path<String>,
    Body(OpenResponse { key }, _room): Body<OpenResponse>,
) -> ApiResult<Json<OpenedResponse>> {
    let identity = identity(&text)?;
    let record = admin.record(&actor, identity).await?;
    if !actor.opens().has(&record.subject.namespace) {
        let why = format!(
            "The token {:?} cannot see stored bodies. Create one with --bodies.",
            actor.name
        );
        return Err(Refusal::new(Code::Forbidden, why));
    }
    let RecordState::Completed { outcome, .. } = &record.state else {
        return Err(Refusal::new(Code::NotFound, "The key has no stored response."));
    };
    let key = read_key(&key);
    let key = key.as_ref().map_or("", |key| key.as_str());
    let opened = admin.settings.secrets.open(&actor, &identity, &record, outcome, key).await?;
    // The right key gets this too, or guessing would go on.
    if !admin.rates.wrong_keys.allow(&actor.name, opened.is_none()) {
        return Err(Refusal::new(
            Code::TooManyRequests,
            "You have tried too many wrong keys. Wait a minute.",
        ));
    }
    let entry = audit::entry(&admin.driver, &actor, Action::SeeBody);
    let (subject, label) = (Some(identity.to_hex()), Some(record.subject.label));
    let label = label.filter(|it| !it.is_empty());
    let reason = if opened.is_none() { "wrong key" } else { "" }.to_owned();
    let outcome = opened.is_none().then_some(OperationOutcome::Refused);
    let (phase, namespaces) = (Phase::Outcome, vec![record.subject.namespace]);
    admin
        .log
        .append(&[AuditEntry { phase, subject, label, reason, outcome, namespaces, ..entry }])
        .await?;
    let Some(outcome) = opened else {
        let why = "key: this is not the client's key, or the response was changed.";
        return Err(Refusal::new(Code::Unprocessable, why));
    };
    Ok(Json(responses::opened(outcome, &admin.settings.redact)))
}

/// What operators did to a key since it was created.
async fn acts(admin: &Admin, identity: &Identity, created_at_us: u64) -> ApiResult<Vec<Happening>> {
    let subject = identity.to_hex();
    let since_us = created_at_us.saturating_sub(WRITTEN_LATE_US);
    let (mut acts, mut before) = (Vec::new(), None);
    loop {
        let entries = audit::read(admin, before, ACTS_CHUNK).await?;
        let oldest = entries.last().filter(|it| it.at_us >= since_us);
        before = oldest.filter(|_| entries.len() == ACTS_CHUNK).map(|it| it.number);
        let of_key = entries
            .into_iter()
            .filter(|it| it.subject.as_ref() == Some(&subject) && it.phase == Phase::Outcome);
        acts.extend(of_key.map(happening));
        if before.is_none() {
            return Ok(acts);
        }
    }
}

fn happening(entry: AuditEntry) -> Happening {
    let outcome = entry.outcome.map_or("done", |outcome| outcome.name());
    let approved = match entry.proposed_by {
        Some(author) if entry.action == Action::DeclineProposal => format!(", against {author}"),
        Some(author) => format!(", as {author} proposed"),
        None => String::new(),
    };
    let despite: String = entry.despite.iter().map(|it| format!(" Despite: {}", it.fact)).collect();
    Happening {
        at_us: entry.at_us,
        what: What::Operator,
        execution: None,
        fence: entry.seen.map(|seen| seen.fence),
        actor: Some(entry.actor),
        detail: format!("{}: {outcome}{approved}. {}{despite}", entry.action.name(), entry.reason),
    }
}
