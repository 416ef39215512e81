//! The planned changes that must still be checked against the store, and what those checks do to
//! the plan.
//!
//! [`latchkey_core::doubt`] gets each change with its line, and returns the doubts: facts that
//! speak against it. A file never overrides a doubt.

use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_api::settlements::MissingChoice;
use latchkey_core::doubt;
use latchkey_core::doubt::{Case, Decision, MatchBy, OtherKeys};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{FinalKind, Record};

use super::Plan;
use super::approval::Approval;
use super::keys::OpenKey;
use super::response::Paid;
use super::ruling::Ruling;
use super::verdict::LineVerdict;

/// How many doubts a line repeats. The key's page has all.
const FACTS_MAX: usize = 3;

/// A line that would change a key. It belongs to the plan that has returned it.
#[derive(Clone, Copy)]
pub struct Candidate {
    /// The line's index in the plan's table and rulings.
    line: usize,
    /// The index in the plan's keys.
    key: usize,
}

impl Plan {
    /// The lines that would resolve or release a key.
    #[must_use]
    pub fn candidates(&self) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for (line, ruling) in self.rulings.iter().enumerate() {
            candidates.extend(ruling.changed_key().map(|key| Candidate { line, key }));
        }
        candidates
    }

    /// Which name of a key the lines have.
    #[must_use]
    pub const fn named_by(&self) -> MatchBy {
        self.choices.by
    }

    /// The key that `candidate` would change.
    #[must_use]
    pub fn key(&self, candidate: Candidate) -> &OpenKey {
        &self.keys[candidate.key]
    }

    /// The identity and the record of each candidate's key.
    #[must_use]
    pub fn records(&self, candidates: &[Candidate]) -> Vec<(Identity, &Record)> {
        let keys = candidates.iter().map(|candidate| self.key(*candidate));
        keys.map(|key| (key.identity, &key.record)).collect()
    }

    /// What `candidate` would record. `None` if it would release its key.
    #[must_use]
    pub fn paid(&self, candidate: Candidate) -> Option<&Paid> {
        self.rulings[candidate.line].paid.as_ref()
    }

    /// Notes that the change needs two operators.
    pub fn set_approval(&mut self, candidate: Candidate, approval: Approval) {
        self.rulings[candidate.line].approval = Some(approval);
    }

    /// If `find_doubts` has any about the change, marks its line as `Unsafe`, and notes which
    /// choices could help. `others` are the keys that the line could mean too.
    pub fn drop_if_doubted(
        &mut self,
        candidate: Candidate,
        others: &OtherKeys,
        find_doubts: impl FnOnce(&Case<'_>) -> Vec<Doubt>,
    ) {
        let ruling = &self.rulings[candidate.line];
        let decision = match &ruling.paid {
            Some(paid) => Decision::Resolve(FinalKind::of(paid.status, None)),
            None => Decision::Release,
        };
        let record = &self.keys[candidate.key].record;
        let case = Case { record, decision, evidence: ruling.evidence, others };
        let doubts = find_doubts(&case);
        if doubts.is_empty() {
            return;
        }

        let line = &self.table.lines[candidate.line];
        let lacks_zone = self.times.as_ref().is_some_and(|times| times.lacks_zone(line));
        self.missing.extend(remedies(&case, &doubts, lacks_zone));

        let facts: Vec<&str> =
            doubts.iter().take(FACTS_MAX).map(|doubt| doubt.fact.as_str()).collect();
        self.rulings[candidate.line] = Ruling::new(LineVerdict::Unsafe, facts.join(" "));
        self.rulings[candidate.line].key = Some(candidate.key);
    }
}

/// What the operator could state about the file to end one of `doubts`. `lacks_zone` is whether the
/// line has a time whose zone is unknown.
fn remedies(case: &Case<'_>, doubts: &[Doubt], lacks_zone: bool) -> Vec<MissingChoice> {
    let has = |kind| doubts.iter().any(|doubt| doubt.kind == kind);
    let mut remedies = Vec::new();
    // The time of the export can make up for a missing or vague time of the line, but not for a
    // line that is surely older than the key's last attempt.
    if let Some(evidence) = case.evidence
        && case.decision == Decision::Release
        && has(DoubtKind::OldEvidence)
        && evidence.exported_at.is_none()
        && evidence.line_time.is_none_or(|line| line.latest >= doubt::last_claim(case.record))
    {
        remedies.push(MissingChoice::ExportedAt);
        remedies.extend(lacks_zone.then_some(MissingChoice::TimeZone));
    }

    let has_other_owner =
        case.others.keys.iter().any(|key| !key.is_same_client || !key.is_same_rule);
    if has(DoubtKind::LineFitsOtherKey) && has_other_owner {
        remedies.push(MissingChoice::ClientOrRule);
    }
    remedies
}
