//! Finds values in a YAML text, and compares how two texts write the same value (its *spelling*,
//! such as an alias). So `envoy-config --remove` can restore what the user wrote.

use std::ops::Range;

use super::BYTE_ORDER_MARK;
use super::lines::Lines;
use super::path::Step;
use super::syntax::{Child, Kind, Layout, Quotes, Syntax};
use crate::yaml::Yaml;

/// Where a string stands in a text.
pub(crate) struct StringPlace {
    /// With its quotes, or with the header of its block.
    pub(crate) range: Range<usize>,
    /// Whether it is a block after `|`, whose lines are those of the string.
    pub(crate) is_literal: bool,
}

/// The text of a field or an item.
pub(crate) struct Spelling {
    pub(crate) steps: Vec<Step>,
    pub(crate) text: String,
}

/// A value with the text that belongs to it: its name or dash, and a comment on its last line.
struct Piece<'a> {
    text: &'a str,
    syntax: &'a Syntax,
    range: Range<usize>,
}

/// Finds the scalar at the path `steps`. `Yaml::read` must have accepted the text.
pub(crate) fn string_at(text: &str, steps: &[Step]) -> Option<StringPlace> {
    let body = text.trim_start_matches(BYTE_ORDER_MARK);
    let root = Syntax::read(body).ok()?;
    let mark = text.len() - body.len();

    let Syntax { kind, content, .. } = Piece::whole(body, &root).at(steps)?.syntax;
    let Kind::Scalar(quotes) = kind else { return None };
    let range = content.start + mark..content.end + mark;
    Some(StringPlace { range, is_literal: *quotes == Quotes::Literal })
}

/// The smallest pieces of `wanted` that `text` spells in another way. Both have the same value.
pub(crate) fn spellings(text: &str, wanted: &str) -> Vec<Spelling> {
    let [text, wanted] = [text, wanted].map(|text| text.trim_start_matches(BYTE_ORDER_MARK));
    let mut found = Vec::new();
    if let (Ok(one), Ok(other)) = (Syntax::read(text), Syntax::read(wanted)) {
        compare(&Piece::whole(text, &one), &Piece::whole(wanted, &other), &[], &mut found);
    }
    if has_only_crlf(wanted) {
        for spelling in &mut found {
            spelling.text = spelling.text.replace("\r\n", "\n");
        }
    }
    found
}

/// The text with this spelling, unless that would change a value or lose a comment.
pub(crate) fn respell(text: &str, spelling: &Spelling) -> Option<String> {
    let body = text.trim_start_matches(BYTE_ORDER_MARK);
    let root = Syntax::read(body).ok()?;
    let range = Piece::whole(body, &root).at(&spelling.steps)?.range;
    let comments = body[range.clone()].lines().filter_map(|line| line.split_once("# "));
    let mut comments = comments.map(|(_, comment)| comment);
    // Our own comments begin with "Latchkey", and may be lost.
    if !comments.all(|comment| comment.starts_with("Latchkey") || spelling.text.contains(comment)) {
        return None;
    }

    let mark = text.len() - body.len();
    let own = spelling.text.replace('\n', if has_only_crlf(text) { "\r\n" } else { "\n" });
    let new = [&text[..range.start + mark], &own, &text[range.end + mark..]].concat();

    let keeps_value = Yaml::read(&new).ok()?.value == Yaml::read(text).ok()?.value;
    keeps_value.then_some(new)
}

/// Whether all lines end with CRLF. A spelling from such a file is kept with LF, because Git may
/// convert the file's line ends before the spelling is restored.
fn has_only_crlf(text: &str) -> bool {
    text.contains('\n') && text.matches('\n').count() == text.matches("\r\n").count()
}

/// Adds to `found` the smallest pieces of `wanted` that differ from those of `piece`. If the two
/// differ in their members' names or between their members, that is all of `wanted`.
fn compare(piece: &Piece<'_>, wanted: &Piece<'_>, steps: &[Step], found: &mut Vec<Spelling>) {
    if piece.own_text() == wanted.own_text() {
        return;
    }

    let members = piece.members();
    let wanted_members = wanted.members();
    let has_same_names =
        members.iter().map(|(step, _)| step).eq(wanted_members.iter().map(|(step, _)| step));
    if !has_same_names || piece.gaps(&members) != wanted.gaps(&wanted_members) {
        found.push(Spelling { steps: steps.to_vec(), text: wanted.own_text().to_owned() });
        return;
    }
    for ((step, member), (_, wanted)) in members.into_iter().zip(wanted_members) {
        compare(&member, &wanted, &[steps, &[step]].concat(), found);
    }
}

impl<'a> Piece<'a> {
    const fn whole(text: &'a str, syntax: &'a Syntax) -> Self {
        Self { text, syntax, range: 0..text.len() }
    }

    fn own_text(&self) -> &'a str {
        &self.text[self.range.clone()]
    }

    fn at(self, steps: &[Step]) -> Option<Self> {
        steps.iter().try_fold(self, |piece, step| {
            piece.members().into_iter().find(|(own, _)| own == step).map(|(_, member)| member)
        })
    }

    fn members(&self) -> Vec<(Step, Self)> {
        let is_block =
            matches!(self.syntax.kind, Kind::Map(Layout::Block) | Kind::List(Layout::Block));
        let member = |(index, child): (usize, &'a Child)| {
            let end = if is_block { Lines(self.text).end(child.end()) } else { child.end() };
            let piece = Self { text: self.text, syntax: &child.value, range: child.start..end };
            (child.name.clone().map_or(Step::Item(index), Step::Field), piece)
        };
        self.syntax.children.iter().enumerate().map(member).collect()
    }

    /// Its text before, between and after its members.
    fn gaps(&self, members: &[(Step, Self)]) -> Vec<Option<&'a str>> {
        let mut gaps = Vec::new();
        let mut start = self.range.start;
        for (_, member) in members {
            gaps.push(self.text.get(start..member.range.start));
            start = member.range.end;
        }
        gaps.push(self.text.get(start..self.range.end));
        gaps
    }
}
