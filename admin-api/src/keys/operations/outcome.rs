//! Turns the store's reply to an operator's change of one key into an outcome, such as `Released`,
//! and a sentence that tells the operator what it means.
//!
//! A *proposal* is a change that waits for a second operator's approval. `force` says that the
//! operator has allowed the change even while the key's request is running.

use latchkey_api::keys::operations::{Operated, OperationOutcome, Proposal};
use latchkey_core::operation::{OperatorReply, Reply};
use latchkey_state::StoreError;

use crate::time_text;

/// `force` changes only the sentence for a release.
const WITHOUT_FORCE: bool = false;

/// For a new proposal.
pub(super) const PROPOSED: &str = detail(OperationOutcome::NeedsApproval, WITHOUT_FORCE);

/// For a call to reopen an order that the search index may not have yet.
pub(super) const NOT_FOUND_YET: &str = detail(OperationOutcome::NotFoundYet, WITHOUT_FORCE);

/// For a change that the store may or may not have made.
pub(super) const UNKNOWN: &str = detail(OperationOutcome::Unknown, WITHOUT_FORCE);

/// For an author who sends their own proposal again.
pub(super) const REPEATED: &str =
    "You cannot approve your own proposal. It still waits for another operator.";

pub(super) const REPLACED: &str = "Nothing was changed yet. A different proposal waited for this \
    key, and yours has replaced it. Another operator must approve yours.";

/// For a release while a gateway still waits for the response to a request that has timed out.
pub(super) const RELEASED_WHILE_LISTENING: &str = "The next retry is sent to the service, which \
    may still be working on the earlier request. If its late response comes before that retry, the \
    response is kept. Otherwise the operation may run twice.";

/// Why a change has no reply.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChangeError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The server could not read what it needs for a proposal, such as its `secret_file`.
    #[error("{0}")]
    Unprepared(String),
    /// A proposal was not stored, because another one came first.
    #[error("another proposal was made or approved in the meantime")]
    OtherProposal,
}

/// The outcome of a key with this result of the store, in a word and in a sentence. `result` is
/// `None` if the store returned nothing for the key, so that it may or may not have changed.
pub(super) fn of(
    result: Option<&Result<Reply, ChangeError>>,
    force: bool,
) -> (OperationOutcome, &'static str) {
    match result {
        Some(Ok(reply)) => {
            let outcome = of_reply(reply);
            (outcome, detail(outcome, force))
        }
        Some(Err(ChangeError::Store(StoreError::Unreadable(_)))) => {
            let detail = "The stored record is damaged, or of a newer version. Nothing was \
                          changed. The server's log has more.";
            (OperationOutcome::Refused, detail)
        }
        Some(Err(ChangeError::OtherProposal)) => {
            let detail = "Somebody has just made or approved another proposal for this key. You \
                          changed nothing. Look again.";
            (OperationOutcome::Changed, detail)
        }
        Some(Err(_)) | None => (OperationOutcome::Unknown, UNKNOWN),
    }
}

/// For an operator who has seen another proposal than the one that is `waiting` now.
pub(super) fn proposal_changed(waiting: Option<&Proposal>) -> String {
    let now = waiting.map_or_else(|| "No proposal waits now.".to_owned(), Proposal::sentence);
    let has_response = waiting.is_some_and(|proposal| proposal.response.is_some());
    let advice =
        if has_response { " Open the key again, and read the proposed response." } else { "" };
    format!("The key's proposal has changed since you looked. You changed nothing.{advice} {now}")
}

/// For a resolved or kept key, replaces the sentence with one that names the key's expiry. Does
/// nothing if the key could not be read after the change.
pub(super) fn name_the_expiry(operated: &mut Operated) {
    let Some(key) = &operated.key else { return };
    let end = time_text::rfc3339(key.expires_at_us);
    if operated.outcome == OperationOutcome::Resolved {
        operated.detail =
            format!("No retry runs until {end}. After that, a retry runs as a new request.");
    } else if operated.outcome == OperationOutcome::Kept {
        operated.detail = format!("The key stays until {end}. It still needs a decision.");
    }
}

const fn of_reply(reply: &Reply) -> OperationOutcome {
    match reply {
        Reply::Operator(reply) => match reply {
            OperatorReply::Released => OperationOutcome::Released,
            OperatorReply::AlreadyReleased => OperationOutcome::AlreadyReleased,
            OperatorReply::Resolved => OperationOutcome::Resolved,
            OperatorReply::AlreadyCompleted => OperationOutcome::AlreadyCompleted,
            OperatorReply::Reopened => OperationOutcome::Reopened,
            OperatorReply::AlreadyReopened => OperationOutcome::AlreadyReopened,
            OperatorReply::Forgotten => OperationOutcome::Forgotten,
            // The last two reply to the server's own notes about its questions to a service.
            OperatorReply::Kept | OperatorReply::StoppedAsking | OperatorReply::NotedDone => {
                OperationOutcome::Kept
            }
            OperatorReply::Live => OperationOutcome::Live,
            OperatorReply::WrongState => OperationOutcome::Refused,
            OperatorReply::TooSoon => OperationOutcome::TooSoon,
            OperatorReply::Changed => OperationOutcome::Changed,
            OperatorReply::NotFound => OperationOutcome::NotFound,
        },
        // Replies to filters. No store answers an operator with one.
        Reply::Claimed(_)
        | Reply::NotClaimed(_)
        | Reply::NeedsRetryToken(_)
        | Reply::Suspended
        | Reply::Full
        | Reply::ClaimAgain(_)
        | Reply::Renewed { .. }
        | Reply::Reported
        | Reply::Fenced(_)
        | Reply::Gone
        | Reply::Void => OperationOutcome::Refused,
    }
}

const fn detail(outcome: OperationOutcome, force: bool) -> &'static str {
    match outcome {
        OperationOutcome::Released if force => {
            "The next retry is sent to the service. If the earlier request is still running, the \
             service may process both."
        }
        OperationOutcome::Released => {
            "The next retry is sent to the service. If the service processes the earlier request \
             too, the operation runs twice."
        }
        OperationOutcome::AlreadyReleased => "The key was already released. Nothing was changed.",
        OperationOutcome::Resolved => "No retry runs until the key expires.",
        OperationOutcome::AlreadyCompleted => "The key already has a result. Nothing was changed.",
        OperationOutcome::Forgotten => {
            "The key is new again. The next request with it is sent to the service."
        }
        OperationOutcome::Kept => "The key is kept longer. It still needs a decision.",
        OperationOutcome::Reopened => {
            "This try now counts as declined. The order can be paid again, unless another try has \
             paid it."
        }
        OperationOutcome::AlreadyReopened => {
            "This payment already counts as failed. Nothing was changed."
        }
        OperationOutcome::NotFoundYet => {
            "No order with this upstream key was found, but a new try can be missing for a few \
             seconds. Nothing was changed. Repeat the call. If that does not help within minutes, \
             check that this is the derived key, and the token's namespaces, or add the order's \
             `identity`."
        }
        OperationOutcome::Live => {
            "A request is still running. Nothing was changed. Wait until it ends, or use force: \
             the service may then process both."
        }
        OperationOutcome::Refused => {
            "The key has no result yet, so it cannot be deleted. Nothing was changed. Release or \
             resolve it first."
        }
        OperationOutcome::TooSoon => {
            "The key changed a moment ago. Nothing was changed. Try again in a few seconds."
        }
        OperationOutcome::Changed => {
            "The key has changed since you looked. You changed nothing. Look again."
        }
        OperationOutcome::NotFound => "Key not found. It never existed, expired or was deleted.",
        OperationOutcome::NeedsApproval => {
            "The rule asks for a second person. Nothing was changed yet. Within three days, \
             another operator can approve it on the key's page, with `latchkey keys approve`, or \
             by making the same change."
        }
        OperationOutcome::Unknown => {
            "We don't know whether the key was changed. Reload it before you try again."
        }
    }
}
