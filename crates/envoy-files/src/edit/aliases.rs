//! Writes a repeated value as a YAML alias, so that a user's edit of the original applies to both.

use super::BYTE_ORDER_MARK;
use super::lines::WHITESPACE;
use super::path::{Step, first_step};
use super::syntax::{Child, Kind, Layout, Syntax};
use crate::yaml::Yaml;

/// How the names of our anchors begin.
const OUR_ANCHOR: &str = "&latchkey_routes";

/// Returns `text` with the field `copy` as an alias of the field `original`, which has the same
/// value. `None` if that is impossible: JSON has no aliases, and an anchor must come first.
pub(crate) fn with_alias(text: &str, original: &str, copy: &str) -> Option<String> {
    let body = text.trim_start_matches(BYTE_ORDER_MARK);
    let root = Syntax::read(body).ok()?;
    let (original, copy) = (field_at(&root, original)?, field_at(&root, copy)?);
    if root.kind != Kind::Map(Layout::Block) || copy.start < original.end() {
        return None;
    }

    let written = followed(&root, &original.value)?.anchor.as_ref();
    let anchor = written.map_or_else(|| free_anchor(body), |anchor| anchor.text.clone());
    let mut edited = body.to_owned();
    edited.replace_range(copy.after_sign?..copy.end(), &format!(" *{}", &anchor[1..]));
    if written.is_none() {
        let after_colon = original.after_sign?;
        let space = if body[after_colon..].starts_with(WHITESPACE) { "" } else { " " };
        edited.insert_str(after_colon, &format!(" {anchor}{space}"));
    }

    let keeps_value = Yaml::read(&edited).ok()?.value == Yaml::read(body).ok()?.value;
    keeps_value.then(|| format!("{}{edited}", &text[..text.len() - body.len()]))
}

/// Returns `text` without those of our anchors that no alias uses.
pub(super) fn without_unused_anchors(mut text: String) -> String {
    if !text.contains(OUR_ANCHOR) {
        return text;
    }
    let Ok(root) = Syntax::read(&text) else { return text };

    let mut ours = Vec::new();
    root.walk(&mut |value| match (&value.anchor, value.kind) {
        (Some(anchor), _) if anchor.text.starts_with(OUR_ANCHOR) => {
            ours.push((anchor.id, value.head, format!(" {}", anchor.text)));
        }
        (_, Kind::Alias(used)) => ours.retain(|(id, ..)| *id != used),
        _ => {}
    });
    for (_, head, with_space) in ours.into_iter().rev() {
        let range = head.saturating_sub(1)..head + with_space.len() - 1;
        if text.get(range.clone()) == Some(&with_space) {
            text.replace_range(range, "");
        }
    }
    text
}

fn free_anchor(text: &str) -> String {
    let numbered = (2..).map(|number: usize| format!("{OUR_ANCHOR}_{number}"));
    let mut names = std::iter::once(OUR_ANCHOR.to_owned()).chain(numbered);
    names.find(|name| !text.contains(name)).unwrap_or_default()
}

/// The text of the field at `path`. The way there may lead through aliases and merged maps.
fn field_at<'s>(root: &'s Syntax, mut path: &str) -> Option<&'s Child> {
    let mut found: Option<&Child> = None;
    while !path.is_empty() {
        let members = members(root, found.map_or(root, |child| &child.value))?;
        let names: Vec<&str> = members.iter().filter_map(|child| child.name.as_deref()).collect();
        let (step, rest) = first_step(path, &names)?;
        found = Some(match step {
            Step::Item(index) => members.get(index)?,
            Step::Field(name) => members.iter().find(|child| child.name.as_ref() == Some(&name))?,
        });
        path = rest;
    }
    found
}

/// The items or fields of `value`. A map's own fields come before those that it merges.
fn members<'s>(root: &'s Syntax, value: &'s Syntax) -> Option<Vec<&'s Child>> {
    let (merges, mut all): (Vec<_>, Vec<_>) =
        followed(root, value)?.children.iter().partition(|child| child.merges);
    for merge in merges {
        let merged = members(root, &merge.value)?;
        if matches!(merge.value.kind, Kind::List(_)) {
            for map in merged {
                all.extend(members(root, &map.value)?);
            }
        } else {
            all.extend(merged);
        }
    }
    Some(all)
}

/// `value`, or its anchor's value if it is an alias.
fn followed<'s>(root: &'s Syntax, value: &'s Syntax) -> Option<&'s Syntax> {
    let Kind::Alias(id) = value.kind else { return Some(value) };
    let mut anchored = None;
    root.walk(&mut |other| {
        if other.anchor.as_ref().is_some_and(|anchor| anchor.id == id) {
            anchored = Some(other);
        }
    });
    anchored
}
