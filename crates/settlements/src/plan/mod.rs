//! Plans what each line of a payment provider's export does to which stuck key: record it as paid,
//! or let its retry run. An unclear line does nothing.
//!
//! `matching` finds each line's key, and `history` reads the lines of one key together. The changes
//! of a new plan are only candidates until the caller has checked them: see `candidates`.
//!
//! A key is *open* while it has no final result, and *stuck* if it also waits for an operator. A
//! line's *ruling* says what the line does and why.

pub(crate) mod approval;
mod beginning;
pub(crate) mod candidates;
mod entry;
mod evidence;
mod guess;
mod history;
mod instalments;
pub(crate) mod keys;
mod matching;
mod meaning;
mod payments;
mod preview;
pub(crate) mod response;
mod rows;
mod ruling;
mod unreadable;
pub(crate) mod verdict;
mod width;

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::keys::KeyState;
use latchkey_api::settlements::{MissingChoice, SettleChoices};
use latchkey_core::time::StoreTime;

use crate::error::FileError;
use crate::file::reader::Cells;
use crate::file::time::LineTimes;
use crate::file::{Table, time};
use entry::Entry;
use evidence::Statements;
use history::LineHistories;
use keys::OpenKey;
use matching::{Match, Matches};
use meaning::{Meanings, Role};
use payments::PaidLines;
use response::{ResponseCheck, ResponseTemplate};
use ruling::Ruling;
use verdict::{LineVerdict, Tally};

/// What paid keys get unless the operator chooses another status.
const DEFAULT_STATUS: u16 = 201;

/// What each line of one file would do.
pub struct Plan {
    pub(crate) table: Table,
    /// Rulings and matches refer to a key by its index here.
    pub(crate) keys: Vec<OpenKey>,
    /// The operator's choices, and our guesses for those that were left open.
    pub(crate) choices: SettleChoices,
    pub(crate) meanings: Meanings,
    /// Reads the lines' times. `None` if the file has no column with times.
    pub(crate) times: Option<LineTimes>,
    matches: Matches,
    /// One for each line. Empty if no column names the keys.
    pub(crate) rulings: Vec<Ruling>,
    /// The choices with which the operator could decide more keys.
    pub(crate) missing: BTreeSet<MissingChoice>,
    /// The names that the file shows as paid several times, and that no open key has. These may be
    /// instalments, but only a key's rule could say so.
    pub(crate) paid_twice_without_key: Vec<String>,
}

impl Plan {
    /// Guesses the choices that the operator has left open, and rules on each line.
    ///
    /// # Errors
    /// If the operator must correct the file or the choices.
    pub fn new(
        cells: Cells,
        keys: Vec<OpenKey>,
        mut choices: SettleChoices,
        now: StoreTime,
        check_response: ResponseCheck,
    ) -> Result<Self, FileError> {
        let table = cells.table(&choices.sheet)?;
        // Reject the name of a column that the file does not have.
        for name in &choices.keep_columns {
            table.column(name)?;
        }

        unreadable::check_guesses(&table, &keys, &choices)?;
        if choices.template.is_empty()
            && let Some(guess) = guess::template(&table, &keys)
        {
            (choices.by, choices.template) = guess;
        }
        // The column with the result. `None` asks for a guess, and an empty name means no column.
        let name = choices.column.take().or_else(|| guess::column(&table, &choices));
        let column = match name {
            Some(name) if !name.is_empty() => table.columns[table.column(&name)?].clone(),
            Some(_) | None => String::new(),
        };
        choices.column = Some(column);
        let exported_at = time::fix_export_time(&mut choices, now)?;

        let mut plan = Self {
            meanings: Meanings::new(&table, &choices)?,
            times: LineTimes::new(&table, &choices, now)?,
            table,
            keys,
            choices,
            matches: Matches::default(),
            rulings: Vec::new(),
            missing: BTreeSet::new(),
            paid_twice_without_key: Vec::new(),
        };

        if plan.choices.template.is_empty() {
            unreadable::check_plan(&plan)?;
            return Ok(plan);
        }

        plan.matches =
            matching::match_lines(&plan.table, &plan.keys, &plan.choices, &plan.meanings)?;
        unreadable::check_plan(&plan)?;
        plan.rule_lines(Statements::new(&plan.choices, exported_at), check_response)?;
        Ok(plan)
    }

    /// How many lines have each verdict.
    #[must_use]
    pub fn tally(&self) -> Tally {
        Tally::of(self.rulings.iter().map(|ruling| ruling.verdict))
    }

    /// The indexes of the stuck keys that no line of the table is about.
    pub(crate) fn keys_without_line(&self) -> Vec<usize> {
        let client = &self.choices.client;
        // A client with braces is a template such as `{merchant}`, which differs from line to line.
        let is_any_client = client.is_empty() || client.contains('{');
        let mut indexes = Vec::new();
        for (index, key) in self.keys.iter().enumerate() {
            let is_wanted = key.is_stuck() && (is_any_client || key.client() == client);
            if is_wanted && !self.matches.mentioned.contains(&index) {
                indexes.push(index);
            }
        }
        indexes.sort_by_key(|index| self.keys[*index].record.created_at);
        indexes
    }

    /// Gives each line its ruling. The lines of a stuck key are decided together. It also notes the
    /// names without an open key that were paid twice.
    fn rule_lines(
        &mut self,
        statements: Statements,
        check_response: ResponseCheck,
    ) -> Result<(), FileError> {
        let status = self.choices.status.unwrap_or(DEFAULT_STATUS);
        let id_column = guess::payment_id_column(&self.table, &self.matches.name_columns);
        let reference_column = guess::reference_column(&self.table, &self.matches.name_columns);
        let mut histories = LineHistories {
            meanings: &self.meanings,
            statements,
            has_creation_times: (self.times.as_ref())
                .is_some_and(|times| times.are_creation_times(&self.table, id_column)),
            response: ResponseTemplate::parse(
                status,
                self.choices.response.as_ref(),
                &self.table,
                check_response,
            )?,
            response_bytes: 0,
            missing: BTreeSet::new(),
        };

        let mut by_stuck_key = BTreeMap::<usize, Vec<Entry<'_>>>::new();
        let mut paid_without_key = BTreeMap::<&str, Vec<Entry<'_>>>::new();
        let mut rulings = Vec::with_capacity(self.table.lines.len());
        for (index, found) in self.matches.lines.iter().enumerate() {
            let mut entry = self.entry(index, id_column, reference_column);
            rulings.push(self.ruling_on_its_own(found, &entry.role));
            match found {
                Match::Key(key) if self.keys[*key].is_stuck() => {
                    self.add_time(&mut entry);
                    by_stuck_key.entry(*key).or_default().push(entry);
                }
                Match::NoKey if entry.role == Role::Paid => {
                    paid_without_key.entry(&self.matches.names[index]).or_default().push(entry);
                }
                Match::SeveralKeys { differ_in_client_or_rule: true, .. } => {
                    histories.missing.insert(MissingChoice::ClientOrRule);
                }
                Match::Key(_)
                | Match::EarlierTry(_)
                | Match::SeveralKeys { .. }
                | Match::Unclear { .. }
                | Match::NoKey
                | Match::NoName(_) => {}
            }
        }

        for (key, mut entries) in by_stuck_key {
            payments::join_steps(&mut entries);
            let decided =
                histories.decide(&self.keys[key], &entries, self.matches.blocked.get(&key));
            for (entry, ruling) in entries.iter().zip(decided?) {
                rulings[entry.index] = Ruling { key: Some(key), ..ruling };
            }
        }

        self.paid_twice_without_key = names_paid_twice(paid_without_key);
        self.rulings = rulings;
        self.missing = histories.missing;
        Ok(())
    }

    /// The line with this `index`, still without its time.
    fn entry(
        &self,
        index: usize,
        id_column: Option<usize>,
        reference_column: Option<usize>,
    ) -> Entry<'_> {
        let line = &self.table.lines[index];
        let own_id = id_column.map_or("", |column| line.cell(column));
        let referred_id = reference_column.map_or("", |column| line.cell(column));
        let refers_to_other_step = !own_id.is_empty() && referred_id != own_id;

        Entry {
            index,
            line,
            role: self.meanings.role(line),
            value: self.meanings.value(line),
            time: None,
            has_unreadable_time: false,
            earliest_reading: None,
            own_id,
            referred_id: if refers_to_other_step { referred_id } else { "" },
            payment_id: own_id,
            line_type: self.meanings.line_type(line),
        }
    }

    fn add_time(&self, entry: &mut Entry<'_>) {
        // A column such as `Paid at` says nothing about the time of a failure.
        if let Some(times) = &self.times
            && (entry.role == Role::Paid || !times.dates_only_payments)
        {
            entry.time = times.range(entry.line);
            entry.earliest_reading = times.earliest_disputed_reading(entry.line);
            entry.has_unreadable_time = times.is_unreadable(entry.line);
        }
    }

    /// The ruling for a line by its match alone. It changes no key. For the lines of a stuck key,
    /// [`Self::rule_lines`] replaces it.
    fn ruling_on_its_own(&self, found: &Match, role: &Role) -> Ruling {
        match found {
            Match::Key(key) => {
                let state = self.keys[*key].state;
                let ruling = if state == KeyState::Retryable && *role == Role::Paid {
                    let why =
                        "This is paid, but the key's next retry would run. Resolve it in the list.";
                    Ruling::new(LineVerdict::Unsafe, why)
                } else {
                    Ruling::new(
                        LineVerdict::NotStuck,
                        format!("The key's state is: {}.", state.label()),
                    )
                };
                Ruling { key: Some(*key), ..ruling }
            }
            Match::EarlierTry(order) => {
                let ruling = if *role == Role::Paid {
                    let why = "This line says that an earlier try of the order is paid. Check it \
                               with your provider, and decide the order on its own.";
                    Ruling::new(LineVerdict::Unsafe, why)
                } else {
                    let why = "This line is about an earlier try of the order. Only the current \
                               try can be stuck.";
                    Ruling::new(LineVerdict::NotStuck, why)
                };
                Ruling { key: Some(*order), ..ruling }
            }
            Match::SeveralKeys { count, differ_in_client_or_rule } => {
                let remedy = if *differ_in_client_or_rule {
                    "Choose a client or a rule, or match by the upstream key."
                } else {
                    "Match by the upstream key."
                };
                Ruling::new(LineVerdict::SeveralKeys, format!("{count} keys match. {remedy}"))
            }
            Match::Unclear { why, key } => {
                Ruling { key: *key, ..Ruling::new(LineVerdict::Invalid, why) }
            }
            Match::NoKey => {
                let why = "No open key matches. It is completed, has expired, or never existed.";
                Ruling::new(LineVerdict::NotStuck, why)
            }
            Match::NoName(why) => Ruling::new(LineVerdict::Ignored, *why),
        }
    }
}

/// The names whose paid lines are two payments.
fn names_paid_twice(paid_by_name: BTreeMap<&str, Vec<Entry<'_>>>) -> Vec<String> {
    let mut paid_twice = Vec::new();
    for (name, mut entries) in paid_by_name {
        payments::join_steps(&mut entries);
        if let PaidLines::TwoPayments(..) = payments::compare(&Vec::from_iter(&entries)) {
            paid_twice.push(name.to_owned());
        }
    }
    paid_twice
}
