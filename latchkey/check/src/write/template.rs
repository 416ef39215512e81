//! Fills in templates.

use serde_json::Value;

/// Texts of a template, and what replaces them.
pub(super) type Edits = Vec<(&'static str, String)>;

/// Replaces texts in one pass, so that no edit changes the result of another.
pub(super) fn replace_all(mut template: &str, edits: &[(&str, String)]) -> String {
    let mut text = String::new();
    let next = |template: &str| {
        let found = edits.iter().filter_map(|(from, to)| Some((template.find(from)?, *from, to)));
        found.min_by_key(|(at, ..)| *at)
    };
    while let Some((at, from, to)) = next(template) {
        text = text + &template[..at] + to;
        template = &template[at + from.len()..];
    }
    text + template
}

/// Repeats the line with this text for each line of its replacement.
pub(super) fn replace_line(template: &str, from: &str, to: &str) -> String {
    let lines = template.lines().flat_map(|line| match line.contains(from) {
        true => to.lines().map(|it| line.replace(from, it)).collect(),
        false => vec![line.to_owned()],
    });
    lines.map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Lines without their first `depth` characters.
pub(super) fn dedented(text: &str, depth: usize) -> String {
    text.lines().map(|line| format!("{}\n", line.get(depth..).unwrap_or_default())).collect()
}

/// Words that YAML reads as other types than strings.
const NOT_STRINGS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"];

/// A YAML string, with quotes if it needs them.
pub(super) fn string(text: &str) -> String {
    let plain = |it: char| it.is_ascii_alphanumeric() || "_-.".contains(it);
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text.chars().all(plain)
        && !NOT_STRINGS.contains(&text.to_ascii_lowercase().as_str());
    if is_plain { text.to_owned() } else { quoted(text) }
}

/// A YAML string with quotes, which is a JSON string.
pub(super) fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_repeated_with_what_comes_before() {
        let text = replace_line("a:\n  # - $x,\nb:\n  $y\n", "$x", "1\n2");
        assert_eq!(text, "a:\n  # - 1,\n  # - 2,\nb:\n  $y\n");
        assert_eq!(replace_line(&text, "$y", ""), "a:\n  # - 1,\n  # - 2,\nb:\n");
    }

    #[test]
    fn words_need_no_quotes() {
        let text = ["latchkey", "x-a.b", "No", "1e3", "a: b"].map(string);
        assert_eq!(text, ["latchkey", "x-a.b", "\"No\"", "\"1e3\"", "\"a: b\""]);
    }
}
