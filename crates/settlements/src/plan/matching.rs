//! Which key each line of a payment provider's export names, and which keys it may mean without
//! naming them exactly.
//!
//! Take the lines `ab-77,Failed` and `AB-77,Paid`. Only the first one names the key `ab-77`, but a
//! release would charge twice. So a line that may mean a stuck key blocks every change of that key.
//!
//! A *release* lets the retry of a stuck key run. A key is *open* while it has no final result. An
//! order can have several *tries*, each with its own key, and only the last one can be stuck. A
//! line's *name* comes from the operator's template, such as `order-{id}`.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;

use latchkey_api::settlements::SettleChoices;

use super::keys::OpenKey;
use super::meaning::{Meanings, Role};
use super::width::Widths;
use crate::error::FileError;
use crate::file::template::Template;
use crate::file::words::{clipped, has_letter_and_digit, outline, possible_names, shape};
use crate::file::{Line, Sheet, Table, number, plain};

/// How lines with sums begin.
const TOTALS: [&str; 7] = ["total", "totals", "subtotal", "grand", "sum", "summe", "gesamt"];

/// The header of another sheet is among its first lines.
const HEADER_LINES_MAX: usize = 30;

/// In place of a client's name: the client is not compared.
const ANY_CLIENT: &str = "";

/// What a line names. Keys are indexes into the list of open keys.
pub(super) enum Match {
    Key(usize),
    /// The line is about an earlier try of this order, so it decides nothing.
    EarlierTry(usize),
    SeveralKeys {
        count: usize,
        differ_in_client_or_rule: bool,
    },
    /// The line is damaged, or nearly names `key`.
    Unclear {
        why: String,
        key: Option<usize>,
    },
    /// No open key has the line's name.
    NoKey,
    /// The line has no name, for this reason.
    NoName(&'static str),
}

/// How the lines of a file and the open keys belong together.
#[derive(Default)]
pub(super) struct Matches {
    /// One for each line.
    pub(super) lines: Vec<Match>,
    /// For each line, the text that was compared. Long ones are clipped.
    pub(super) names: Vec<String>,
    /// The keys that a line of the table names or may mean.
    pub(super) mentioned: HashSet<usize>,
    /// Why these stuck keys must not change.
    pub(super) blocked: HashMap<usize, String>,
    /// The columns that the names are made of.
    pub(super) name_columns: Vec<usize>,
    /// A longer text does not resemble any stuck key's name.
    pub(super) name_bytes_max: usize,
}

/// A key's name and its client, each reduced by [`outline`], so that `AB-007` equals `ab7`. The
/// client can be [`ANY_CLIENT`].
#[derive(Clone, PartialEq, Eq, Hash)]
struct Outline {
    name: String,
    client: String,
}

/// Stuck keys that a text may mean: by another spelling, or because a spreadsheet has rounded a
/// long number to a text such as `1.23457E+15`.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Similar {
    Spelling(Outline),
    /// These indexes into [`Matcher::by_number`].
    Rounding(Range<usize>),
}

/// A stuck key, and the number that the digits of its name make.
struct NumberedKey {
    number: f64,
    key: usize,
}

struct Matcher<'a> {
    table: &'a Table,
    keys: &'a [OpenKey],
    choices: &'a SettleChoices,
    meanings: &'a Meanings,
    /// Detects lines with too many or too few cells.
    widths: Widths,
    /// Builds a key's name from a line.
    name: Template,
    /// Builds the line's client. That is [`ANY_CLIENT`] if the operator has chosen none.
    client: Template,
    /// The open keys by name and, if a client is chosen, by client.
    by_name: HashMap<(&'a str, &'a str), Vec<usize>>,
    /// The same for the earlier tries of orders.
    by_earlier_name: HashMap<(&'a str, &'a str), Vec<usize>>,
    /// The stuck keys, for lines that spell a name differently.
    by_outline: HashMap<Outline, Vec<usize>>,
    /// The stuck keys with digits, for cells that a spreadsheet has rounded. In ascending order.
    by_number: Vec<NumberedKey>,
    /// Many lines can resemble the same many keys. Only the first line has to block them.
    already_blocked: HashSet<Similar>,
    /// The names of earlier tries, each with its client, whose orders a paid line has blocked.
    paid_earlier_names: HashSet<(String, String)>,
    /// For each name of several keys, by the first key: whether they differ in client or rule.
    shared_names: HashMap<usize, bool>,
    matches: Matches,
}

/// Finds each line's key, and the stuck keys that must not change. Fails if a template is invalid.
pub(super) fn match_lines(
    table: &Table,
    keys: &[OpenKey],
    choices: &SettleChoices,
    meanings: &Meanings,
) -> Result<Matches, FileError> {
    let mut matcher = Matcher::new(table, keys, choices, meanings)?;
    for line in &table.lines {
        let name = matcher.name.fill(line);
        matcher.matches.names.push(clipped(name.as_deref().unwrap_or_default()));
        let found = matcher.match_line(line, name);
        matcher.matches.lines.push(found);
    }

    let blocked_by_table: Vec<usize> = matcher.matches.blocked.keys().copied().collect();
    matcher.matches.mentioned.extend(blocked_by_table);
    for sheet in &table.other_sheets {
        matcher.block_keys_on(sheet);
    }
    Ok(matcher.matches)
}

impl<'a> Matcher<'a> {
    fn new(
        table: &'a Table,
        keys: &'a [OpenKey],
        choices: &'a SettleChoices,
        meanings: &'a Meanings,
    ) -> Result<Self, FileError> {
        let name = Template::parse(&choices.template, table)?;
        if name.slots.is_empty() {
            let example = table.columns.first().map_or("", String::as_str);
            return Err(FileError::Invalid(format!(
                "The template names no column. Put one in braces: {{{example}}}."
            )));
        }

        let name_columns = name.columns().collect();
        let mut matcher = Self {
            table,
            keys,
            choices,
            meanings,
            widths: Widths::of(table),
            name,
            client: Template::parse(&choices.client, table)?,
            by_name: HashMap::new(),
            by_earlier_name: HashMap::new(),
            by_outline: HashMap::new(),
            by_number: Vec::new(),
            already_blocked: HashSet::new(),
            paid_earlier_names: HashSet::new(),
            shared_names: HashMap::new(),
            matches: Matches { name_columns, ..Matches::default() },
        };

        for (index, key) in keys.iter().enumerate() {
            matcher.add_key(index, key);
        }
        matcher.by_number.sort_by(|one, other| one.number.total_cmp(&other.number));
        Ok(matcher)
    }

    fn add_key(&mut self, index: usize, key: &'a OpenKey) {
        let client = if self.choices.client.is_empty() { ANY_CLIENT } else { key.client() };
        for name in key.earlier_names(self.choices.by) {
            self.by_earlier_name.entry((name, client)).or_default().push(index);
        }

        let name = key.name(self.choices.by);
        if name.is_empty() {
            return;
        }
        self.by_name.entry((name, client)).or_default().push(index);

        if !key.is_stuck() {
            return;
        }
        // Index the key for lines that name its client, and for lines whose client is unknown.
        for client in BTreeSet::from([ANY_CLIENT.to_owned(), outline(client)]) {
            let similar = Outline { name: outline(name), client };
            self.by_outline.entry(similar).or_default().push(index);
        }
        let digits: String = name.chars().filter(char::is_ascii_digit).collect();
        if let Ok(number) = digits.parse() {
            self.by_number.push(NumberedKey { number, key: index });
        }
        // Wide characters take three bytes, and spreadsheets add separators.
        self.matches.name_bytes_max = self.matches.name_bytes_max.max(3 * name.len() + 32);
    }

    /// Finds the key of `line`, and blocks the stuck keys that the line may mean. `name` is the
    /// filled template, or why it cannot be filled, as with a rounded number.
    fn match_line(&mut self, line: &Line, name: Result<String, String>) -> Match {
        if self.widths.is_wrong(line, self.meanings) {
            return self.match_damaged_line(line);
        }

        let name = match name {
            Ok(name) => name,
            Err(why) => {
                let columns = &self.matches.name_columns;
                let rounded =
                    columns.iter().filter_map(|column| self.by_rounding(line.cell(*column)));
                let similar = rounded.collect();
                return Match::Unclear { why, key: self.block_for_line(similar, line) };
            }
        };

        // Without a readable client, the line may be about any client.
        let client = self.client.fill(line).unwrap_or_else(|_| ANY_CLIENT.to_owned());
        let has_name =
            self.matches.name_columns.iter().all(|column| !line.cell(*column).is_empty());
        let earlier_try =
            if has_name { self.match_earlier_try(line, &name, &client) } else { None };
        if has_name && let Some(found) = self.match_exactly(line, &name, &client) {
            return found;
        }
        if let Some(order) = earlier_try {
            return Match::EarlierTry(order);
        }

        if has_totals(line) {
            return Match::NoName("This line has totals.");
        }
        if !self.meanings.is_harmless(line)
            && let Some(unclear) = self.match_nearly(line, has_name.then_some(&name), &client)
        {
            return unclear;
        }
        if has_name { Match::NoKey } else { Match::NoName("The cell with the key is empty.") }
    }

    /// Blocks each stuck key that any cell of `line` resembles. The line has the wrong width, so
    /// any cell can be the one with the key.
    fn match_damaged_line(&mut self, line: &Line) -> Match {
        if has_totals(line) && line.cells.len() <= self.table.columns.len() {
            return Match::NoName("This line has totals.");
        }
        let mut similar = Vec::new();
        for column in 0..line.cells.len() {
            similar.extend(self.similar_to_cell(line, column));
        }
        match self.block_for_line(similar, line) {
            Some(key) => Match::Unclear { why: self.widths.complaint(line), key: Some(key) },
            None => {
                Match::NoName("The line has the wrong number of cells, and names no stuck key.")
            }
        }
    }

    /// An order with an earlier try that `text` names.
    ///
    /// Try 1 was released, and try 2 is stuck. If the file says that try 1 is paid and try 2 has
    /// failed, a release would pay the order twice. So a paid line blocks the order.
    fn match_earlier_try(&mut self, line: &Line, text: &str, client: &str) -> Option<usize> {
        if self.by_earlier_name.is_empty() {
            return None;
        }

        let mut names = vec![text];
        if self.choices.contains {
            names.extend(possible_names(text));
        }

        let is_paid = self.meanings.role(line) == Role::Paid;
        let mut first = None;
        for name in names {
            let Some(orders) = self.by_earlier_name.get(&(name, client)) else { continue };
            first = first.or(orders.first().copied());
            if !is_paid || !self.paid_earlier_names.insert((name.to_owned(), client.to_owned())) {
                continue;
            }
            for order in orders {
                self.matches.blocked.entry(*order).or_insert_with(|| {
                    format!(
                        "Line {} says that an earlier try of this order is paid. Check it with \
                         your provider, and decide the order on its own.",
                        line.number
                    )
                });
            }
        }
        first
    }

    /// The keys whose name is `text`, or with `--contains` a word of it. `None` if no key has such
    /// a name.
    fn match_exactly(&mut self, line: &Line, text: &str, client: &str) -> Option<Match> {
        if self.choices.contains && !self.by_name.contains_key(&(text, client)) {
            return self.match_word(line, text, client);
        }
        self.match_name(text, client)
    }

    /// The keys whose name is a word of `text`. If another word could be the name too, this blocks
    /// the stuck keys that any word may mean.
    fn match_word(&mut self, line: &Line, text: &str, client: &str) -> Option<Match> {
        let words: BTreeSet<&str> = possible_names(text).collect();
        let name =
            words.iter().copied().find(|word| self.by_name.contains_key(&(*word, client)))?;

        // `Order 1001, part 2` is not about the order 2, even if 1001 has no open key.
        let name_shape = shape(name);
        let rival = words.iter().copied().find(|&word| {
            let looks_alike = name_shape.contains('9') && shape(word) == name_shape;
            word != name && (looks_alike || self.by_name.contains_key(&(word, client)))
        });
        let Some(rival) = rival else { return self.match_name(name, client) };

        let similar = words.iter().filter_map(|word| self.by_spelling(word, client)).collect();
        let key = self.block_for_line(similar, line)?;
        let why = format!(
            "The line could name {:?} or {:?}. Use another column.",
            clipped(name),
            clipped(rival)
        );
        Some(Match::Unclear { why, key: Some(key) })
    }

    /// The keys with exactly this `name`, which then count as mentioned.
    fn match_name(&mut self, name: &str, client: &str) -> Option<Match> {
        let found = self.by_name.get(&(name, client))?;
        let first = *found.first()?;
        if found.len() == 1 {
            self.matches.mentioned.insert(first);
            return Some(Match::Key(first));
        }

        let differ_in_client_or_rule = *self.shared_names.entry(first).or_insert_with(|| {
            self.matches.mentioned.extend(found);
            let owner = |key: usize| (self.keys[key].client(), self.keys[key].rule());
            found.iter().any(|key| owner(*key) != owner(first))
        });
        Some(Match::SeveralKeys { count: found.len(), differ_in_client_or_rule })
    }

    /// Looks for a stuck key in a line that names none exactly: in another spelling, as a word in
    /// the cell, or in another column. It blocks the keys that it finds.
    fn match_nearly(&mut self, line: &Line, name: Option<&String>, client: &str) -> Option<Match> {
        if let Some(name) = name {
            if let Some(unclear) = self.match_other_spelling(line, name, client) {
                return Some(unclear);
            }
            if let Some(unclear) = self.match_mention(line, name, client) {
                return Some(unclear);
            }
        }
        self.match_other_column(line, client)
    }

    fn match_other_spelling(&mut self, line: &Line, name: &str, client: &str) -> Option<Match> {
        let similar = Vec::from_iter(self.by_spelling(name, client));
        let key = self.block_for_line(similar, line)?;

        let column = &self.table.columns[self.matches.name_columns[0]];
        let why = format!(
            "No key matches {:?}, but one is called {:?}. A spreadsheet may have changed the cell. \
             For a number with 6 digits and leading zeros, write {{{column}:06}}.",
            clipped(name),
            self.name_of(key)
        );
        Some(Match::Unclear { why, key: Some(key) })
    }

    fn match_mention(&mut self, line: &Line, name: &str, client: &str) -> Option<Match> {
        let similar = possible_names(name).filter_map(|word| self.by_spelling(word, client));
        let key = self.block_for_line(similar.collect(), line)?;

        let remedy = if self.choices.contains {
            "Correct its spelling."
        } else {
            "To match words in a text, add --contains."
        };
        let name = clipped(name);
        let similar = self.name_of(key);
        let why = format!("No key matches {name:?}, but it mentions {similar:?}. {remedy}");
        Some(Match::Unclear { why, key: Some(key) })
    }

    fn match_other_column(&mut self, line: &Line, client: &str) -> Option<Match> {
        // A number in another column is an amount or a count, but `A1` is a name.
        let mut similar = Vec::new();
        for column in 0..line.cells.len() {
            if has_letter_and_digit(line.cell(column))
                && let Some(name) = self.name.fill_from(line, column, self.matches.name_bytes_max)
            {
                similar.extend(self.by_spelling(&name, client));
            }
        }

        let key = self.block_for_line(similar, line)?;
        let why = format!("The line has {:?} in another column. Correct it.", self.name_of(key));
        Some(Match::Unclear { why, key: Some(key) })
    }

    /// Blocks the stuck keys that another sheet mentions. That sheet is not settled, and may have
    /// the line that says "paid".
    fn block_keys_on(&mut self, sheet: &Sheet) {
        // If the sheet has our column, its other numbers are amounts and counts.
        let wanted = plain(&self.table.columns[self.matches.name_columns[0]]);
        let mut first_lines = sheet.lines.iter().take(HEADER_LINES_MAX);
        let name_column =
            first_lines.find_map(|line| line.cells.iter().position(|cell| plain(cell) == wanted));

        for line in &sheet.lines {
            let mut similar = Vec::new();
            for column in 0..line.cells.len() {
                let can_be_name = name_column.is_none_or(|name_column| name_column == column)
                    || has_letter_and_digit(line.cell(column));
                if can_be_name {
                    similar.extend(self.similar_to_cell(line, column));
                }
            }
            self.block(similar, || {
                format!(
                    "Line {} of the sheet {:?} may be about this key too. Put all lines on one \
                     sheet.",
                    line.number,
                    clipped(&sheet.name)
                )
            });
        }
    }

    /// The stuck keys that `line` may mean if the name begins in `column`.
    fn similar_to_cell(&self, line: &Line, column: usize) -> Vec<Similar> {
        let cell = line.cell(column);
        let mut similar = Vec::from_iter(self.by_rounding(cell));
        if let Some(name) = self.name.fill_from(line, column, self.matches.name_bytes_max) {
            similar.extend(self.by_spelling(&name, ANY_CLIENT));
        }
        for word in possible_names(cell) {
            if self.choices.contains || has_letter_and_digit(word) {
                similar.extend(self.by_spelling(word, ANY_CLIENT));
            }
        }
        similar
    }

    /// The stuck keys whose name is `name` in any spelling. `client` can be [`ANY_CLIENT`].
    fn by_spelling(&self, name: &str, client: &str) -> Option<Similar> {
        if name.len() > self.matches.name_bytes_max {
            return None;
        }
        let similar = Outline { name: outline(name), client: outline(&clipped(client)) };
        let has_keys = !similar.name.is_empty() && self.by_outline.contains_key(&similar);
        has_keys.then_some(Similar::Spelling(similar))
    }

    /// The stuck keys whose number a spreadsheet can have rounded to `cell`.
    fn by_rounding(&self, cell: &str) -> Option<Similar> {
        let numbers = number::before_rounding(cell)?;
        let start = self.by_number.partition_point(|key| key.number < *numbers.start());
        let end = self.by_number.partition_point(|key| key.number <= *numbers.end());
        (start < end).then_some(Similar::Rounding(start..end))
    }

    /// Blocks these keys because `line` may mean them, and returns the first. `None` if there is
    /// none.
    fn block_for_line(&mut self, similar: Vec<Similar>, line: &Line) -> Option<usize> {
        self.block(similar, || {
            format!("Line {} may be about this key too. Correct that line.", line.number)
        })
    }

    /// Blocks every change of these keys, and returns the first of them.
    fn block(&mut self, all_similar: Vec<Similar>, why: impl Fn() -> String) -> Option<usize> {
        let mut first = None;
        for similar in all_similar {
            let is_new = self.already_blocked.insert(similar.clone());
            // If an earlier line has blocked these keys, only the first one is needed, to return
            // it.
            let wanted = if is_new { usize::MAX } else { 1 };
            let keys: Vec<usize> = match similar {
                Similar::Spelling(outline) => {
                    self.by_outline[&outline].iter().take(wanted).copied().collect()
                }
                Similar::Rounding(indexes) => self.by_number[indexes]
                    .iter()
                    .take(wanted)
                    .map(|numbered| numbered.key)
                    .collect(),
            };
            for key in keys {
                first = first.or(Some(key));
                self.matches.blocked.entry(key).or_insert_with(&why);
            }
        }
        first
    }

    fn name_of(&self, key: usize) -> String {
        clipped(self.keys[key].name(self.choices.by))
    }
}

fn has_totals(line: &Line) -> bool {
    let Some(first_cell) = line.cells.iter().find(|cell| !cell.is_empty()) else { return false };
    let text = plain(first_cell);
    let first_word = text.split([' ', ':']).next().unwrap_or_default();
    TOTALS.contains(&first_word)
}
