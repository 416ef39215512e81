//! The one writer of CSV files. Clients choose what is in some cells, and people open the files in
//! a spreadsheet.

use std::fmt::Write as _;

/// Without this mark at its start, Excel does not read a CSV file as UTF-8.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// What a spreadsheet takes for the start of a formula.
pub const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

/// Where spreadsheets split a line, depending on their country.
const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// `cells` as a line of a CSV file, without its end. Spreadsheets run none of them as a formula.
#[must_use]
pub fn csv_line(cells: &[&str], separator: char) -> String {
    let mut line = String::new();
    for cell in cells {
        // `in_reading_order` escapes the Unicode controls that make a line read backwards.
        let cell = without_inner_formulas(&crate::text::in_reading_order(cell), separator);
        let has_separator = cell.contains(SEPARATORS) || cell.contains(separator);
        let quote = if has_separator || cell.contains(['"', '\r', '\n']) { "\"" } else { "" };
        let guard = if is_formula(cell.trim_start()) { "'" } else { "" };
        line.extend([quote, guard, &cell.replace('"', "\"\""), quote]);
        line.push(separator);
    }
    line.pop();
    line
}

/// A number with a sign, such as `-12.50`, is no formula.
fn is_formula(text: &str) -> bool {
    // Skip the sign. `is_number` matters only if the first byte is `+` or `-`.
    let is_number = text.bytes().skip(1).all(|byte| byte.is_ascii_digit() || b".,".contains(&byte));
    text.starts_with(['=', '@']) || (text.starts_with(FORMULA_STARTS) && !is_number)
}

/// A spreadsheet that splits at another separator than ours does not see our quotes. It would read
/// `x;=1+1` as two cells, the second with a formula, and the same goes for a line break. So such a
/// separator becomes an escape: `x\u{3b}=1+1`.
fn without_inner_formulas(text: &str, separator: char) -> String {
    let mut safe = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(char) = rest.chars().next() {
        rest = rest.strip_prefix(char).unwrap_or_default();
        let begins_cell =
            char == '\n' || char == '\r' || (char != separator && SEPARATORS.contains(&char));

        // Look for a formula behind quotes and white space. Stop at a repeat of `char`, such as a
        // second tab: that begins a cell of its own, which a later turn of the loop checks.
        let is_skipped = |next: char| next == '"' || (next.is_whitespace() && next != char);
        // Where such a cell ends depends on the spreadsheet, so even `-5` can be the start of
        // `-5+A1`.
        if begins_cell && rest.trim_start_matches(is_skipped).starts_with(FORMULA_STARTS) {
            let _infallible = write!(safe, "{}", char.escape_unicode());
        } else {
            safe.push(char);
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_separator_makes_a_formula_of_a_part_of_a_cell() {
        for (cell, separator, written) in [
            ("=1+1", ',', "'=1+1"),
            ("x;=1+1;y", ',', r#""x\u{3b}=1+1;y""#),
            ("x, @A1", ';', r"x\u{2c} @A1"),
            ("x\t-A1", ',', r"x\u{9}-A1"),
            ("x\n=A1", ',', r"x\u{a}=A1"),
            ("x;=1", ';', r#""x;=1""#),
            ("-12,50", ';', r#""-12,50""#),
            ("a;-5;b", ',', r#""a\u{3b}-5;b""#),
        ] {
            assert_eq!(csv_line(&[cell], separator), written);
        }
    }
}
