//! Splits and normalises the cells of an uploaded table, to compare them with keys' names, and
//! clips them for messages.

/// How much of a cell a message or a row repeats, in characters.
const SHOWN_MAX: usize = 120;

/// The runs of letters and digits in `text`.
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// The words of `text` that could be a key's name. `Order #ab-77, paid.` has `Order`, `ab-77` and
/// `paid`.
pub(crate) fn possible_names(text: &str) -> impl Iterator<Item = &str> {
    let is_inner_mark = |c: char| ['-', '_', '.', '/'].contains(&c);
    let pieces = text.split(move |c: char| !c.is_alphanumeric() && !is_inner_mark(c));
    pieces.map(move |piece| piece.trim_matches(is_inner_mark)).filter(|name| !name.is_empty())
}

/// Whether `text` is like `A1`, and so neither an amount nor an ordinary word.
pub(crate) fn has_letter_and_digit(text: &str) -> bool {
    text.contains(char::is_alphabetic) && text.contains(char::is_numeric)
}

/// The pattern of `name`, with `a` for each run of letters and `9` for each run of digits. Both
/// `ab-77` and `X-1` have the shape `a-9`.
pub(crate) fn shape(name: &str) -> String {
    let mut shape = String::new();
    for character in name.chars() {
        let class = match character {
            _ if character.is_numeric() => '9',
            _ if character.is_alphabetic() => 'a',
            mark => mark,
        };
        if !shape.ends_with(class) {
            shape.push(class);
        }
    }
    shape
}

/// `text`, or its beginning if it is long. A message can be copied to thousands of lines.
pub(crate) fn clipped(text: &str) -> String {
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// `name` without what spreadsheets and people change: its case, its punctuation, leading zeros,
/// separators of thousands, and decimals that are zero. `AB-007` and `ab7` both become `ab7`.
pub(crate) fn outline(name: &str) -> String {
    let without_decimals =
        [".0", ".00", ",0", ",00"].iter().find_map(|suffix| name.strip_suffix(suffix));
    let mut outline = String::new();
    let mut follows_mark = false;
    for character in without_decimals.unwrap_or(name).chars().map(narrow) {
        if character.is_alphanumeric() {
            // 1-23 and 12-3 are different orders.
            let follows_digit = outline.ends_with(|c: char| c.is_ascii_digit());
            if follows_mark && follows_digit && character.is_ascii_digit() {
                outline.push('-');
            }
            outline.extend(character.to_lowercase());
            follows_mark = false;
        } else if !character.is_whitespace() && !['.', ',', '\''].contains(&character) {
            follows_mark = true;
        }
    }

    let (word, number) = outline.split_at(outline.find(|c: char| c.is_ascii_digit()).unwrap_or(0));
    format!("{word}{}", number.trim_start_matches('0'))
}

/// East Asian keyboards type wide forms of ASCII.
fn narrow(character: char) -> char {
    if ('\u{ff01}'..='\u{ff5e}').contains(&character) {
        char::from_u32(u32::from(character) - 0xfee0).unwrap_or(character)
    } else {
        character
    }
}
