//! Guesses which columns of a payment provider's export have each line's time and its zone, from
//! their names and cells.

use super::cell::WrittenTime;
use super::zone::Zone;
use crate::file::words::words;
use crate::file::{Line, Table, plain};

/// Words that say that a column has the time at which the provider began the payment.
pub(super) const CREATION_WORDS: [&str; 4] = ["created", "creation", "create", "erstellt"];

/// The other words that such a column's name may have. A name with any further word is not guessed:
/// an old failure would look new by its `Settlement Date` or `Expires at`.
const NEUTRAL_WORDS: [&str; 17] = [
    "date",
    "time",
    "datetime",
    "timestamp",
    "at",
    "on",
    "booking",
    "transaction",
    "payment",
    "datum",
    "zeit",
    "zeitpunkt",
    "am",
    "fecha",
    "data",
    "utc",
    "gmt",
];

/// Words that say that a column has the time at which the money moved.
pub(super) const PAYMENT_WORDS: [&str; 12] = [
    "paid",
    "captured",
    "authorised",
    "authorized",
    "charged",
    "completed",
    "succeeded",
    "processed",
    "settled",
    "bezahlt",
    "zahlungsdatum",
    "buchungsdatum",
];

/// With one of these words, a column is meant to have times, even if none can be read.
const TIME_WORDS: [&str; 14] = [
    "created",
    "erstellt",
    "date",
    "time",
    "datetime",
    "timestamp",
    "at",
    "on",
    "am",
    "datum",
    "zeitpunkt",
    "fecha",
    "zahlungsdatum",
    "buchungsdatum",
];

/// How the names of columns with a zone end.
const ZONE_COLUMNS: [&str; 4] = ["timezone", "time zone", "zeitzone", "tijdzone"];

/// A file can have several times, each followed by its zone. So look after `date_column` first.
pub(super) fn find_zone_column(table: &Table, date_column: usize) -> Option<usize> {
    let mut later_then_earlier = (date_column..table.columns.len()).chain(0..date_column);
    later_then_earlier.find(|column| {
        let name = plain(&table.columns[*column]);
        ZONE_COLUMNS.iter().any(|end| name.ends_with(end))
    })
}

/// The column with the lines' times, among those whose names have only known words. The best is a
/// time of creation, then a neutral one such as `Date`, then one such as `Paid at`. The last resort
/// is a column whose times cannot be read, so that its lines count as unreadable and not as
/// undated.
pub(super) fn guess_column(table: &Table) -> Option<usize> {
    let mut first_neutral = None;
    let mut first_of_payment = None;
    let mut first_unreadable = None;

    for (column, name) in table.columns.iter().enumerate() {
        if !words(&plain(without_brackets(name))).all(is_known_word) {
            continue;
        }
        if !has_times(table, column) {
            let has_digits = |line: &Line| line.cell(column).contains(char::is_numeric);
            if has_word(name, &TIME_WORDS) && table.lines.iter().any(has_digits) {
                first_unreadable = first_unreadable.or(Some(column));
            }
        } else if has_word(name, &PAYMENT_WORDS) {
            first_of_payment = first_of_payment.or(Some(column));
        } else if has_word(name, &CREATION_WORDS) {
            return Some(column);
        } else {
            first_neutral = first_neutral.or(Some(column));
        }
    }
    first_neutral.or(first_of_payment).or(first_unreadable)
}

pub(super) fn is_known_word(word: &str) -> bool {
    let known = [&CREATION_WORDS[..], &NEUTRAL_WORDS[..], &PAYMENT_WORDS[..]];
    known.iter().any(|list| list.contains(&word))
}

pub(super) fn has_word(column_name: &str, wanted: &[&str]) -> bool {
    words(&plain(column_name)).any(|word| wanted.contains(&word))
}

pub(super) fn has_times(table: &Table, column: usize) -> bool {
    table.lines.iter().any(|line| WrittenTime::parse(line.cell(column)).is_some())
}

/// `Created date` for `Created date (UTC)`. Brackets without a zone stay, as in `Date (payout)`.
pub(super) fn without_brackets(name: &str) -> &str {
    match name.split_once('(') {
        Some((before, _)) if Zone::in_header(name).is_some() => before,
        Some(_) | None => name,
    }
}
