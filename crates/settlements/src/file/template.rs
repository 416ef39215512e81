//! Templates such as `order-{order}`, which build a key's name or a response from a line of an
//! uploaded table.

use super::{Line, Table, number};
use crate::error::FileError;

/// The longest text for one line, in bytes.
const TEXT_BYTES_MAX: usize = 64 << 10;

const BRACES_MAX: usize = 500;

pub(crate) struct Template {
    /// Each column, with the text before it.
    pub(crate) slots: Vec<(String, Slot)>,
    /// The text after the last slot.
    pub(crate) end: String,
}

/// A column in braces, which is replaced by a line's cell.
pub(crate) struct Slot {
    pub(crate) column: usize,
    /// If it is not 0, a whole number loses its format, and gets leading zeros up to this length:
    /// with `{order:06}`, `7,012` becomes `007012`.
    digits: usize,
}

impl Template {
    /// Braces with quotes or other braces in them are text, so JSON needs no escapes.
    pub(crate) fn parse(text: &str, table: &Table) -> Result<Self, FileError> {
        if text.len() > TEXT_BYTES_MAX || text.matches('{').count() > BRACES_MAX {
            let why = "A template has more than 64 KiB, or 500 braces. Shorten it.";
            return Err(FileError::Invalid(why.to_owned()));
        }
        let mut slots = Vec::new();
        let mut before = String::new();
        let mut rest = text;
        while let Some((start, after)) = rest.split_once('{') {
            before.push_str(start);
            let is_name = |name: &str| !name.contains(['{', '"']) && !name.trim().is_empty();
            let Some((name, after)) = after.split_once('}').filter(|(name, _)| is_name(name))
            else {
                before.push('{');
                rest = after;
                continue;
            };

            // `{order:06}` is the column `order`, with 6 digits.
            let padded = name
                .rsplit_once(":0")
                .and_then(|(name, digits)| Some((name, digits.parse().ok()?)));
            let (name, digits): (_, u8) = padded.unwrap_or((name, 0));
            let slot = Slot { column: table.column(name)?, digits: digits.into() };
            slots.push((std::mem::take(&mut before), slot));
            rest = after;
        }
        Ok(Self { slots, end: before + rest })
    }

    /// The column of each slot.
    pub(crate) fn columns(&self) -> impl Iterator<Item = usize> {
        self.slots.iter().map(|(_, slot)| slot.column)
    }

    /// The text for `line`. `write` gets the index of each slot and its cell, and returns the text
    /// to insert, for example with escapes.
    pub(crate) fn fill_with(
        &self,
        line: &Line,
        write: impl Fn(usize, &str) -> Result<String, String>,
    ) -> Result<String, String> {
        let mut text = String::new();
        for (index, (before, Slot { column, digits })) in self.slots.iter().enumerate() {
            let cell = line.cell(*column);
            if number::is_rounded(cell) {
                return Err(format!(
                    "A spreadsheet has rounded a long number to {cell}. Use the provider's \
                     original file, or import the column as text."
                ));
            }

            let whole = if *digits > 0 { number::whole(cell) } else { None };
            let padded = whole.map(|whole| format!("{whole:0>digits$}"));
            text.extend([before.as_str(), &write(index, padded.as_deref().unwrap_or(cell))?]);
            if text.len() > TEXT_BYTES_MAX {
                return Err("The template gives more than 64 KiB for this line. Shorten it.".into());
            }
        }
        Ok(text + &self.end)
    }

    /// The text for a line with shifted cells, as after an unquoted comma: the first slot reads
    /// `column`, and the other slots move by the same distance.
    /// `None` if a cell is empty, or if the text would have more than `bytes_max`.
    pub(crate) fn fill_from(&self, line: &Line, column: usize, bytes_max: usize) -> Option<String> {
        let (_, first_slot) = self.slots.first()?;
        let first_column = first_slot.column;
        let mut text = String::new();
        for (before, slot) in &self.slots {
            let cell = line.cell((slot.column + column).checked_sub(first_column)?);
            if cell.is_empty()
                || text.len() + before.len() + cell.len() + self.end.len() > bytes_max
            {
                return None;
            }
            text.extend([before.as_str(), cell]);
        }
        Some(text + &self.end)
    }

    pub(crate) fn fill(&self, line: &Line) -> Result<String, String> {
        self.fill_with(line, |_, cell| Ok(cell.to_owned()))
    }
}
