//! The audit log has an entry before an action (its intent) and one after it (its outcome). This
//! merges each pair into one row for the page: an `Act`.

use latchkey_api::audit::{AuditEntry, AuditQuery, Phase};

/// One action of an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Act {
    /// Its most informative entry.
    pub entry: AuditEntry,
    /// What is known of its end.
    pub end: End,
}

/// What is known of an act's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It ended, and the entry says how.
    Known,
    /// It was begun, and nothing says how it ended.
    Unknown,
    /// It was begun, and its end may be on the page before this one.
    Elsewhere,
}

/// `query` as an address may have it. A subject that you have typed may be a client's key, so it
/// stays in the page's memory.
#[must_use]
pub fn without_typed_subject(mut query: AuditQuery) -> AuditQuery {
    if query.subject_in_header.take().is_some() {
        query.subject = None;
    }
    query
}

/// The acts among a page's `entries`, the latest first. An intent only becomes an act of its own if
/// its outcome is not on this page.
#[must_use]
pub fn acts(entries: &[AuditEntry], query: &AuditQuery) -> Vec<Act> {
    let has_outcome = |number| entries.iter().any(|entry| entry.intent == Some(number));

    let mut acts = Vec::new();
    for entry in entries {
        let end = match entry.phase {
            Phase::Outcome => End::Known,
            Phase::Intent if has_outcome(entry.number) => continue,
            // With `before`, this is not the newest page, so a newer one may have the outcome.
            Phase::Intent if query.before.is_some() => End::Elsewhere,
            Phase::Intent => End::Unknown,
        };
        acts.push(Act { entry: entry.clone(), end });
    }
    acts
}

#[cfg(test)]
mod tests {
    use latchkey_api::time::StoreTime;

    use super::*;
    use latchkey_api::audit::Action;

    fn entry(number: u64, intent: Option<u64>) -> AuditEntry {
        AuditEntry {
            number,
            at_us: StoreTime(number),
            phase: if intent.is_some() { Phase::Outcome } else { Phase::Intent },
            intent,
            action: Action::Release.into(),
            actor: "anna".to_owned(),
            proposed_by: None,
            namespaces: Vec::new(),
            address: String::new(),
            request: String::new(),
            reason: "why".to_owned(),
            subject: None,
            label: None,
            key: None,
            seen: None,
            force: false,
            despite: Vec::new(),
            status: None,
            response: None,
            keep_days: None,
            expired_key: None,
            outcome: None,
            bulk: false,
            outcomes: Vec::new(),
            bulk_change: None,
        }
    }

    #[test]
    fn an_intent_is_shown_only_if_it_has_no_outcome() {
        let entries = [entry(4, Some(3)), entry(3, None), entry(2, None)];
        let found: Vec<_> = acts(&entries, &AuditQuery::default())
            .into_iter()
            .map(|act| (act.entry.number, act.end))
            .collect();
        assert_eq!(found, [(4, End::Known), (2, End::Unknown)]);
        let later = AuditQuery { before: Some(4), ..Default::default() };
        assert_eq!(acts(&entries[1..], &later)[0].end, End::Elsewhere);
    }
}
