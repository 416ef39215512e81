//! The words that people read for states, results and events.

use latchkey_api::Open;
use latchkey_api::access::Role;
use latchkey_api::audit::Action;
use latchkey_api::keys::operations::{Operated, OperationOutcome};
use latchkey_api::keys::{KeyState, What};
use latchkey_api::observations::{ObservedAs, ObservedRequest};
pub use latchkey_api::text::many;

/// Why it matters that a stuck key expires.
pub const AFTER_EXPIRY: &str = "After that, a retry runs as a new request, so the request may \
                                run twice. Decide before then, or keep the key longer.";

/// How good something is, which sets its colour. A text and an icon say the same, for people who
/// cannot tell the colours apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Normal.
    Good,
    /// Going on.
    Busy,
    /// Nothing to worry about.
    Calm,
    /// Needs attention.
    Warn,
    /// Wrong.
    Bad,
}

// === impl Tone ===

impl Tone {
    /// Its name in style sheets.
    #[must_use]
    pub const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Busy => "busy",
            Self::Calm => "calm",
            Self::Warn => "warn",
            Self::Bad => "bad",
        }
    }
}

/// What Latchkey would have done with a request that its rule only observed. The text completes
/// "Latchkey would have".
#[must_use]
pub fn observed_as(request: &ObservedRequest) -> String {
    let Some(observed_as) = request.observed_as.known() else {
        return request.observed_as.name().to_owned();
    };

    let text = match observed_as {
        ObservedAs::Prevented if request.resent => {
            "sent it at most once: Envoy retried it".to_owned()
        }
        ObservedAs::Allowed if request.resent => "let Envoy retry: it has no key".to_owned(),
        ObservedAs::Prevented => "prevented this duplicate".to_owned(),
        ObservedAs::Allowed => "let this retry run: the first result was unknown".to_owned(),
        ObservedAs::Blocked => "stopped it because of an earlier request".to_owned(),
        ObservedAs::Alike => "prevented this retry if it had the same key".to_owned(),
        ObservedAs::KeyReused => "rejected it: the key was used for another request".to_owned(),
        ObservedAs::Rejected => format!("rejected it: {}", request.rejected.replace('_', " ")),
    };

    // `code` is what the client would have got: an error's code, or `replay`. Add it if there is
    // one, except to a rejection, whose text has the reason from `rejected` already.
    if request.code.is_empty() || !request.rejected.is_empty() {
        text
    } else {
        format!("{text} ({})", request.code)
    }
}

/// How good a state is.
#[must_use]
pub const fn state_tone(state: KeyState) -> Tone {
    match state {
        KeyState::InProgress => Tone::Busy,
        // A completed key may be declined.
        KeyState::Retryable | KeyState::Completed => Tone::Calm,
        KeyState::Lost | KeyState::Held => Tone::Warn,
        KeyState::Exhausted => Tone::Bad,
    }
}

/// The name of an operation's result, and how good it is.
#[must_use]
pub fn outcome(outcome: Open<OperationOutcome>) -> (&'static str, Tone) {
    let tone = match outcome.or_unknown() {
        OperationOutcome::Released
        | OperationOutcome::Resolved
        | OperationOutcome::Forgotten
        | OperationOutcome::Reopened
        | OperationOutcome::Kept => Tone::Good,
        OperationOutcome::AlreadyReleased
        | OperationOutcome::AlreadyCompleted
        | OperationOutcome::AlreadyReopened => Tone::Calm,
        OperationOutcome::Live
        | OperationOutcome::Refused
        | OperationOutcome::TooSoon
        | OperationOutcome::Changed
        | OperationOutcome::NeedsApproval
        | OperationOutcome::NotFoundYet
        | OperationOutcome::Unknown => Tone::Warn,
        OperationOutcome::NotFound => Tone::Bad,
    };
    (outcome.text(OperationOutcome::label), tone)
}

/// The name of a change's result for one key, and how good it is. A key with doubts (the server's
/// safety warnings) was skipped.
#[must_use]
pub fn result(result: &Operated) -> (&'static str, Tone) {
    if result.doubts.is_empty() {
        outcome(result.outcome)
    } else {
        ("Skipped: has a warning", Tone::Warn)
    }
}

/// Several results in one sentence: `2 released, 1 skipped: still running.`
#[must_use]
pub fn sentence(results: &[Operated]) -> String {
    if let [one] = results {
        return format!("{}.", result(one).0);
    }

    let mut counts: Vec<(&str, usize)> = Vec::new();
    for one in results {
        let (name, _) = result(one);
        match counts.iter_mut().find(|(known, _)| *known == name) {
            Some((_, number)) => *number += 1,
            None => counts.push((name, 1)),
        }
    }

    let part = |(name, number): &(&str, usize)| {
        let text = format!("{number} {}", name.to_ascii_lowercase());
        if *number > 1 { text.replace(" needs ", " need ") } else { text }
    };
    format!("{}.", counts.iter().map(part).collect::<Vec<_>>().join(", "))
}

/// What an entry of the audit log is called.
#[must_use]
pub const fn action(action: Action) -> &'static str {
    match action {
        Action::Release => "Release",
        Action::Resolve => "Resolve",
        Action::Forget => "Delete",
        Action::Keep => "Keep longer",
        Action::Expire => "Expired undecided",
        Action::SeeBody => "View body",
        Action::CreateToken => "Create token",
        Action::RevokeToken => "Revoke token",
        Action::SignIn => "Sign in",
        Action::SignOut => "Sign out",
        Action::AcknowledgeLoss => "Acknowledge data loss",
        Action::AcceptAudit => "Accept audit log",
        Action::Restore => "Restore backup",
        Action::Settle => "Settle from file",
        Action::RaiseBudget => "Raise budget",
        Action::ShareReport => "Share report",
        Action::EndSession => "End session",
        Action::ConfirmTokens => "Confirm token",
        Action::WithdrawProposal => "Withdraw proposal",
        Action::DeclineProposal => "Decline proposal",
        Action::RevokeReportLink => "Revoke report link",
        Action::CheckDuplicate => "Mark checked",
        Action::ChangeSelection => "Change selection",
        Action::Reopen => "Reopen order",
    }
}

/// Whether an action is about a key, rather than a token.
#[must_use]
pub const fn is_about_a_key(action: Action) -> bool {
    changes_a_key(action) || matches!(action, Action::SeeBody | Action::Keep | Action::Expire)
}

/// Whether an action changes a key's state or deletes the key. `Keep` only delays its expiry.
///
/// If the audit entry of such an action has no outcome, its result is unknown. For other actions,
/// such as signing in, no outcome is needed.
#[must_use]
pub const fn changes_a_key(action: Action) -> bool {
    matches!(action, Action::Release | Action::Resolve | Action::Forget | Action::Reopen)
}

/// What happened to a key.
#[must_use]
pub fn happened(what: Open<What>) -> (&'static str, Tone) {
    let Some(what) = what.known() else { return (what.name(), Tone::Calm) };
    let tone = match what {
        What::Claimed => Tone::Busy,
        What::Renewed | What::Retryable | What::Completed | What::Operator => Tone::Calm,
        What::Suspected | What::Contradicted | What::Held => Tone::Warn,
    };

    (what.label(), tone)
}

/// A role's name, and what it allows.
#[must_use]
pub const fn role(role: Role) -> (&'static str, &'static str) {
    match role {
        Role::Viewer => ("Viewer", "view-only access"),
        Role::Operator => ("Operator", "can view and change keys"),
    }
}

/// A rule in statistics.
#[must_use]
pub fn rule(name: &str) -> &str {
    if name.is_empty() { "No rule" } else { name }
}

/// The client, as it is shown.
#[must_use]
pub fn client(name: &str) -> &str {
    if name.is_empty() { "anonymous" } else { name }
}

/// A client's name in statistics. These track a limited number of clients, and count the rest under
/// the empty name, with the anonymous ones.
#[must_use]
pub fn counted_client(name: &str) -> &str {
    if name.is_empty() { "anonymous and other clients" } else { name }
}

/// The beginning of a page's title while keys are stuck: how many, and a `+` if there are more.
#[must_use]
pub fn title_badge((stuck, more): (u64, bool)) -> Option<String> {
    let more = if more { "+" } else { "" };
    (stuck > 0).then(|| format!("({stuck}{more} stuck) "))
}

/// Splits `text` at its first pair of backticks: what comes before them, the code between them, and
/// the rest. The server's texts mark code in this way, because the command line prints them too.
#[must_use]
pub fn split_at_code(text: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once('`')?;
    let (code, after) = rest.split_once('`')?;
    Some((before, code, after))
}

/// `1 key`, `2 keys`.
#[must_use]
pub fn keys(number: usize) -> String {
    many(number as u64, "key")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_title_has_a_badge_only_while_keys_are_stuck() {
        assert_eq!(title_badge((0, false)), None);
        assert_eq!(title_badge((3, false)).as_deref(), Some("(3 stuck) "));
        assert_eq!(title_badge((1_000, true)).as_deref(), Some("(1000+ stuck) "));
    }

    #[test]
    fn only_a_pair_of_backticks_marks_code() {
        assert_eq!(split_at_code("Set `a` or `b`."), Some(("Set ", "a", " or `b`.")));
        assert_eq!(split_at_code("The client o`brien"), None);
    }

    #[test]
    fn results_are_counted_by_kind() {
        use OperationOutcome::{Changed, Released};
        let operated = |outcome: OperationOutcome| Operated {
            identity: String::new(),
            name: String::new(),
            outcome: outcome.into(),
            detail: String::new(),
            key: None,
            doubts: Vec::new(),
            note: None,
        };
        assert_eq!(sentence(&[operated(Released)]), "Released.");
        let text = sentence(&[Released, Changed, Released].map(operated));
        assert_eq!(text, "2 released, 1 skipped: changed since you looked.");
    }

    #[test]
    fn keys_are_counted_in_words() {
        assert_eq!((keys(1).as_str(), keys(3).as_str()), ("1 key", "3 keys"));
        assert_eq!((client(""), client("anna")), ("anonymous", "anna"));
    }
}
