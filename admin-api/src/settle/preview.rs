//! What the operator sees of a plan, and the proof that a later plan does no more than that.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use data_encoding::BASE64;
use latchkey_api::settle::{SettleChoices, SettlementPreview};
use sha2::{Digest as _, Sha256};

use super::file::plain;
use super::plan::{Plan, Ruling};
use super::verdict::{Verdict, count};

const VALUES_MAX: usize = 30;

/// How many lines with a problem, and how many names in a note, are shown.
const EXAMPLES_MAX: usize = 10;

const DIGEST_BYTES: usize = 8;

pub(super) fn of(plan: Plan) -> SettlementPreview {
    let (tally, status) = (plan.tally(), plan.choices.status.unwrap_or(201));
    let with =
        if plan.choices.response.is_some() { "with this response" } else { "without a response" };
    let sentence = |(verdict, lines): (&Verdict, &usize)| {
        if *verdict == Verdict::ToResolve {
            format!("{} paid: record {status} {with}.", count(*lines))
        } else if *verdict == Verdict::ToRelease {
            format!("{} not paid: release.", count(*lines))
        } else {
            verdict.sentence(*lines)
        }
    };
    let mut summary: Vec<_> = tally.0.iter().map(sentence).collect();
    let missing = missing(&plan);
    summary.extend(match missing.len() {
        _ if !plan.keys.iter().any(super::keys::OpenKey::is_stuck) => {
            Some(match &*plan.choices.rule {
                "" => "No keys are stuck.".to_owned(),
                rule => format!("No keys of a rule {rule:?} are stuck. Check its name."),
            })
        }
        _ if plan.rulings.is_empty() => Some(format!(
            "No column clearly names the stuck keys. Choose one of: {}.",
            plan.table.columns.join(", ")
        )),
        keys if plan.rulings.iter().all(|it| it.key.is_none()) => Some(format!(
            "No line matches any of the {} stuck keys. Check the column, and whether it has labels or keys.",
            count(keys)
        )),
        0 => None,
        1 => Some("1 stuck key is not in the file.".to_owned()),
        keys => Some(format!("{} stuck keys are not in the file.", count(keys))),
    });
    let digests: Vec<_> =
        plan.rulings.iter().filter_map(|it| digest(&plan, it)).flatten().collect();
    SettlementPreview {
        values: values(&plan),
        summary,
        notes: notes(&plan, missing),
        sample: plan
            .rulings
            .iter()
            .find_map(|it| it.paid.as_ref())
            .map(super::response::Paid::text),
        changes: tally.left(),
        seen: BASE64.encode(&digests),
        columns: plan.table.columns,
        choices: plan.choices,
        rows: Vec::new(),
        rows_left_out: 0,
        actions: Vec::new(),
        csv: None,
        missing: Vec::new(),
        type_column: None,
        time_column: None,
        sheets: Vec::new(),
    }
}

/// Drops the changes that the preview `seen` did not have.
pub(super) fn keep_seen(plan: &mut Plan, seen: &str) {
    let seen = BASE64.decode(seen.as_bytes()).unwrap_or_default();
    let seen: HashSet<_> = seen.chunks(DIGEST_BYTES).collect();
    for at in 0..plan.rulings.len() {
        if digest(plan, &plan.rulings[at]).is_some_and(|it| !seen.contains(&it[..])) {
            let why = "The key has changed since the preview. Settle the file again.";
            plan.rulings[at] = Ruling::new(Verdict::Changed, why, None);
        }
    }
}

/// Stands for a change: the key, its version, and what is recorded.
fn digest(plan: &Plan, ruling: &Ruling) -> Option<[u8; DIGEST_BYTES]> {
    let key = &plan.keys[ruling.key.filter(|_| ruling.is_change())?];
    let change = serde_json::to_vec(&(&key.identity, key.seen, &ruling.paid)).ok()?;
    Sha256::digest(change).first_chunk().copied()
}

/// The names of the stuck keys that no line is about.
fn missing(plan: &Plan) -> Vec<&str> {
    let (by, client) = (plan.choices.by, &plan.choices.client);
    let id =
        |at: usize| (plan.keys[at].name(by), (!client.is_empty()).then_some(&plan.keys[at].client));
    let named: HashSet<_> = plan.rulings.iter().filter_map(|it| it.key).map(id).collect();
    let is_wanted = |name: &String| client.is_empty() || client.contains('{') || name == client;
    let stuck =
        plan.keys.iter().enumerate().filter(|(_, key)| key.is_stuck() && is_wanted(&key.client));
    stuck.filter(|(at, _)| !named.contains(&id(*at))).map(|(_, key)| key.name(by)).collect()
}

fn values(plan: &Plan) -> Vec<(String, usize)> {
    let mut values = BTreeMap::<String, usize>::new();
    for (at, line) in plan.table.lines.iter().enumerate() {
        if plan.rulings.get(at).is_none_or(|it| it.verdict != Verdict::Ignored) {
            *values.entry(plain(plan.value(line))).or_default() += 1;
        }
    }
    let mut values: Vec<_> = values.into_iter().collect();
    values.sort_by_key(|(_, lines)| std::cmp::Reverse(*lines));
    values.truncate(VALUES_MAX);
    values
}

fn notes(plan: &Plan, missing: Vec<&str>) -> Vec<String> {
    let list = |title: &str, names: BTreeSet<&str>| {
        let shown: Vec<_> =
            names.iter().copied().filter(|it| !it.is_empty()).take(EXAMPLES_MAX).collect();
        let more = if names.len() > shown.len() { " and more" } else { "" };
        (!shown.is_empty()).then(|| format!("{title}: {}{more}.", shown.join(", ")))
    };
    let changed = plan.rulings.iter().filter(|it| it.is_change()).filter_map(|it| it.key);
    let changed = changed.map(|at| &plan.keys[at]);
    let mut notes = Vec::from_iter(plan.table.note.clone());
    let in_file: HashSet<_> = plan.table.lines.iter().map(|line| plain(plan.value(line))).collect();
    let SettleChoices { paid, unpaid, .. } = &plan.choices;
    notes.extend(list("Means paid", paid.iter().map(String::as_str).collect()));
    notes.extend(list("Means not paid", unpaid.iter().map(String::as_str).collect()));
    let unused = paid.iter().chain(unpaid).filter(|it| !in_file.contains(&plain(it)));
    notes.extend(list("No line has the value", unused.map(String::as_str).collect()));
    // Another client or rule can have the same order numbers.
    notes.extend(list("Clients", changed.clone().map(|it| it.client.as_str()).collect()));
    notes.extend(list("Rules", changed.map(|it| it.rule.as_str()).collect()));
    notes.extend(list("Stuck, but not in the file", missing.into_iter().collect()));
    let problems =
        plan.table.lines.iter().zip(&plan.rulings).filter(|(_, it)| it.verdict.is_problem());
    notes.extend(
        problems
            .take(EXAMPLES_MAX)
            .map(|(line, it)| format!("Line {}: {}", line.number, it.detail)),
    );
    notes
}
