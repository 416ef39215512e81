//! Computes the byte replacements (*splices*) that change, add or remove a value in a YAML or JSON
//! text.
//!
//! In YAML's words, a *block* has its members on indented lines, and a *flow* has them in brackets.
//!
//! A *member* or `Child` is a field or a list item. A `Syntax` is a value's place in the text: its
//! `head` is where its anchor or content starts. A `Draft` is the value to write.

use std::ops::Range;

use serde_json::Value;

use super::draft::{Content, Draft};
use super::lines::Lines;
use super::render::{DASH_WIDTH, Style, double_quoted, new_line, single_quoted};
use super::syntax::{Child, Kind, Layout, Quotes, Syntax};

/// How our own comments begin. Only such a comment is deleted with the member below it.
const OWN_COMMENT: &str = "# Latchkey";

/// What becomes of a field or an item.
pub(super) enum Member<'a> {
    /// It stays, and its value may change.
    Kept {
        child: &'a Child,
        old: &'a Value,
        draft: &'a Draft,
    },
    /// A merge key (`<<`) that stays as it is written.
    Untouched(&'a Child),
    Removed(&'a Child),
    New {
        name: Option<&'a str>,
        draft: &'a Draft,
    },
}

/// Where a value stands.
#[derive(Clone, Copy)]
pub(super) enum Slot<'a> {
    Root,
    Block(&'a Child),
    Flow(&'a Child),
}

pub(super) struct Splices<'a> {
    lines: Lines<'a>,
    style: &'a Style,
    splices: Vec<(Range<usize>, String)>,
}

impl<'a> Member<'a> {
    pub(super) const fn stays(&self) -> bool {
        self.staying().is_some()
    }

    const fn staying(&self) -> Option<&'a Child> {
        match self {
            Self::Kept { child, .. } | Self::Untouched(child) => Some(child),
            Self::Removed(_) | Self::New { .. } => None,
        }
    }
}

impl<'a> Slot<'a> {
    pub(super) fn of(child: &'a Child, layout: Layout) -> Self {
        if layout == Layout::Block { Self::Block(child) } else { Self::Flow(child) }
    }
}

impl<'a> Splices<'a> {
    pub(super) const fn new(text: &'a str, style: &'a Style) -> Self {
        Self { lines: Lines(text), style, splices: Vec::new() }
    }

    /// The edited text. What is inserted at one position keeps its order.
    pub(super) fn finish(mut self) -> String {
        self.splices.sort_by_key(|(range, _)| (range.start, range.end));
        let mut edited = String::new();
        let mut copied = 0;
        for (range, text) in self.splices {
            edited += &self.lines.0[copied..range.start.max(copied)];
            // Some files mix LF and CRLF, so new text uses the line end of the line that it is in.
            let newline = self.lines.line_break(range.end).unwrap_or(self.style.newline);
            edited += &text.replace('\n', newline);
            copied = range.end.max(copied);
        }
        edited + &self.lines.0[copied..]
    }

    fn insert(&mut self, at: usize, text: String) {
        self.splices.push((at..at, text));
    }

    fn delete(&mut self, range: Range<usize>) {
        self.splices.push((range, String::new()));
    }

    /// Writes another value. Its anchor stays, and so does a comment at the end of the line.
    pub(super) fn replace(&mut self, old: &Syntax, slot: Slot<'_>, draft: &Draft) {
        let whole = old.head..old.content.end;
        let anchor =
            old.anchor.as_ref().map(|anchor| format!("{} ", anchor.text)).unwrap_or_default();

        if let Some(quoted) = quoted_like(old, draft) {
            return self.splices.push((whole, anchor + &quoted));
        }
        match slot {
            Slot::Root if old.kind == Kind::Map(Layout::Block) && !draft.members().is_empty() => {
                let text = self.style.block_members(draft, self.lines.column(old.content.start));
                self.splices.push((old.content.clone(), text));
            }
            Slot::Root => self.splices.push((whole, self.style.flow_value(draft, Some("")))),
            Slot::Block(child) => self.replace_in_block(child, draft),
            Slot::Flow(child) => {
                // The old value may be missing: `{ a }` needs a colon, and `{ a: }` needs a space.
                let sign = match (&child.name, child.after_sign) {
                    (Some(_), None) => ": ",
                    _ if whole.is_empty() => " ",
                    _ => "",
                };
                let value = self.style.flow_value(draft, self.own_indentation(child));
                self.splices.push((whole, format!("{sign}{anchor}{value}")));
            }
        }
    }

    fn replace_in_block(&mut self, child: &Child, draft: &Draft) {
        let old = &child.value;
        let column = self.lines.column(child.start);
        let is_item = child.name.is_none();
        // In `- &a name: x`, the anchor would belong to the name, so the members start below it.
        let after_dash = is_item && old.anchor.is_none();
        let anchor =
            old.anchor.as_ref().map(|anchor| format!(" {}", anchor.text)).unwrap_or_default();
        let value = if is_item && old.anchor.is_some() && !draft.members().is_empty() {
            new_line(column + DASH_WIDTH) + &self.style.block_members(draft, column + DASH_WIDTH)
        } else {
            self.style.block_value(draft, column, after_dash)
        };

        let (first_line, other_lines) = value.split_at(value.find('\n').unwrap_or(value.len()));
        let start = child.after_sign.unwrap_or(old.head);
        let line_end = self.lines.end(start);
        if old.head > line_end {
            // The old value starts below its name, where a comment may follow the name.
            self.insert(start, anchor + first_line);
            self.splices.push((line_end..self.lines.end(child.end()), other_lines.to_owned()));
        } else {
            self.splices.push((start..child.end(), anchor + first_line));
            self.insert(self.lines.end(child.end()), other_lines.to_owned());
        }
    }

    /// Writes the new members next to those that stay, and deletes the removed ones.
    pub(super) fn add_and_remove(
        &mut self,
        parent: &Syntax,
        layout: Layout,
        members: &[Member<'_>],
    ) {
        let Some(first) = members.iter().find_map(Member::staying) else { return };
        if members.iter().all(Member::stays) {
            return;
        }
        if layout == Layout::Block {
            self.add_and_remove_in_block(parent, first, members);
        } else {
            self.add_and_remove_in_flow(parent, first, members);
        }
    }

    /// Adds and removes the members of a block. `first` is the first member that stays.
    fn add_and_remove_in_block(&mut self, parent: &Syntax, first: &Child, members: &[Member<'_>]) {
        let column = self.lines.column(first.start);
        // In `- name: a`, the map begins on the line of its parent's dash. That line cannot be
        // deleted, and nothing can be inserted above it.
        let shares_line = !self.lines.follows_break(parent.content.start);

        let mut previous: Option<&Child> = None;
        for member in members {
            match member {
                Member::Kept { child, .. } | Member::Untouched(child) => previous = Some(child),
                Member::Removed(child) if shares_line && previous.is_none() => {
                    self.delete(
                        child.start..self.lines.after_whitespace(self.lines.end(child.end())),
                    );
                }
                Member::Removed(child) => self.delete_lines(child.start..child.end()),
                Member::New { name, draft } => {
                    let text = self.style.block_member(*name, draft, column);
                    let line_end = match previous {
                        Some(child) => Some(self.lines.below_comments(child.end(), column)),
                        None if shares_line => None,
                        None => self.lines.above_comments(parent.content.start),
                    };
                    match line_end {
                        Some(at) => self.insert(at, new_line(column) + &text),
                        None => self.insert(first.start, text + &new_line(column)),
                    }
                }
            }
        }
    }

    fn delete_lines(&mut self, content: Range<usize>) {
        let own_comment = self.lines.above_comments(content.start).filter(|above| {
            self.lines.0[*above..content.start].trim_start().starts_with(OWN_COMMENT)
        });
        let start = own_comment.or_else(|| self.lines.previous_end(content.start));
        self.delete(start.unwrap_or(content.start)..self.lines.end(content.end));
    }

    /// Adds and removes members in brackets. `first` is the first member that stays.
    ///
    /// Each member owns the comma after it. The last one has a comma only if the old last one had.
    fn add_and_remove_in_flow(&mut self, parent: &Syntax, first: &Child, members: &[Member<'_>]) {
        let trailing_comma =
            parent.children.last().is_some_and(|child| self.after_comma(child).is_some());
        let last = members.iter().rposition(|member| !matches!(member, Member::Removed(_)));

        let mut previous: Option<&Child> = None;
        for (index, member) in members.iter().enumerate() {
            let needs_comma = trailing_comma || Some(index) != last;
            match member {
                Member::Kept { child, .. } | Member::Untouched(child) => {
                    match self.after_comma(child) {
                        None if needs_comma => self.insert(child.end(), ",".to_owned()),
                        Some(after) if !needs_comma => self.delete(after - 1..after),
                        Some(_) | None => {}
                    }
                    previous = Some(child);
                }
                Member::Removed(child) => self.delete_in_flow(child, previous.is_some()),
                Member::New { name, draft } => {
                    let neighbor = previous.unwrap_or(first);
                    let text = self.style.flow_member(*name, draft, self.own_indentation(neighbor));
                    let gap = self.gap_next_to(neighbor);
                    let comma = if needs_comma { "," } else { "" };
                    match previous {
                        Some(previous) => {
                            self.insert(self.place_after(previous), format!("{gap}{text}{comma}"))
                        }
                        None => self.insert(first.start, format!("{text}{comma}{gap}")),
                    }
                }
            }
        }
    }

    /// What separates a new member in brackets from `neighbor`: a line break if `neighbor` starts
    /// its line, or else a space.
    fn gap_next_to(&self, neighbor: &Child) -> String {
        match self.own_indentation(neighbor) {
            Some(indentation) => format!("\n{indentation}"),
            None => self.style.space.to_owned(),
        }
    }

    /// Where a new member goes after `child` in brackets: after its comma, and after its comment if
    /// it has a line of its own.
    fn place_after(&self, child: &Child) -> usize {
        let at = self.after_comma(child).unwrap_or(child.end());
        let has_own_line = self.lines.follows_break(child.start) && self.lines.ends_line(at);
        if has_own_line { self.lines.end(at) } else { at }
    }

    /// Deletes a member with its comma, and with its line or the spaces on one side.
    /// `follows_member` says that a member before it stays.
    fn delete_in_flow(&mut self, child: &Child, follows_member: bool) {
        let end = self.after_comma(child).unwrap_or(child.end());
        let starts_line = self.lines.follows_break(child.start);
        if starts_line && self.lines.ends_line(end) {
            self.delete_lines(child.start..end);
        } else if follows_member && !starts_line {
            self.delete(self.lines.before_spaces(child.start)..end);
        } else if self.lines.ends_line(end) {
            self.delete(child.start..end);
        } else {
            self.delete(child.start..self.lines.after_spaces(end));
        }
    }

    fn after_comma(&self, child: &Child) -> Option<usize> {
        self.lines.after(child.end(), ',')
    }

    /// The indentation of a member that starts its line.
    fn own_indentation(&self, child: &Child) -> Option<&'a str> {
        self.lines.follows_break(child.start).then(|| self.lines.indentation(child.start))
    }
}

/// A new string of one line, in the quotes of the old one.
fn quoted_like(old: &Syntax, draft: &Draft) -> Option<String> {
    let Content::Scalar(Value::String(string)) = &draft.content else { return None };
    if old.kind == Kind::Scalar(Quotes::Single) {
        return single_quoted(string);
    }
    let fits = old.kind == Kind::Scalar(Quotes::Double) && !string.contains('\n');
    fits.then(|| double_quoted(string))
}
