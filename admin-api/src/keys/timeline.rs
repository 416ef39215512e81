//! Turns an entry of the audit log, such as an operator's release, into a line of the timeline on a
//! key's page.
//!
//! A *proposal* is a change that waits for a second operator. The entry that approves or declines
//! it names its author in `proposed_by`. `despite` has the warnings that the operator has
//! overridden.

use latchkey_api::Named as _;
use latchkey_api::Open;
use latchkey_api::audit::{Action, AuditEntry};
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_api::keys::{Happening, What};

pub(super) fn happening(entry: AuditEntry) -> Happening {
    let despite: String =
        entry.despite.iter().map(|doubt| format!(" Despite: {}", doubt.fact)).collect();
    let detail = codes(&entry) + &despite;
    let sentence = sentence(&entry) + &despite;
    Happening {
        at_us: entry.at_us,
        what: What::Operator.into(),
        execution: None,
        fence: entry.seen.map(|seen| seen.fence),
        actor: Some(entry.actor),
        detail,
        sentence: Some(sentence),
    }
}

/// For scripts: `release: needs_approval. not at the bank`.
fn codes(entry: &AuditEntry) -> String {
    let outcome = entry.outcome.map_or("done", |outcome| outcome.name());
    let approved = match &entry.proposed_by {
        Some(author) if entry.action == Action::DeclineProposal => format!(", against {author}"),
        Some(author) => format!(", as {author} proposed"),
        None => String::new(),
    };
    format!("{}: {outcome}{approved}. {}", entry.action.name(), entry.reason)
}

/// For people: `Proposed to release the key. Reason: not at the bank`.
fn sentence(entry: &AuditEntry) -> String {
    let author = match &entry.proposed_by {
        Some(author) if entry.action == Action::DeclineProposal => format!(" of {author}"),
        Some(author) if entry.action != Action::WithdrawProposal => {
            format!(", as {author} proposed")
        }
        Some(_) | None => String::new(),
    };
    let reason =
        if entry.reason.is_empty() { String::new() } else { format!(" Reason: {}", entry.reason) };
    let action = match entry.action {
        Open::Known(action) => describe_action(action, entry.outcome.map(Open::or_unknown)),
        Open::Unknown(text) => text.into(),
    };
    format!("{action}{author}.{reason}")
}

/// Says what was done, such as `Released the key`. If the action did not take effect, says what was
/// wanted, such as `Proposed to release the key`.
fn describe_action(action: Action, outcome: Option<OperationOutcome>) -> String {
    let wanted = match (action, outcome) {
        (Action::Release, Some(OperationOutcome::Released)) => {
            return "Released the key".to_owned();
        }
        (Action::Resolve, Some(OperationOutcome::Resolved)) => {
            return "Resolved the key".to_owned();
        }
        (Action::Forget, Some(OperationOutcome::Forgotten)) => return "Deleted the key".to_owned(),
        (Action::Keep, Some(OperationOutcome::Kept)) => return "Kept the key longer".to_owned(),
        (Action::Reopen, Some(OperationOutcome::Reopened)) => {
            return "Reopened the order".to_owned();
        }
        (Action::WithdrawProposal, _) => return "Withdrew the proposal".to_owned(),
        (Action::DeclineProposal, _) => return "Declined the proposal".to_owned(),
        (Action::SeeBody, _) => return "Viewed the stored response".to_owned(),
        (Action::Expire, _) => return "The key expired undecided".to_owned(),
        (Action::Release, _) => "release the key".to_owned(),
        (Action::Resolve, _) => "resolve the key".to_owned(),
        (Action::Forget, _) => "delete the key".to_owned(),
        (Action::Keep, _) => "keep the key longer".to_owned(),
        (Action::Reopen, _) => "reopen the order".to_owned(),
        (other, _) => other.name().replace('_', " "),
    };

    match outcome {
        Some(OperationOutcome::NeedsApproval) => format!("Proposed to {wanted}"),
        Some(outcome) => format!("Asked to {wanted}. {}", outcome.label()),
        None => format!("Done: {wanted}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_action_or_outcome_is_told_by_its_code() {
        for action in Action::all() {
            for outcome in OperationOutcome::all().map(Some).chain([None]) {
                let text = describe_action(action, outcome);
                assert!(!text.contains('_') && !text.contains("forg"), "{text}");
            }
        }
    }

    #[test]
    fn a_change_that_was_not_made_does_not_read_as_made() {
        let release = |outcome| describe_action(Action::Release, Some(outcome));
        assert_eq!(release(OperationOutcome::NeedsApproval), "Proposed to release the key");
        assert_eq!(
            release(OperationOutcome::Live),
            "Asked to release the key. Skipped: still running"
        );
    }
}
