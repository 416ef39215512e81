//! Drops the unsafe changes to keys that were planned from a payment provider's export.
//! [`latchkey_core::doubt`] gets each change with its line, and returns the doubts: facts that
//! speak against it. A file never overrides a doubt.

use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_api::settlements::MissingChoice;
use latchkey_core::doubt;
use latchkey_core::doubt::{Case, Decision, OtherKeys};
use latchkey_core::record::FinalKind;

use super::Plan;
use super::evidence::named_by;
use super::ruling::Ruling;
use super::verdict::LineVerdict;
use crate::Admin;
use crate::auth::scope::Scope;
use crate::keys::doubts::{Search, of_case, other_keys};

/// For how many keys the store is searched at once. Claims get their turn in between.
const KEYS_AT_ONCE: usize = 500;

/// How many doubts a line repeats. The key's page has all.
const FACTS_MAX: usize = 3;

/// A change whose doubts are still to be found.
struct Candidate {
    /// The line's index in the plan's table and rulings.
    line: usize,
    /// The index in the plan's keys.
    key: usize,
}

/// Takes each change with a doubt out of `plan`.
///
/// Some doubts come from *other keys*: those with the same label or value, which the line could
/// mean too. They count only in the namespaces of `scope`.
pub(crate) async fn drop_doubted_changes(admin: &Admin, scope: &Scope, plan: &mut Plan) {
    let mut candidates = Vec::new();
    for (line, ruling) in plan.rulings.iter().enumerate() {
        candidates.extend(ruling.changed_key().map(|key| Candidate { line, key }));
    }

    let search = Search::Whole(named_by(plan.choices.by));
    for chunk in candidates.chunks(KEYS_AT_ONCE) {
        let mut keys = Vec::new();
        for candidate in chunk {
            let key = &plan.keys[candidate.key];
            keys.push((key.identity, &key.record));
        }
        let all_others = other_keys(admin, scope, &keys, search).await;
        for (candidate, others) in chunk.iter().zip(&all_others) {
            drop_if_doubted(admin, plan, candidate, others);
        }
    }
}

/// If the change has doubts, marks its line as `Unsafe`, and notes which choices could help.
fn drop_if_doubted(admin: &Admin, plan: &mut Plan, candidate: &Candidate, others: &OtherKeys) {
    let ruling = &plan.rulings[candidate.line];
    let decision = match &ruling.paid {
        Some(paid) => Decision::Resolve(FinalKind::of(paid.status, None)),
        None => Decision::Release,
    };
    let record = &plan.keys[candidate.key].record;
    let case = Case { record, decision, evidence: ruling.evidence, others };
    let doubts = of_case(admin, &case);
    if doubts.is_empty() {
        return;
    }

    let line = &plan.table.lines[candidate.line];
    let lacks_zone = plan.times.as_ref().is_some_and(|times| times.lacks_zone(line));
    plan.missing.extend(remedies(&case, &doubts, lacks_zone));

    let facts: Vec<&str> = doubts.iter().take(FACTS_MAX).map(|doubt| doubt.fact.as_str()).collect();
    plan.rulings[candidate.line] = Ruling::new(LineVerdict::Unsafe, facts.join(" "));
    plan.rulings[candidate.line].key = Some(candidate.key);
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
