//! Guesses which columns of a provider's export have the key, the result, the type, the amount and
//! the payment's id.
//!
//! An operator uploads such a file to decide stuck keys, and need not name these columns. What the
//! values mean, such as whether `Settled` is paid, is never guessed.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use latchkey_api::settlements::{MatchBy, SettleChoices};

use super::keys::OpenKey;
use crate::file::words::words;
use crate::file::{Table, number, plain};

/// Words in the names of columns with a result.
const RESULT_WORDS: [&str; 8] =
    ["status", "state", "result", "outcome", "ergebnis", "statut", "estado", "stato"];

/// Words in the names of columns that can tell payments from refunds. Mollie does so by the method.
const TYPE_WORDS: [&str; 9] =
    ["type", "kind", "category", "method", "typ", "art", "tipo", "soort", "betaalmethode"];

const AMOUNT_WORDS: [&str; 10] = [
    "amount", "gross", "total", "betrag", "brutto", "bedrag", "montant", "importe", "importo",
    "sum",
];

/// With one of these words, a column has another amount than the payment's.
const OTHER_AMOUNT_WORDS: [&str; 8] =
    ["fee", "fees", "refund", "refunded", "refunds", "discount", "discounts", "tax"];

/// The names of columns with the provider's id for a payment, without spaces. The best come first.
const PAYMENT_ID_COLUMNS: [&str; 8] = [
    "pspreference",
    "transactionid",
    "chargeid",
    "paymentid",
    "txnid",
    "transaktionscode",
    "sourceid",
    "id",
];

/// A column with the id of an earlier step has one of these words in its name, and then one of
/// [`ID_WORDS`].
const EARLIER_STEP_WORDS: [&str; 9] = [
    "reference",
    "referenced",
    "ref",
    "parent",
    "original",
    "related",
    "authorization",
    "zugehöriger",
    // What an invalid byte leaves of that word. The column is then found, and stops the preview.
    "zugehriger",
];

/// What the name of such a column ends with, without spaces.
const ID_WORDS: [&str; 6] =
    ["txnid", "transactionid", "paymentid", "chargeid", "transaktionscode", "pspreference"];

/// A text that many keys share says nothing, so only its first keys count.
const KEYS_PER_TEXT_MAX: usize = 8;

/// How a cell becomes a key's name. With the prefix `order-` and 3 digits, the cell `7` becomes
/// `order-007`. With 0 digits, the cell gets no leading zeros. Simpler forms sort first.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Form<'a> {
    prefix: &'a str,
    digits: usize,
    /// Which name it is: the label, the key or the upstream key.
    by: MatchBy,
}

/// A stuck key that a cell names in this `form`. `key` is its index among the open keys.
struct NamedKey<'a> {
    form: Form<'a>,
    key: usize,
}

/// One way in which the lines could name their keys. Simpler candidates sort first.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Candidate<'a> {
    form: Form<'a>,
    column: usize,
}

/// For the index of each key that a candidate finds, the number of the first line with that key.
type FoundKeys = HashMap<usize, usize>;

/// Guesses how a line names its key: which of the key's names it has, and a template such as
/// `order-{id}` that builds this name from a column.
///
/// The template that finds the most stuck keys wins. `None` if none finds a key, or if another one
/// finds half as many in other lines.
pub(super) fn template(table: &Table, keys: &[OpenKey]) -> Option<(MatchBy, String)> {
    let found = keys_by_candidate(table, &keys_by_text(keys));
    let (best, best_keys) =
        found.iter().max_by_key(|(candidate, keys)| (keys.len(), Reverse(**candidate)))?;
    if found.values().any(|other_keys| is_rival(other_keys, best_keys)) {
        return None;
    }

    let Candidate { form, column } = *best;
    let digits = if form.digits > 0 { format!(":0{}", form.digits) } else { String::new() };
    let template = format!("{}{{{}{digits}}}", form.prefix, table.columns[column]);
    Some((form.by, template))
}

/// For each text that a cell could have, the stuck keys that it would name.
fn keys_by_text(keys: &[OpenKey]) -> HashMap<&str, Vec<NamedKey<'_>>> {
    let mut by_text = HashMap::<&str, Vec<NamedKey<'_>>>::new();
    for (index, key) in keys.iter().enumerate().filter(|(_, key)| key.is_stuck()) {
        for by in [MatchBy::Label, MatchBy::Key, MatchBy::UpstreamKey] {
            for (text, form) in forms(key.name(by), by) {
                let known = by_text.entry(text).or_default();
                if known.len() < KEYS_PER_TEXT_MAX {
                    known.push(NamedKey { form, key: index });
                }
            }
        }
    }
    by_text
}

/// Looks up each cell of `table` in `by_text`.
fn keys_by_candidate<'a>(
    table: &Table,
    by_text: &HashMap<&str, Vec<NamedKey<'a>>>,
) -> HashMap<Candidate<'a>, FoundKeys> {
    let mut found = HashMap::<Candidate<'a>, FoundKeys>::new();
    for line in &table.lines {
        for column in 0..table.columns.len() {
            let cell = line.cell(column);
            let exact = by_text.get(cell).into_iter().flatten();
            // A spreadsheet can show the number 7012 as `7,012`. Only a form with `digits` undoes
            // that.
            let is_formatted = cell.contains(['.', ',', ' ', '\u{a0}', '\u{202f}']);
            let digits = if is_formatted { number::whole(cell) } else { None };
            let numbers = digits.and_then(|digits| by_text.get(&*digits)).into_iter().flatten();
            for named in exact.chain(numbers.filter(|named| named.form.digits > 0)) {
                let found_keys = found.entry(Candidate { form: named.form, column }).or_default();
                found_keys.entry(named.key).or_insert(line.number);
            }
        }
    }
    found
}

/// Whether `other` has at least half as many keys as `best`, in other lines than `best` has them.
/// The guess would then be unsafe.
fn is_rival(other: &FoundKeys, best: &FoundKeys) -> bool {
    let in_other_lines = other.iter().filter(|(key, line)| best.get(key) != Some(line)).count();
    2 * in_other_lines >= best.len()
}

/// The cells that could stand for `name`. For `order-007`, these are also `007` and `7`.
fn forms(name: &str, by: MatchBy) -> Vec<(&str, Form<'_>)> {
    // A prefix can end at the first digit, or after the last mark before that digit. It cannot have
    // a brace, because it becomes the text of a template.
    let word = name.find(|c: char| c.is_ascii_digit() || c == '{').unwrap_or(name.len());
    let after_mark = name[..word].rfind(['-', '_', ':', '/']).map_or(0, |index| index + 1);
    let mut forms = Vec::new();
    for start in BTreeSet::from([0, after_mark, word]) {
        let (prefix, rest) = name.split_at(start);
        forms.push((rest, Form { prefix, digits: 0, by }));
        if rest.bytes().all(|byte| byte.is_ascii_digit()) {
            forms.push((rest.trim_start_matches('0'), Form { prefix, digits: rest.len(), by }));
        }
    }
    forms.retain(|(text, _)| !text.is_empty());
    forms
}

/// The name of the column with the result. It is the only column with values that the operator
/// calls paid or unpaid, or else the only one with a name such as `Status`.
pub(super) fn column(table: &Table, choices: &SettleChoices) -> Option<String> {
    let decided: Vec<_> =
        choices.paid.iter().chain(&choices.unpaid).map(|value| plain(value)).collect();
    let has_value = |column: usize| {
        let is_decided = |cell: &str| !cell.is_empty() && decided.contains(&plain(cell));
        !decided.is_empty() && table.lines.iter().any(|line| is_decided(line.cell(column)))
    };
    let has_name = |column: usize| {
        let name = plain(&table.columns[column]);
        // The result of an earlier settlement has our own column `latchkey_result`.
        !name.starts_with("latchkey") && RESULT_WORDS.iter().any(|word| name.ends_with(word))
    };

    let column = only_column(table, has_value).or_else(|| only_column(table, has_name))?;
    Some(table.columns[column].clone())
}

/// The column that `fits`, if exactly one does.
fn only_column(table: &Table, fits: impl Fn(usize) -> bool) -> Option<usize> {
    let mut fitting = (0..table.columns.len()).filter(|column| fits(*column));
    let first = fitting.next()?;
    fitting.next().is_none().then_some(first)
}

pub(super) fn type_columns(table: &Table) -> Vec<usize> {
    let columns = 0..table.columns.len();
    columns.filter(|column| has_word(&table.columns[*column], &TYPE_WORDS)).collect()
}

pub(super) fn amount_column(table: &Table) -> Option<usize> {
    let is_amount =
        |name: &String| has_word(name, &AMOUNT_WORDS) && !has_word(name, &OTHER_AMOUNT_WORDS);
    table.columns.iter().position(is_amount)
}

/// The column with the provider's id for a payment. The columns that name the key do not count.
pub(super) fn payment_id_column(table: &Table, name_columns: &[usize]) -> Option<usize> {
    let names: Vec<String> =
        table.columns.iter().map(|name| words(&plain(name)).collect()).collect();
    let find = |wanted: &&str| names.iter().position(|name| name == wanted);
    PAYMENT_ID_COLUMNS.iter().filter_map(find).find(|column| !name_columns.contains(column))
}

/// The column in which a step names the id of the step before, such as `Reference Txn ID` or
/// `parent_id`.
pub(super) fn reference_column(table: &Table, name_columns: &[usize]) -> Option<usize> {
    let is_reference = |name: &str| {
        let name: String = words(&plain(name)).collect();
        let mut endings = EARLIER_STEP_WORDS.iter().filter_map(|word| name.strip_prefix(word));
        name == "parentid" || endings.any(|ending| ID_WORDS.contains(&ending))
    };
    let mut columns = 0..table.columns.len();
    columns.find(|column| is_reference(&table.columns[*column]) && !name_columns.contains(column))
}

/// Whether a column's name has one of the words, also if it is written as `transactionType`.
fn has_word(name: &str, wanted: &[&str]) -> bool {
    let mut spaced = String::new();
    for character in name.chars() {
        if character.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(character);
    }
    words(&plain(&spaced)).any(|word| wanted.contains(&word))
}
