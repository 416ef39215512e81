//! Prints new YAML or JSON values in the style of the edited document. Lines end with `\n` here.
//!
//! In YAML's words, a *block* has its members (fields or items) on indented lines, and a *flow* has
//! them in brackets, as JSON does.

use serde_json::Value;

use super::draft::{Content, Draft};
use super::lines::Lines;
use super::syntax::{Kind, Layout, Syntax};

/// Words that some YAML parser does not read as a string.
const KEYWORDS: [&str; 12] =
    ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "inf", "infinity", "nan"];

/// The members of a list's item start this many columns after its dash.
pub(super) const DASH_WIDTH: usize = "- ".len();

/// The spaces for one level of YAML, if the document has no indented map to copy them from.
const DEFAULT_STEP: usize = 2;

/// How many columns a compact list or map may take, with its indentation but without its name.
const COMPACT_WIDTH_MAX: usize = 120;

/// How a document is written.
pub(super) struct Style {
    pub(super) newline: &'static str,
    /// What follows a colon or a comma in brackets. Compact JSON has nothing there.
    pub(super) space: &'static str,
    json: bool,
    /// One level of indentation.
    step: String,
    /// How far a list's dashes are indented below the list's name.
    list_step: usize,
    /// Whether a string with several lines may be written as a block after `|`.
    block_strings: bool,
}

impl Style {
    /// Learns the style from `text`. A document that begins with a bracket counts as JSON.
    pub(super) fn of(text: &str, root: &Syntax, block_strings: bool) -> Self {
        let lines = Lines(text);
        let json = matches!(root.kind, Kind::Map(Layout::Flow) | Kind::List(Layout::Flow));
        let step = if json {
            let first = root.children.first().filter(|child| lines.follows_break(child.start));
            first.map_or("  ", |child| lines.indentation(child.start)).to_owned()
        } else {
            " ".repeat(
                first_step(lines, root, Kind::Map(Layout::Block)).unwrap_or(DEFAULT_STEP).max(1),
            )
        };

        let has_crlf = text.split_once('\n').is_some_and(|(line, _)| line.ends_with('\r'));
        let colon = root.children.first().and_then(|child| child.after_sign);
        let compact = json && colon.is_some_and(|after| !text[after..].starts_with(' '));

        Self {
            newline: if has_crlf { "\r\n" } else { "\n" },
            space: if compact { "" } else { " " },
            json,
            step,
            list_step: first_step(lines, root, Kind::List(Layout::Block)).unwrap_or(0),
            block_strings,
        }
    }

    /// A field or an item whose name or dash stands at `column`. The first line is not indented.
    pub(super) fn block_member(&self, name: Option<&str>, draft: &Draft, column: usize) -> String {
        let mut text = String::new();
        for line in draft.comment.iter().flat_map(|comment| comment.lines()) {
            text += format!("# {line}").trim_end();
            text += &new_line(column);
        }
        let after_dash = name.is_none();
        let value = self.block_value(draft, column, after_dash);
        match name {
            Some(name) => text + &self.string(name) + ":" + &value,
            None => text + "-" + &value,
        }
    }

    /// What follows the colon of a name at `column`, or a dash there.
    pub(super) fn block_value(&self, draft: &Draft, column: usize, after_dash: bool) -> String {
        if let Content::Scalar(Value::String(string)) = &draft.content
            && let Some(block) = self.block_string(string, column + self.step.len())
        {
            return block;
        }
        if draft.members().is_empty() {
            return format!(" {}", self.flow_value(draft, None));
        }
        if draft.is_compact {
            let line = self.flow_value(draft, None);
            if column + line.len() <= COMPACT_WIDTH_MAX && !line.contains("\\n") {
                return format!(" {line}");
            }
        }
        if after_dash {
            return format!(" {}", self.block_members(draft, column + DASH_WIDTH));
        }
        let is_list = matches!(draft.content, Content::List(_));
        let column = column + if is_list { self.list_step } else { self.step.len() };
        new_line(column) + &self.block_members(draft, column)
    }

    pub(super) fn block_members(&self, draft: &Draft, column: usize) -> String {
        let members = draft.members().into_iter();
        let members: Vec<_> =
            members.map(|(name, member)| self.block_member(name, member, column)).collect();
        members.join(&new_line(column))
    }

    /// The string as a block after `|`, with its lines at `column`. `None` if it needs quotes, or
    /// has only one line.
    fn block_string(&self, string: &str, column: usize) -> Option<String> {
        // Leading whitespace and empty lines at the end would need further indicators after `|`.
        let fits = self.block_strings
            && string.contains('\n')
            && !string.starts_with(char::is_whitespace)
            && !string.ends_with("\n\n")
            && !string.contains(|character| character != '\n' && needs_escape(character));
        if !fits {
            return None;
        }

        let mut text = if string.ends_with('\n') { " |" } else { " |-" }.to_owned();
        for line in string.lines() {
            text += &new_line(if line.is_empty() { 0 } else { column });
            text += line;
        }
        Some(text)
    }

    /// A field or an item in brackets. With the `indentation` of its line, it takes several lines.
    pub(super) fn flow_member(
        &self,
        name: Option<&str>,
        draft: &Draft,
        indentation: Option<&str>,
    ) -> String {
        let value = self.flow_value(draft, indentation);
        match name {
            Some(name) => format!("{}:{}{value}", self.string(name), self.space),
            None => value,
        }
    }

    /// A scalar, or a list or a map in brackets. With the `indentation` of its line, each member
    /// gets its own line. With `None`, all is on one line.
    pub(super) fn flow_value(&self, draft: &Draft, indentation: Option<&str>) -> String {
        let (open, close) = match &draft.content {
            Content::Scalar(Value::String(string)) => return self.string(string),
            Content::Scalar(scalar) => return scalar.to_string(),
            Content::List(_) => ('[', ']'),
            Content::Map(_) => ('{', '}'),
        };

        let inner = indentation.map(|outer| format!("{outer}{}", self.step));
        let members = draft.members().into_iter();
        let members: Vec<_> = members
            .map(|(name, member)| self.flow_member(name, member, inner.as_deref()))
            .collect();
        if members.is_empty() {
            return format!("{open}{close}");
        }

        if let (Some(outer), Some(inner)) = (indentation, inner) {
            let members = members.join(&format!(",\n{inner}"));
            return format!("{open}\n{inner}{members}\n{outer}{close}");
        }
        let padding = if open == '{' && !self.json { " " } else { "" };
        format!("{open}{padding}{}{padding}{close}", members.join(&format!(",{}", self.space)))
    }

    fn string(&self, string: &str) -> String {
        if !self.json && is_plain(string) { string.to_owned() } else { double_quoted(string) }
    }
}

/// A line break, and the indentation up to `column`.
pub(super) fn new_line(column: usize) -> String {
    format!("\n{}", " ".repeat(column))
}

/// A string that is valid in both YAML and JSON.
pub(crate) fn double_quoted(string: &str) -> String {
    let mut text = String::new();
    for character in Value::from(string).to_string().chars() {
        if needs_escape(character) {
            text += &format!("\\u{:04x}", u32::from(character));
        } else {
            text.push(character);
        }
    }
    text
}

pub(super) fn single_quoted(string: &str) -> Option<String> {
    (!string.contains(needs_escape)).then(|| format!("'{}'", string.replace('\'', "''")))
}

fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Whether every parser reads it as this string without quotes, also in brackets.
fn is_plain(string: &str) -> bool {
    let is_word = string
        .starts_with(|character: char| character.is_ascii_alphabetic() || character == '/')
        && !KEYWORDS.contains(&string.to_ascii_lowercase().as_str());
    let is_duration =
        string.starts_with(|character: char| character.is_ascii_digit()) && string.ends_with('s');
    (is_word || is_duration)
        && string
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || "_-./".contains(character))
}

/// How far the first value of this kind is indented below its name.
fn first_step(lines: Lines<'_>, root: &Syntax, kind: Kind) -> Option<usize> {
    let mut step = None;
    root.walk(&mut |parent| {
        if step.is_none() && parent.kind == Kind::Map(Layout::Block) {
            step = parent.children.iter().find(|child| child.value.kind == kind).map(|field| {
                lines.column(field.value.content.start).saturating_sub(lines.column(field.start))
            });
        }
    });
    step
}
