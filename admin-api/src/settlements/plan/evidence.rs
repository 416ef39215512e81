//! Gives each planned change to [`latchkey_core::doubt`], with the line that asks for it. A file never
//! overrides a doubt.

use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_api::settlements::{MatchBy, MissingChoice, SettleChoices};
use latchkey_core::doubt::{self, Case, Decision, Evidence, NamedBy, OtherKeys, TimeRange};
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;

use super::verdict::Verdict;
use super::{Plan, Ruling};
use crate::Admin;
use crate::auth::scope::Scope;
use crate::keys::doubts::{Search, of_case, other_keys};
use crate::settlements::file::time;

/// For how many keys the store is searched at once. Claims get their turn in between.
const KEYS_AT_ONCE: usize = 500;

/// How many doubts a line repeats. The key's page has all.
const FACTS_MAX: usize = 3;

/// What the operator states about all lines of a file.
#[derive(Clone, Copy)]
pub(crate) struct Statements {
    pub(crate) by: MatchBy,
    exported_at: Option<StoreTime>,
    /// Whether the operator has said "now", and not a time.
    is_exported_now: bool,
    is_limited_to_client: bool,
    is_limited_to_rule: bool,
}

/// A change whose doubts are still to be found.
struct Candidate {
    line: usize,
    key: usize,
}

impl Statements {
    pub(crate) fn new(choices: &SettleChoices, exported_at: Option<StoreTime>) -> Self {
        Self {
            by: choices.by,
            exported_at,
            is_exported_now: time::is_exported_now(choices),
            is_limited_to_client: !choices.client.is_empty(),
            is_limited_to_rule: !choices.rule.is_empty(),
        }
    }

    pub(crate) const fn evidence(&self, line_time: Option<TimeRange>) -> Evidence {
        Evidence {
            names_key_by: named_by(self.by),
            line_time,
            exported_at: self.exported_at,
            is_limited_to_client: self.is_limited_to_client,
            is_limited_to_rule: self.is_limited_to_rule,
            is_other_operation: false,
            earlier_payments: 0,
        }
    }

    /// The evidence of a line that would release the key with this `record`.
    pub(crate) fn evidence_for_release(
        &self,
        line_time: Option<TimeRange>,
        record: &Record,
    ) -> Evidence {
        let counts = !self.is_exported_now || doubt::accepts_export_from_now(record);
        Evidence { exported_at: self.exported_at.filter(|_| counts), ..self.evidence(line_time) }
    }
}

const fn named_by(by: MatchBy) -> NamedBy {
    match by {
        MatchBy::Label => NamedBy::Label,
        MatchBy::Key => NamedBy::Key,
        MatchBy::UpstreamKey => NamedBy::UpstreamKey,
    }
}

/// Whether a payment at `line_time` is too old to be the request of `record`.
pub(crate) fn is_before_request(line_time: Option<TimeRange>, record: &Record) -> bool {
    let case = Case {
        record,
        decision: Decision::Resolve { status: 200 },
        evidence: Some(Statements::new(&SettleChoices::default(), None).evidence(line_time)),
        others: &OtherKeys::default(),
    };
    let doubts = doubt::doubts(&case, record.changed_at);
    doubts.iter().any(|doubt| matches!(doubt, doubt::Doubt::EvidenceTooOld { .. }))
}

/// Takes each change with a doubt out of `plan`. Other keys count as far as `scope` sees them.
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

fn drop_if_doubted(admin: &Admin, plan: &mut Plan, candidate: &Candidate, others: &OtherKeys) {
    let ruling = &plan.rulings[candidate.line];
    let decision = match &ruling.paid {
        Some(paid) => Decision::Resolve { status: paid.status },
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
    plan.rulings[candidate.line] = Ruling::new(Verdict::Unsafe, facts.join(" "));
    plan.rulings[candidate.line].key = Some(candidate.key);
}

/// The choices that could end one of `doubts`.
fn remedies(case: &Case<'_>, doubts: &[Doubt], lacks_zone: bool) -> Vec<MissingChoice> {
    let has = |kind| doubts.iter().any(|doubt| doubt.kind == kind);
    let mut remedies = Vec::new();
    if let Some(evidence) = case.evidence
        && case.decision == Decision::Release
        && has(DoubtKind::OldEvidence)
        && evidence.exported_at.is_none()
        && evidence.line_time.is_none_or(|line| line.latest >= doubt::last_claim(case.record))
    {
        remedies.push(MissingChoice::ExportedAt);
        remedies.extend(lacks_zone.then_some(MissingChoice::TimeZone));
    }
    let has_stranger = case.others.keys.iter().any(|it| !it.is_same_client || !it.is_same_rule);
    if has(DoubtKind::LineFitsOtherKey) && has_stranger {
        remedies.push(MissingChoice::ClientOrRule);
    }
    remedies
}
