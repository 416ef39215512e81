//! Parses the number formats of CSV files and spreadsheets.

use std::ops::RangeInclusive;

/// What may stand between thousands, besides a point or a comma.
const SPACES: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '\u{2019}'];

const CURRENCY_SIGNS: [char; 16] =
    ['$', '€', '£', '¥', '₹', '₩', '₽', '₺', '₪', '₫', '₱', '₦', '₴', '฿', '￥', '¤'];

const MINUS_SIGNS: [char; 2] = ['-', '\u{2212}'];

/// Whether `cell` is an amount below zero: `-12.50`, `$-12.50`, `12,50-` or `(12.50)`.
pub(crate) fn is_negative(cell: &str) -> bool {
    let Some(first_digit) = cell.find(|c: char| c.is_ascii_digit()) else { return false };
    // `12,-` and `12.-` are no negative amounts: the dash stands for zero cents.
    let has_sign = cell[..first_digit].contains(MINUS_SIGNS)
        || cell[..first_digit].contains('(')
        || (cell.ends_with('-') && !cell.ends_with(",-") && !cell.ends_with(".-"));
    has_sign && cell.contains(|c| ('1'..='9').contains(&c))
}

/// Whether `cell` is an amount of nothing, such as `0.00` or `0,00 €`.
pub(crate) fn is_zero(cell: &str) -> bool {
    cell.contains('0') && !cell.contains(|c| ('1'..='9').contains(&c))
}

/// The range of the numbers that a spreadsheet can have shortened to `text`, by rounding or by
/// cutting off digits. `None` unless `text` is like `1.23457E+15`.
pub(crate) fn before_rounding(text: &str) -> Option<RangeInclusive<f64>> {
    if !is_rounded(text) {
        return None;
    }
    let text = text.replace(',', ".");
    let (digits, exponent) = text.split_once(['E', 'e'])?;
    let decimals = digits.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    let exponent = exponent.parse::<i32>().ok()?.saturating_sub(i32::try_from(decimals).ok()?);
    let number = text.parse::<f64>().ok()?;
    let last_digit = 10_f64.powi(exponent);

    // `last_digit` is what a 1 in the last shown place is worth. Rounding up has added half of that
    // at most, and cutting off has taken away less than all of it.
    Some(number - last_digit / 2.0..=number + (last_digit - 1.0).max(0.0))
}

/// Whether `text` is like `1.23457E+15`, which has lost digits.
pub(super) fn is_rounded(text: &str) -> bool {
    let is_number = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_digit())
            && part.chars().all(|c| c.is_ascii_digit() || ".,".contains(c))
    };
    let parts = text.split_once("E+").or_else(|| text.split_once("e+"));
    parts.is_some_and(|(digits, exponent)| is_number(digits) && is_number(exponent))
}

/// The decimal mark of a column, if its cells show one and agree.
pub(crate) fn decimal_mark<'a>(cells: impl Iterator<Item = &'a str>) -> Option<char> {
    let mut marks = cells.filter_map(|cell| match (read(cell, '.'), read(cell, ',')) {
        (Some(_), None) => Some('.'),
        (None, Some(_)) => Some(','),
        _ => None,
    });
    let first = marks.next()?;
    marks.all(|mark| mark == first).then_some(first)
}

/// `cell` as a JSON number or boolean: `1.234,50 €` becomes `1234.50`. The digits stay as they are.
/// `mark` is the column's decimal mark, which decides whether `1,234` is 1234 or 1.234.
pub(crate) fn json(cell: &str, mark: Option<char>) -> Result<String, String> {
    match (read(cell, '.'), read(cell, ',')) {
        (Some(with_point), Some(with_comma)) => match mark {
            Some(',') => Ok(with_comma),
            Some(_) => Ok(with_point),
            None if with_point == with_comma => Ok(with_point),
            None => Err(format!(
                "{cell} can mean {with_point} or {with_comma}. Remove the separators of thousands, \
                 or write another number of decimals."
            )),
        },
        (Some(number), None) | (None, Some(number)) => Ok(number),
        (None, None) if ["true", "false"].contains(&&*cell.to_lowercase()) => {
            Ok(cell.to_lowercase())
        }
        (None, None) => Err(format!(
            "{cell:?} is not a number. Correct it, or put its column in quotes in the response."
        )),
    }
}

/// The digits of a whole number in any format, such as `7,012` or `7012.0`, unless it is ambiguous.
pub(crate) fn whole(cell: &str) -> Option<String> {
    if !cell.starts_with(|c: char| c.is_ascii_digit()) || cell.ends_with(CURRENCY_SIGNS) {
        return None;
    }
    match (read_whole(cell, '.'), read_whole(cell, ',')) {
        (Some(point), Some(comma)) => (point == comma).then_some(point),
        (point, comma) => point.or(comma),
    }
}

/// The digits of `text`, if it is a whole number with this decimal mark.
fn read_whole(text: &str, mark: char) -> Option<String> {
    let number = read(text, mark)?;
    let (whole, decimals) = number.split_once('.').unwrap_or((&number, ""));
    decimals.bytes().all(|digit| digit == b'0').then(|| whole.to_owned())
}

/// `text` as a plain number with a point, if it is valid with this decimal mark. With a comma,
/// `1.234,50 €` is `1234.50`.
fn read(text: &str, mark: char) -> Option<String> {
    // The minus can stand on either side of a currency sign.
    let text = without_currency_sign(text);
    let (sign, text) = match text.strip_prefix(MINUS_SIGNS) {
        Some(text) => ("-", without_currency_sign(text)),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (whole, decimals) = match text.split_once(mark) {
        Some((whole, decimals)) => (whole, Some(decimals)),
        None => (text, None),
    };

    let groups: Vec<_> = whole.split(|c| ".,".contains(c) || SPACES.contains(&c)).collect();
    if !groups.iter().copied().chain(decimals).all(is_digits) {
        return None;
    }
    let (first, others) = groups.split_first()?;
    let is_grouped =
        first.len() <= 3 && !first.starts_with('0') && others.iter().all(|group| group.len() == 3);
    if !others.is_empty() && !is_grouped {
        return None;
    }

    let digits = groups.concat();
    let whole = match digits.trim_start_matches('0') {
        "" => "0",
        significant => significant,
    };
    Some(match decimals {
        Some(decimals) => format!("{sign}{whole}.{decimals}"),
        None => format!("{sign}{whole}"),
    })
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// `12.50` for `$12.50` and for `12.50 €`.
fn without_currency_sign(text: &str) -> &str {
    let number = text.strip_prefix(CURRENCY_SIGNS).or_else(|| text.strip_suffix(CURRENCY_SIGNS));
    number.map_or(text, str::trim)
}
