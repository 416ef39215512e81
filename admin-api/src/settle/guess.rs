//! Which columns of a file name the key and the result. What the values mean is never guessed.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use latchkey_api::settle::{MatchBy, SettleChoices};

use super::file::{Table, plain};
use super::keys::OpenKey;
use super::number;

/// Words in the names of columns with a result.
const RESULT_WORDS: [&str; 8] =
    ["status", "state", "result", "outcome", "ergebnis", "statut", "estado", "stato"];

/// A text that many keys share says nothing, so only its first keys count.
const KEYS_PER_TEXT_MAX: usize = 8;

/// How a cell becomes a key's name. Simpler ones come first.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Form<'a> {
    prefix: &'a str,
    digits: usize,
    by: MatchBy,
}

/// The template that finds the most keys, if no other one finds half as many in another way.
pub(super) fn template(table: &Table, keys: &[OpenKey]) -> Option<(MatchBy, String)> {
    let mut by_text = HashMap::<&str, Vec<(Form<'_>, usize)>>::new();
    for (at, key) in keys.iter().enumerate().filter(|(_, key)| key.is_stuck()) {
        for by in [MatchBy::Label, MatchBy::Key, MatchBy::UpstreamKey] {
            for (text, form) in forms(key.name(by), by) {
                let known = by_text.entry(text).or_default();
                if known.len() < KEYS_PER_TEXT_MAX {
                    known.push((form, at));
                }
            }
        }
    }
    // For each column and form, the keys that it finds, each with its first line.
    let mut found = HashMap::<(Form<'_>, usize), HashMap<usize, usize>>::new();
    for line in &table.lines {
        for column in 0..table.columns.len() {
            let cell = line.cell(column);
            let exact = by_text.get(cell).into_iter().flatten();
            let formatted =
                cell.contains(['.', ',', ' ', '\u{a0}', '\u{202f}']).then(|| number::whole(cell));
            let numbers =
                formatted.flatten().and_then(|it| by_text.get(&*it)).into_iter().flatten();
            for (form, key) in exact.chain(numbers.filter(|(form, _)| form.digits > 0)) {
                found.entry((*form, column)).or_default().entry(*key).or_insert(line.number);
            }
        }
    }
    let ((form, column), best) =
        found.iter().max_by_key(|(way, keys)| (keys.len(), Reverse(**way)))?;
    let is_rival = |other: &HashMap<usize, usize>| {
        2 * other.iter().filter(|(key, line)| best.get(key) != Some(line)).count() >= best.len()
    };
    let digits = if form.digits > 0 { format!(":0{}", form.digits) } else { String::new() };
    let template = format!("{}{{{}{digits}}}", form.prefix, table.columns[*column]);
    (!found.values().any(is_rival)).then_some((form.by, template))
}

/// The cells that could stand for `name`. For `order-007`, these are also `007` and `7`.
fn forms(name: &str, by: MatchBy) -> Vec<(&str, Form<'_>)> {
    let word = name.find(|it: char| it.is_ascii_digit() || it == '{').unwrap_or(name.len());
    let after_mark = name[..word].rfind(['-', '_', ':', '/']).map_or(0, |at| at + 1);
    let mut forms = Vec::new();
    for start in BTreeSet::from([0, after_mark, word]) {
        let (prefix, rest) = name.split_at(start);
        forms.push((rest, Form { prefix, digits: 0, by }));
        if rest.bytes().all(|it| it.is_ascii_digit()) {
            forms.push((rest.trim_start_matches('0'), Form { prefix, digits: rest.len(), by }));
        }
    }
    forms.retain(|(text, _)| !text.is_empty());
    forms
}

/// The only column with the values that you decided about, or else the only one with a fitting name.
pub(super) fn column(table: &Table, choices: &SettleChoices) -> Option<String> {
    let decided: Vec<_> = choices.paid.iter().chain(&choices.unpaid).map(|it| plain(it)).collect();
    let has_value = |column: usize| {
        let is_decided = |cell: &str| !cell.is_empty() && decided.contains(&plain(cell));
        !decided.is_empty() && table.lines.iter().any(|line| is_decided(line.cell(column)))
    };
    let has_name = |column: usize| {
        let name = plain(&table.columns[column]);
        !name.starts_with("latchkey") && RESULT_WORDS.iter().any(|word| name.ends_with(word))
    };
    let only = |fits: &dyn Fn(usize) -> bool| {
        let mut fitting = (0..table.columns.len()).filter(|it| fits(*it));
        fitting.next().filter(|_| fitting.next().is_none())
    };
    only(&has_value).or_else(|| only(&has_name)).map(|it| table.columns[it].clone())
}
