//! Command lines up to 0.3.0 reject a whole page of the audit log if one of its actions is new to
//! them.

use axum::http::HeaderMap;
use axum::http::header::USER_AGENT;
use latchkey_api::Open;
use latchkey_api::audit::Action;

/// The actions that those versions do not know.
const NEWER_ACTIONS: &[Action] = &[
    Action::Keep,
    Action::Expire,
    Action::AcceptAudit,
    Action::WithdrawProposal,
    Action::DeclineProposal,
    Action::RevokeReportLink,
    Action::CheckDuplicate,
    Action::ChangeSelection,
    Action::Reopen,
];

/// Whether the sender of `headers` can read an entry with `action`. Newer command lines call
/// themselves `latchkey-cli`.
pub(super) fn can_read(headers: &HeaderMap, action: Open<Action>) -> bool {
    let is_older =
        headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"latchkey/"));
    !(is_older && action.known().is_none_or(|action| NEWER_ACTIONS.contains(&action)))
}
