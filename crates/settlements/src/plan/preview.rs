//! Shows an operator what a payment provider's export would do to stuck keys, and restricts a later
//! run to the changes that this preview showed.
//!
//! Each line has a *ruling*, which can *resolve* its key (record it as paid) or *release* it (let
//! its retry run). The plan's `choices` are the operator's options, such as which values mean paid.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};

use data_encoding::BASE64;
use latchkey_api::keys::requests::{RequestCount, count_requests};
use latchkey_api::settlements::{MatchBy, SettleChoices, SettlementPreview, TypeColumn};
use latchkey_api::text::many;
use sha2::{Digest as _, Sha256};

use super::approval::ApprovalEffect;
use super::keys::OpenKey;
use super::matching::Match;
use super::response::Paid;
use super::rows::Rows;
use super::ruling::Ruling;
use super::verdict::{LineVerdict, count};
use super::{DEFAULT_STATUS, Plan};
use crate::file::{Line, plain};

const VALUES_MAX: usize = 30;

/// How many lines with a problem, and how many names in a note, are shown.
const EXAMPLES_MAX: usize = 10;

const DIGEST_BYTES: usize = 8;

impl Plan {
    /// What the operator confirms. `with_csv` adds the whole table as a file.
    #[must_use]
    pub fn into_preview(self, with_csv: bool) -> SettlementPreview {
        let rows = Rows::of(&self);
        let keys_without_line = self.keys_without_line();
        let digests: Vec<_> =
            self.rulings.iter().filter_map(|ruling| digest(&self, ruling)).flatten().collect();
        let other_sheets = self.table.other_sheets.iter().map(|sheet| sheet.name.clone());

        SettlementPreview {
            values: result_values(&self),
            summary: summary(&self, keys_without_line.len()),
            notes: notes(&self, &keys_without_line),
            sample: self.rulings.iter().find_map(|ruling| ruling.paid.as_ref()).map(Paid::text),
            changes: self.tally().left(),
            requests: changed_requests(&self),
            seen: BASE64.encode(&digests),
            rows: rows.first(),
            rows_left_out: rows.left_out(),
            actions: rows.actions(),
            csv: with_csv.then(|| rows.csv()),
            missing: self.missing.iter().copied().map(Into::into).collect(),
            type_column: type_column(&self),
            time_column: self.times.as_ref().map(|times| times.shown(&self.table)),
            sheets: self.table.sheet.iter().cloned().chain(other_sheets).collect(),
            columns: self.table.columns,
            choices: self.choices,
        }
    }

    /// Drops the changes that the operator's preview did not have. `seen` comes from that preview:
    /// the digests of its changes, joined and in Base64.
    pub fn keep_seen(&mut self, seen: &str) {
        let seen = BASE64.decode(seen.as_bytes()).unwrap_or_default();
        let seen: HashSet<_> = seen.chunks(DIGEST_BYTES).collect();
        for index in 0..self.rulings.len() {
            if digest(self, &self.rulings[index])
                .is_some_and(|digest_bytes| !seen.contains(&digest_bytes[..]))
            {
                let why = "The key has changed since the preview. Settle the file again.";
                self.rulings[index] = Ruling::new(LineVerdict::Changed, why);
            }
        }
    }
}

fn changed_requests(plan: &Plan) -> Vec<RequestCount> {
    let changed = plan.rulings.iter().filter_map(Ruling::changed_key);
    let subjects = changed.map(|index| &plan.keys[index].record.subject);
    count_requests(subjects.map(|subject| (&*subject.request_host, &*subject.request)))
}

/// A digest of a line's change: the key, its version, what is recorded, and the proposal that waits
/// for the key. `None` if the line changes no key.
fn digest(plan: &Plan, ruling: &Ruling) -> Option<[u8; DIGEST_BYTES]> {
    let key = &plan.keys[ruling.changed_key()?];
    let change = serde_json::to_vec(&(key.identity.to_hex(), key.seen(), &ruling.paid)).ok()?;
    let waiting_id = ruling.approval.as_ref().map_or("", |approval| &approval.waiting_id);
    Sha256::new().chain_update(change).chain_update(waiting_id).finalize().first_chunk().copied()
}

/// A sentence for each verdict with its number of lines, and one about the stuck keys that the file
/// does not have.
fn summary(plan: &Plan, keys_without_line: usize) -> Vec<String> {
    let status = plan.choices.status.unwrap_or(DEFAULT_STATUS);
    let with =
        if plan.choices.response.is_some() { "with this response" } else { "without a response" };

    let mut summary = Vec::new();
    for (verdict, lines) in plan.tally().0 {
        let (meaning, change) = if verdict == LineVerdict::ToResolve {
            ("paid", format!("record {status} {with}"))
        } else if verdict == LineVerdict::ToRelease {
            ("not paid", "release".to_owned())
        } else {
            summary.push(verdict.sentence(lines));
            continue;
        };

        let with_verdict = plan.rulings.iter().filter(|ruling| ruling.verdict == verdict);
        let proposed = with_verdict.filter(|ruling| ruling.is_proposal()).count();
        if lines > proposed {
            summary.push(format!("{} {meaning}: {change}.", count(lines - proposed)));
        }
        if proposed > 0 {
            summary.push(format!("{} {meaning}: propose to {change}.", count(proposed)));
        }
    }

    summary.extend(approval_sentences(plan));
    summary.extend(unmatched_keys_sentence(plan, keys_without_line));
    summary
}

/// Says how many keys would wait for a second operator, and what happens to the proposals that wait
/// now.
fn approval_sentences(plan: &Plan) -> Vec<String> {
    let (mut proposed, mut replaced, mut approved) = (0, 0, 0);
    for approval in plan.rulings.iter().filter_map(|ruling| ruling.approval.as_ref()) {
        match approval.effect {
            ApprovalEffect::Proposes => proposed += 1,
            ApprovalEffect::Replaces { .. } => replaced += 1,
            ApprovalEffect::Approves { .. } => approved += 1,
        }
    }

    let mut sentences = Vec::new();
    if proposed + replaced > 0 {
        let keys = many(proposed + replaced, "key");
        sentences.push(format!("{keys} will not change until a second operator approves."));
    }
    if replaced > 0 {
        sentences.push(format!("You replace {}.", many(replaced, "different proposal")));
    }
    if approved > 0 {
        sentences.push(format!("You approve {}.", many(approved, "proposal")));
    }
    sentences
}

/// Says why no line has a stuck key, or else how many stuck keys have no line.
fn unmatched_keys_sentence(plan: &Plan, keys_without_line: usize) -> Option<String> {
    if !plan.keys.iter().any(OpenKey::is_stuck) {
        return Some(match &*plan.choices.rule {
            "" => "No keys are stuck.".to_owned(),
            rule => format!("No keys of a rule {rule:?} are stuck. Check its name."),
        });
    }
    if plan.rulings.is_empty() {
        return Some(format!(
            "No column clearly names the stuck keys. Choose one of: {}.",
            plan.table.columns.join(", ")
        ));
    }
    if plan.matches.mentioned.is_empty() {
        return Some(format!(
            "No line matches the {}. Check the column, and whether it has labels or keys.",
            many(keys_without_line as u64, "stuck key")
        ));
    }

    match keys_without_line {
        0 => None,
        1 => Some("1 stuck key is not in the file.".to_owned()),
        keys => Some(format!("{} stuck keys are not in the file.", count(keys))),
    }
}

/// The lines that have a name, unlike totals and footers.
fn named_lines(plan: &Plan) -> impl Iterator<Item = &Line> {
    let has_name = |index: usize| !matches!(plan.matches.lines.get(index), Some(Match::NoName(_)));
    plan.table
        .lines
        .iter()
        .enumerate()
        .filter(move |(index, _)| has_name(*index))
        .map(|(_, line)| line)
}

/// The values that the operator must call paid or not paid, each with its number of lines.
fn result_values(plan: &Plan) -> Vec<(String, usize)> {
    let relevant = named_lines(plan).filter(|line| plan.meanings.is_relevant(line));
    most_common(relevant.map(|line| plan.meanings.value(line)))
}

/// The column that tells payments from refunds and fees, so that the operator can select by it.
fn type_column(plan: &Plan) -> Option<TypeColumn> {
    let column = plan.meanings.type_column(&plan.table)?;
    let values = most_common(named_lines(plan).map(|line| line.cell(column)));
    Some(TypeColumn { name: plan.table.columns[column].clone(), values })
}

fn most_common<'a>(cells: impl Iterator<Item = &'a str>) -> Vec<(String, usize)> {
    let mut lines_by_value = BTreeMap::<String, usize>::new();
    for cell in cells {
        *lines_by_value.entry(plain(cell)).or_default() += 1;
    }
    let mut values: Vec<_> = lines_by_value.into_iter().collect();
    values.sort_by_key(|(_, lines)| Reverse(*lines));
    values.truncate(VALUES_MAX);
    values
}

/// What the operator should check before confirming: the choices, warnings, and the first lines
/// with a problem. `keys_without_line` are indexes into the plan's keys.
fn notes(plan: &Plan, keys_without_line: &[usize]) -> Vec<String> {
    let SettleChoices { by, paid, unpaid, ignore, .. } = &plan.choices;
    let mut notes = Vec::from_iter(plan.table.note.clone());
    notes.extend(list("Means paid", paid));
    notes.extend(list("Means not paid", unpaid));
    notes.extend(list("Ignored", ignore));
    notes.extend(list("No line has the value", unused_values(plan)));
    notes.extend(notes_on_changes(plan));

    let absent = keys_without_line.iter().map(|key| plan.keys[*key].name(*by));
    notes.extend(list("Stuck, but not in the file", absent));
    notes.extend(list("Not stuck, but paid more than once", &plan.paid_twice_without_key));
    let problems = plan
        .table
        .lines
        .iter()
        .zip(&plan.rulings)
        .filter(|(_, ruling)| ruling.verdict.is_problem());
    for (line, ruling) in problems.take(EXAMPLES_MAX) {
        notes.push(format!("Line {}: {}", line.number, ruling.detail));
    }
    notes
}

/// The values that the operator has named, and that no line has.
fn unused_values(plan: &Plan) -> Vec<&String> {
    let SettleChoices { paid, unpaid, ignore, only, .. } = &plan.choices;
    let lines = &plan.table.lines;

    let results: HashSet<_> = lines.iter().map(|line| plain(plan.meanings.value(line))).collect();
    let stated = paid.iter().chain(unpaid).chain(ignore);
    let mut unused: Vec<_> = stated.filter(|value| !results.contains(&plain(value))).collect();

    if let (Some(only), Some(column)) = (only, plan.meanings.selection_column) {
        let types: HashSet<_> = lines.iter().map(|line| plain(line.cell(column))).collect();
        unused.extend(only.values.iter().filter(|value| !types.contains(&plain(value))));
    }
    unused
}

/// Whose keys would change, and what Latchkey could not check about these changes.
fn notes_on_changes(plan: &Plan) -> Vec<String> {
    let by = plan.choices.by;
    let mut notes = Vec::new();

    // Another client or rule can have the same order numbers.
    let changed = || plan.rulings.iter().filter_map(Ruling::changed_key).map(|key| &plan.keys[key]);
    notes.extend(list("Clients", changed().map(OpenKey::client)));
    notes.extend(list("Rules", changed().map(OpenKey::rule)));
    if by != MatchBy::UpstreamKey && changed().next().is_some() {
        let advice = "Amounts are not compared. If your provider's file has the upstream key, \
                      match by it: it names exactly one request.";
        notes.push(advice.to_owned());
    }

    let mut all_evidence = plan.rulings.iter().filter_map(|ruling| ruling.evidence);
    if by != MatchBy::UpstreamKey && all_evidence.any(|evidence| evidence.line_time.is_none()) {
        let warning = "Lines without a time decide keys here, and could be about older payments. \
                       If the file has a column with times, name it with --time-column.";
        notes.push(warning.to_owned());
    }

    let releases = plan.rulings.iter().filter(|ruling| ruling.verdict == LineVerdict::ToRelease);
    let mut released = releases.filter_map(Ruling::changed_key).map(|key| &plan.keys[key].record);
    if released.any(|record| record.subject.label.is_empty() && !record.is_order()) {
        let warning = "This file releases keys without a label. Latchkey cannot check whether \
                       their clients have already paid with other keys.";
        notes.push(warning.to_owned());
    }
    notes
}

/// `title` with the first of `names`, if there are any.
fn list<'a, Name: AsRef<str> + ?Sized + 'a>(
    title: &str,
    names: impl IntoIterator<Item = &'a Name>,
) -> Option<String> {
    let names: BTreeSet<&str> = names.into_iter().map(AsRef::as_ref).collect();
    let shown: Vec<_> =
        names.iter().copied().filter(|name| !name.is_empty()).take(EXAMPLES_MAX).collect();
    let more = if names.len() > shown.len() { " and more" } else { "" };
    (!shown.is_empty()).then(|| format!("{title}: {}{more}.", shown.join(", ")))
}
