//! The view logic and texts of the page that settles (decides) many stuck keys from a payment
//! provider's export.

use latchkey_api::Open;
use latchkey_api::settlements::{
    LineSelection, MatchBy, MissingChoice, RowAction, SettleChoices, Settlement, SettlementPreview,
    SettlementState,
};

use super::words::{Tone, keys, many};

/// A step of settling a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// You choose the file.
    File,
    /// You say what its columns and values mean.
    Meaning,
    /// You confirm the table.
    Confirm,
}

impl Step {
    /// All steps, in their order.
    pub const ALL: [Self; 3] = [Self::File, Self::Meaning, Self::Confirm];

    /// What you do in it.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::File => "Choose the file",
            Self::Meaning => "Say what it means",
            Self::Confirm => "Check and confirm",
        }
    }
}

/// The names that a file can have for a key.
pub const NAMES: [(MatchBy, &str); 3] = [
    (MatchBy::UpstreamKey, "The upstream key (best)"),
    (MatchBy::Label, "The order number"),
    (MatchBy::Key, "The client's key"),
];

/// The encoding of a CSV file, unless it has a byte order mark or you choose another.
pub const DEFAULT_ENCODING: &str = "utf-8";

/// The encodings to choose from: each one's WHATWG label, and its name for people.
pub const ENCODINGS: [(&str, &str); 16] = [
    (DEFAULT_ENCODING, "UTF-8"),
    ("windows-1252", "Western European (windows-1252)"),
    ("windows-1250", "Central European (windows-1250)"),
    ("windows-1251", "Cyrillic (windows-1251)"),
    ("windows-1253", "Greek (windows-1253)"),
    ("windows-1254", "Turkish (windows-1254)"),
    ("windows-1255", "Hebrew (windows-1255)"),
    ("windows-1256", "Arabic (windows-1256)"),
    ("windows-1257", "Baltic (windows-1257)"),
    ("windows-874", "Thai (windows-874)"),
    ("shift_jis", "Japanese (shift_jis)"),
    ("gbk", "Simplified Chinese (gbk)"),
    ("big5", "Traditional Chinese (big5)"),
    ("euc-kr", "Korean (euc-kr)"),
    ("utf-16le", "UTF-16LE"),
    ("utf-16be", "UTF-16BE"),
];

const UNDECIDED: &str = "Choose\u{2026}";
const PAID: &str = "Paid";
const UNPAID: &str = "Not paid";
const IGNORED: &str = "Ignore these lines";

/// What a value in the file can mean.
pub const MEANINGS: [&str; 4] = [UNDECIDED, PAID, UNPAID, IGNORED];

/// What `value` means, as one of [`MEANINGS`].
#[must_use]
pub fn meaning(choices: &SettleChoices, value: &str) -> &'static str {
    let lists = [(&choices.paid, PAID), (&choices.unpaid, UNPAID), (&choices.ignore, IGNORED)];
    for (values, meaning) in lists {
        if values.iter().any(|listed| listed == value) {
            return meaning;
        }
    }
    UNDECIDED
}

/// Gives `value` one of [`MEANINGS`].
pub fn decide(choices: &mut SettleChoices, value: &str, meaning: &str) {
    let SettleChoices { paid, unpaid, ignore, .. } = choices;
    for (values, name) in [(paid, PAID), (unpaid, UNPAID), (ignore, IGNORED)] {
        values.retain(|listed| listed != value);
        if meaning == name {
            values.push(value.to_owned());
        }
    }
}

/// Takes `column` for the result. The meanings of the earlier column's values do not carry over.
pub fn set_result_column(choices: &mut SettleChoices, column: String) {
    choices.column = Some(column);
    choices.paid.clear();
    choices.unpaid.clear();
    choices.ignore.clear();
}

/// Says whether the lines with `value` in `column` count.
pub fn set_selected(choices: &mut SettleChoices, column: &str, value: &str, is_selected: bool) {
    let earlier = choices.only.take().filter(|only| only.column == column);
    let mut values = earlier.map(|only| only.values).unwrap_or_default();
    values.retain(|listed| listed != value);
    if is_selected {
        values.push(value.to_owned());
    }

    choices.only = Some(LineSelection { column: column.to_owned(), values });
}

/// The template `{column}`, which the server replaces with each line's cell in that column.
#[must_use]
pub fn template_of(column: &str) -> String {
    format!("{{{column}}}")
}

/// Whether any line names a stuck key. If none does, the columns are probably wrong.
#[must_use]
pub fn has_match(preview: &SettlementPreview) -> bool {
    preview.rows.iter().any(|row| row.line.is_some())
}

/// The preview's notes, without those that repeat a row's `doubt`: its sentence on what speaks
/// against a change.
#[must_use]
pub fn further_notes(preview: &SettlementPreview) -> Vec<String> {
    let mut notes = preview.notes.clone();
    for row in preview.rows.iter().filter(|row| !row.doubt.is_empty()) {
        notes.retain(|note| !note.ends_with(&row.doubt));
    }
    notes
}

/// What to do about a choice that is missing.
#[must_use]
pub const fn advice(missing: MissingChoice) -> &'static str {
    match missing {
        MissingChoice::ExportedAt => {
            "Enter the time of the export. Without it, some unpaid orders stay stuck, because they \
             may have been paid since."
        }
        MissingChoice::TimeZone => {
            "The file does not name the zone of its times. Enter the time zone."
        }
        MissingChoice::Only => {
            "Some lines look like refunds or fees. Tick the types that are payments."
        }
        MissingChoice::Meaning => {
            "Some values have no meaning, so their orders may stay stuck. That is right for a \
             payment that is still pending."
        }
        MissingChoice::ClientOrRule => {
            "Several clients or rules use the same order numbers. Enter the client or rule that \
             this file is about."
        }
    }
}

/// How the page shows an action of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActionWords {
    /// Its name in the page's markup.
    pub id: &'static str,
    /// How good it is.
    pub tone: Tone,
    /// What it means for the order.
    pub consequence: &'static str,
}

/// The words for `action`.
#[must_use]
pub fn action_words(action: Open<RowAction>) -> ActionWords {
    let Some(action) = action.known() else {
        return ActionWords {
            id: "other",
            tone: Tone::Warn,
            consequence: "This action is new. Reload the page.",
        };
    };

    let (id, tone, consequence) = match action {
        RowAction::PaidTwice => (
            "paid_twice",
            Tone::Bad,
            "The file has several payments for one order. Check whether you owe a refund. Nothing \
             changes.",
        ),
        RowAction::Check => {
            ("check", Tone::Warn, "Something speaks against a change, so nothing changes.")
        }
        RowAction::Release => {
            ("release", Tone::Busy, "Not paid. The client can try the payment again.")
        }
        RowAction::Resolve => ("resolve", Tone::Good, "Paid. No retry charges the order again."),
        RowAction::NotInFile => {
            ("not_in_file", Tone::Calm, "Stuck, but no line names the order. It stays stuck.")
        }
        RowAction::NoChange => ("no_change", Tone::Calm, "These lines decide nothing."),
    };
    ActionWords { id, tone, consequence }
}

/// The text of the button that starts a settlement. `proposals` of its `changes` need a second
/// operator.
#[must_use]
pub fn start_label(changes: usize, proposals: usize) -> String {
    let proposed = many(proposals as u64, "change");
    match (changes.saturating_sub(proposals), proposals) {
        (settled, 0) => format!("Settle {}", keys(settled)),
        (0, _) => format!("Propose {proposed}"),
        (settled, _) => format!("Settle {}, propose {proposed}", keys(settled)),
    }
}

/// The name for a file that is made from the file `name`: `export-result.csv` from `export.xlsx`.
#[must_use]
pub fn derived_file_name(name: &str, suffix: &str) -> String {
    let stem = name.rsplit_once('.').map_or(name, |(stem, _)| stem);
    format!("{stem}-{suffix}.csv")
}

/// How good a settlement's state is.
#[must_use]
pub fn tone(settlement: &Settlement) -> Tone {
    match settlement.state.known() {
        Some(SettlementState::Running) => Tone::Busy,
        Some(SettlementState::Done) if settlement.failed + settlement.unknown == 0 => Tone::Good,
        Some(SettlementState::Done | SettlementState::Stopped) | None => Tone::Warn,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_has_only_its_last_meaning() {
        let mut choices = SettleChoices::default();
        for wanted in [PAID, IGNORED, UNPAID, UNDECIDED] {
            decide(&mut choices, "open", wanted);
            assert_eq!(meaning(&choices, "open"), wanted);
        }
        assert_eq!(choices, SettleChoices::default());
    }

    #[test]
    fn values_of_one_column_mean_nothing_in_another() {
        let mut choices = SettleChoices::default();
        decide(&mut choices, "yes", IGNORED);
        set_result_column(&mut choices, "Captured".to_owned());
        assert_eq!(meaning(&choices, "yes"), UNDECIDED);

        set_selected(&mut choices, "Type", "sale", true);
        set_selected(&mut choices, "Method", "card", true);
        assert_eq!(choices.only.unwrap().values, ["card"]);
    }
}
