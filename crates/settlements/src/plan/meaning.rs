//! Classifies a line of a payment provider's export: whether it is about a payment at all, and with
//! which result.
//!
//! An operator uploads such a file to decide stuck keys, whose outcome is unknown. A paid line
//! records its key as paid, and an unpaid line lets the key's retry run. Other lines about that key
//! can prevent both: a refund, for example, suggests that the order was paid.
//!
//! "You" is the operator. You say which values of the result column mean paid or not paid. You can
//! also make a *selection*, such as "only lines whose `Type` is `Charge`".
//!
//! Each line has a [`Meaning`] from your choices, and a [`Kind`] that is guessed from its cells.
//! Its [`Role`] combines these two with your selection.

use latchkey_api::settlements::{ALL_LINES, SettleChoices};

use super::guess;
use crate::error::FileError;
use crate::file::words::{clipped, words};
use crate::file::{Line, Table, number, plain};

/// How the words for money that goes back begin.
const REVERSAL_WORDS: [&str; 11] = [
    "dispute",
    "revers",
    "return",
    "creditnote",
    "rücklastschrift",
    "rückzahlung",
    "storno",
    "rembours",
    "reembols",
    "rimbors",
    "terugbetaling",
];

/// These count anywhere in a cell, as in `PartialRefund`, `SecondChargeback` and `Teilerstattung`.
const REVERSAL_PARTS: [&str; 5] =
    ["refund", "chargeback", "erstattung", "credit note", "credit_note"];

/// Types of lines in which money goes out, although nothing is taken back.
const PAYOUT_WORDS: [&str; 5] = ["payout", "payouts", "withdrawal", "auszahlung", "gutschrift"];

const VOID_WORDS: [&str; 4] = ["void", "voided", "cancel", "cancellation"];

const VERIFICATION_WORDS: [&str; 3] = ["verification", "verify", "validation"];

const FEE_WORDS: [&str; 7] = ["fee", "fees", "commission", "gebühr", "gebühren", "frais", "kosten"];

/// In a column whose name has one of these words, `credit` is a kind of card and not a refund.
const CARD_WORDS: [&str; 8] =
    ["card", "funding", "instrument", "source", "method", "betaalmethode", "account", "tender"];

/// What you said that a line's value means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning {
    Paid,
    Unpaid,
    Ignored,
    Unstated,
}

/// What a line seems to be about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Payment,
    Fee,
    /// A refund, a chargeback, a payout, or another negative amount.
    Reversal,
    /// The cancellation of a payment.
    Void,
    /// A check of a card, which moves no money.
    Verification,
}

impl Kind {
    /// Whether such a line is surely not a way to pay an order. A `Membership fee` can be one.
    pub(super) const fn is_other_operation(self) -> bool {
        matches!(self, Self::Reversal | Self::Void | Self::Verification)
    }
}

/// What a line can do for its key. Only `Paid` and `Unpaid` lines can change the key.
#[derive(PartialEq, Eq)]
pub(crate) enum Role {
    Paid,
    Unpaid,
    /// You did not say what its value means.
    Undecided,
    Ignored,
    NotSelected,
    /// It does not look like a payment, for this reason.
    OtherKind(String),
}

/// Your choices and the guessed columns, by which the lines of one file are classified.
pub(crate) struct Meanings {
    /// The column with the result.
    result_column: Option<usize>,
    /// The values of that column that mean paid. These and the other values here are [`plain`].
    paid: Vec<String>,
    unpaid: Vec<String>,
    ignored: Vec<String>,
    /// The column of your selection, even if you have not selected a value yet.
    pub(crate) selection_column: Option<usize>,
    /// The values that you selected in that column. Empty if all lines count.
    selected: Vec<String>,
    type_columns: Vec<TypeColumn>,
    amount_column: Option<usize>,
    /// Whether the stuck requests are themselves refunds or the like, so that such lines may decide
    /// keys. We assume so if you chose a rule, such as one for `POST /refunds`, and selected only
    /// such lines.
    expects_other_operations: bool,
}

/// A column that can tell payments from refunds and fees.
struct TypeColumn {
    column: usize,
    name: String,
    /// Whether it says how the customer pays, as `Card type` does.
    is_about_cards: bool,
    /// Whether it is also the column with the result. There, `Voided` says what became of a
    /// payment, and is not the type of a line.
    has_results: bool,
}

impl Meanings {
    pub(crate) fn new(table: &Table, choices: &SettleChoices) -> Result<Self, FileError> {
        let all_plain =
            |values: &[String]| values.iter().map(|value| plain(value)).collect::<Vec<_>>();
        let paid = all_plain(&choices.paid);
        let unpaid = all_plain(&choices.unpaid);
        let ignored = all_plain(&choices.ignore);
        if let Some(both) = paid.iter().find(|value| unpaid.contains(value)) {
            return Err(FileError::Invalid(format!(
                "{both:?} cannot mean both paid and not paid. Choose one."
            )));
        }
        if let Some(both) =
            ignored.iter().find(|value| paid.contains(value) || unpaid.contains(value))
        {
            return Err(FileError::Invalid(format!(
                "{both:?} cannot be ignored and have a meaning. Choose one."
            )));
        }

        let result_name = choices.column.as_deref().filter(|name| !name.is_empty());
        let result_column = result_name.map(|name| table.column(name)).transpose()?;
        let selection = choices.only.as_ref();
        let mut type_columns = Vec::new();
        for column in guess::type_columns(table) {
            let name = table.columns[column].clone();
            let is_about_cards = words(&plain(&name)).any(|word| CARD_WORDS.contains(&word));
            let has_results = Some(column) == result_column;
            type_columns.push(TypeColumn { column, name, is_about_cards, has_results });
        }

        let mut meanings = Self {
            result_column,
            paid,
            unpaid,
            ignored,
            selection_column: selection.map(|only| table.column(&only.column)).transpose()?,
            selected: selection.map(|only| all_plain(&only.values)).unwrap_or_default(),
            type_columns,
            amount_column: guess::amount_column(table),
            expects_other_operations: false,
        };

        let mut selected_lines = table.lines.iter().filter(|line| meanings.is_selected(line));
        meanings.expects_other_operations = meanings.has_selection()
            && !choices.rule.is_empty()
            && selected_lines.all(|line| meanings.kind(line).is_other_operation());
        Ok(meanings)
    }

    /// The columns by which lines are classified.
    pub(super) fn columns(&self) -> impl Iterator<Item = usize> {
        let single = [self.result_column, self.selection_column, self.amount_column];
        let types = self.type_columns.iter().map(|type_column| type_column.column);
        single.into_iter().flatten().chain(types)
    }

    /// The cell of `line` in the result column, such as `Settled`. Without such a column, all lines
    /// have the value [`ALL_LINES`].
    pub(crate) fn value<'a>(&self, line: &'a Line) -> &'a str {
        self.result_column.map_or(ALL_LINES, |column| line.cell(column))
    }

    pub(crate) fn of(&self, line: &Line) -> Meaning {
        let value = plain(self.value(line));
        if self.paid.contains(&value) {
            Meaning::Paid
        } else if self.unpaid.contains(&value) {
            Meaning::Unpaid
        } else if self.ignored.contains(&value) {
            Meaning::Ignored
        } else {
            Meaning::Unstated
        }
    }

    pub(crate) fn role(&self, line: &Line) -> Role {
        if !self.is_selected(line) {
            return Role::NotSelected;
        }
        match (self.of(line), self.sign_of_another_kind(line)) {
            (Meaning::Ignored, _) => Role::Ignored,
            (_, Some(sign)) => Role::OtherKind(sign),
            (Meaning::Paid, None) => Role::Paid,
            (Meaning::Unpaid, None) => Role::Unpaid,
            (Meaning::Unstated, None) => Role::Undecided,
        }
    }

    /// Whether `line` says nothing about whether its order was paid: it is a fee of the provider,
    /// or a payment with a value that you ignore. A refund or the like is never harmless.
    pub(super) fn is_harmless(&self, line: &Line) -> bool {
        match self.kind(line) {
            // A `Membership fee` that is paid can be the order's payment.
            Kind::Fee => {
                self.of(line) != Meaning::Paid || self.is_negative(line) || !self.is_selected(line)
            }
            Kind::Payment => self.of(line) == Meaning::Ignored,
            Kind::Reversal | Kind::Void | Kind::Verification => false,
        }
    }

    /// Whether the value of `line` needs a meaning. A payment that you did not select can still
    /// have paid the order.
    pub(super) fn is_relevant(&self, line: &Line) -> bool {
        self.is_selected(line)
            || (!self.expects_other_operations && self.kind(line) == Kind::Payment)
    }

    /// The column of your selection, or else one that tells some lines from payments.
    pub(crate) fn type_column(&self, table: &Table) -> Option<usize> {
        if self.selection_column.is_some() {
            return self.selection_column;
        }
        let telling = self.type_columns.iter().find(|type_column| {
            Some(type_column.column) != self.result_column
                && table.lines.iter().any(|line| type_column.kind(line) != Kind::Payment)
        })?;
        Some(telling.column)
    }

    const fn has_selection(&self) -> bool {
        !self.selected.is_empty()
    }

    pub(super) fn is_selected(&self, line: &Line) -> bool {
        match self.selection_column {
            Some(column) if self.has_selection() => {
                self.selected.contains(&plain(line.cell(column)))
            }
            Some(_) | None => true,
        }
    }

    /// What `line` seems to be about, whatever you selected.
    pub(crate) fn kind(&self, line: &Line) -> Kind {
        let mut kinds = self.type_columns.iter().map(|column| column.kind(line));
        let named = kinds.find(|kind| *kind != Kind::Payment);
        let is_reversal = self.is_negative(line) || is_reversal(self.value(line));
        named.unwrap_or(if is_reversal { Kind::Reversal } else { Kind::Payment })
    }

    /// What the provider calls `line`, apart from its result and the way in which the customer
    /// pays.
    pub(super) fn line_type<'a>(&self, line: &'a Line) -> Vec<&'a str> {
        let columns = self
            .type_columns
            .iter()
            .filter(|type_column| !type_column.has_results && !type_column.is_about_cards);
        columns.map(|type_column| line.cell(type_column.column)).collect()
    }

    /// Why `line` does not look like a payment, as the end of a sentence: "its amount is zero".
    /// `None` if it looks like one, or if your choices show that you mean such lines.
    fn sign_of_another_kind(&self, line: &Line) -> Option<String> {
        if let Some(sign) = self.sign_in_type(line) {
            return Some(sign);
        }
        // A line about a refund is expected to have a negative amount, or to say `Refunded`.
        if self.expects_other_operations {
            return None;
        }
        self.sign_in_amount_or_result(line)
    }

    /// Names the first type column by which `line` is another kind than you mean.
    fn sign_in_type(&self, line: &Line) -> Option<String> {
        for type_column in &self.type_columns {
            let column = Some(type_column.column);
            // Any other kind than a payment counts only if you have selected lines by this very
            // column.
            let is_meant = match type_column.kind(line) {
                Kind::Payment => true,
                Kind::Fee => self.has_selection() && column == self.selection_column,
                Kind::Reversal | Kind::Void | Kind::Verification => {
                    self.expects_other_operations && column == self.selection_column
                }
            };
            if !is_meant {
                let cell = clipped(line.cell(type_column.column));
                return Some(format!("its {} is {cell:?}", clipped(&type_column.name)));
            }
        }
        None
    }

    /// Why the amount or the result of `line` does not fit a payment.
    fn sign_in_amount_or_result(&self, line: &Line) -> Option<String> {
        if self.is_negative(line) {
            return Some("its amount is negative".to_owned());
        }
        let is_zero = self.amount_column.is_some_and(|column| number::is_zero(line.cell(column)));
        if is_zero && self.of(line) == Meaning::Paid {
            return Some("its amount is zero".to_owned());
        }

        // Stripe changes a payment's own line to `Refunded`. That can mean paid, but never not
        // paid.
        let is_refunded = is_reversal(self.value(line)) && self.of(line) == Meaning::Unpaid;
        is_refunded.then(|| format!("it says {:?}", clipped(self.value(line))))
    }

    /// Whether `line` ends before a column that says what it means.
    pub(super) fn is_cut_off(&self, line: &Line) -> bool {
        let mut needed = [self.result_column, self.selection_column].into_iter().flatten();
        needed.any(|column| column >= line.cells.len())
    }

    fn is_negative(&self, line: &Line) -> bool {
        self.amount_column.is_some_and(|column| number::is_negative(line.cell(column)))
    }
}

impl TypeColumn {
    fn kind(&self, line: &Line) -> Kind {
        let cell = plain(line.cell(self.column));
        let has_word = |wanted: &[&str]| words(&cell).any(|word| wanted.contains(&word));
        let is_type = |wanted: &[&str]| !self.has_results && has_word(wanted);
        let is_credit = cell == "credit" && !self.is_about_cards;

        if has_word(&FEE_WORDS) && !is_reversal(&cell) {
            Kind::Fee
        } else if is_reversal(&cell) || is_credit || is_type(&PAYOUT_WORDS) {
            Kind::Reversal
        } else if is_type(&VOID_WORDS) {
            Kind::Void
        } else if is_type(&VERIFICATION_WORDS) {
            Kind::Verification
        } else {
            Kind::Payment
        }
    }
}

/// Whether `cell` has a word for money that goes back, such as `Refund` or `Disputed`.
fn is_reversal(cell: &str) -> bool {
    let cell = cell.to_lowercase();
    if REVERSAL_PARTS.iter().any(|part| cell.contains(*part)) {
        return true;
    }
    // A returning customer returns nothing.
    let mut telling_words = words(&cell).filter(|word| *word != "returning");
    telling_words.any(|word| REVERSAL_WORDS.iter().any(|start| word.starts_with(start)))
}
