//! Compares a YAML or JSON text with the value that it should get (a `Draft`), and decides which
//! values to keep, change, remove or add. `Splices` does the writing.
//!
//! A `Syntax` is a value's place in the text, and `old` is its parsed value. A *member* is a field
//! or a list item. YAML can reuse a value: `&a` sets an anchor, the alias `*a` repeats its value,
//! and `<<: *a` merges its fields into a map. If an anchor's value changes, each alias that must
//! not change with it is written out.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::draft::{Content, Draft};
use super::render::Style;
use super::splices::{Member, Slot, Splices};
use super::syntax::{AnchorId, Child, Kind, Layout, Syntax};

pub(super) struct Editor<'a> {
    splices: Splices<'a>,
    /// The anchors that got another value so far. An anchor that is gone has `None`.
    changed_anchors: BTreeMap<AnchorId, Option<Value>>,
}

impl<'a> Editor<'a> {
    /// Returns `text`, edited so that it has the value of `draft`.
    pub(super) fn edit(
        text: &'a str,
        style: &'a Style,
        root: &Syntax,
        old: &Value,
        draft: &Draft,
    ) -> String {
        let splices = Splices::new(text, style);
        let mut editor = Self { splices, changed_anchors: BTreeMap::new() };
        editor.edit_value(root, Slot::Root, old, draft);
        editor.splices.finish()
    }

    /// Gives one value in the text that of `draft`, in place if possible. Values are visited in the
    /// order of the text, so an anchor is settled before its aliases.
    fn edit_value(&mut self, syntax: &Syntax, slot: Slot<'_>, old: &Value, draft: &Draft) {
        let keeps_text = match (syntax.kind, &draft.content) {
            (Kind::Scalar(_), _) => draft.value() == *old,
            (Kind::Alias(anchor), _) => match self.changed_anchors.get(&anchor) {
                Some(new) => *new == Some(draft.value()),
                None => draft.value() == *old,
            },
            // A pair without braces, as in `[a: b]`, is kept or replaced as a whole.
            (Kind::Map(Layout::Pair), _) => {
                draft.value() == *old && !self.has_changed_alias(syntax)
            }
            (Kind::Map(layout), Content::Map(fields)) => {
                let members = self.fields(syntax, old, fields);
                self.edit_in_place(syntax, layout, &members)
            }
            (Kind::List(layout), Content::List(items)) => {
                self.edit_in_place(syntax, layout, &items_of(syntax, old, items))
            }
            (Kind::Map(_) | Kind::List(_), _) => false,
        };

        if !keeps_text {
            for child in &syntax.children {
                self.forget_anchors(child);
            }
            self.splices.replace(syntax, slot, draft);
        }

        if let Some(anchor) = &syntax.anchor {
            let new = draft.value();
            if new != *old {
                self.changed_anchors.insert(anchor.id, Some(new));
            }
        }
    }

    /// Edits a list or a map in place. Returns `false` if the caller has to replace it as a whole,
    /// because no old member stays next to which new ones could be written.
    fn edit_in_place(&mut self, syntax: &Syntax, layout: Layout, members: &[Member<'_>]) -> bool {
        if !members.iter().any(Member::stays) {
            return members.is_empty();
        }
        for member in members {
            match member {
                Member::Kept { child, old, draft } => {
                    self.edit_value(&child.value, Slot::of(child, layout), old, draft);
                }
                Member::Removed(child) => self.forget_anchors(child),
                Member::Untouched(_) | Member::New { .. } => {}
            }
        }
        self.splices.add_and_remove(syntax, layout, members);
        true
    }

    /// What becomes of each field of a map, in the order of the text, and then the new fields.
    fn fields<'m>(
        &self,
        syntax: &'m Syntax,
        old: &'m Value,
        wanted: &'m [(String, Draft)],
    ) -> Vec<Member<'m>> {
        let drafts: BTreeMap<&str, &Draft> =
            wanted.iter().map(|(name, draft)| (name.as_str(), draft)).collect();
        let own_fields = syntax.children.iter().filter(|child| !child.merges);
        let written: BTreeSet<&str> =
            own_fields.filter_map(|child| child.name.as_deref()).collect();
        // `<<` has to go if it could bring back a field that is not wanted.
        let merged = self.merged(syntax, old).filter(|merged| {
            let mut names = merged.keys().map(String::as_str).chain(written.iter().copied());
            names.all(|name| drafts.contains_key(name))
        });

        let mut members = Vec::new();
        for child in &syntax.children {
            let name = child.name.as_deref().unwrap_or_default();
            let member = if child.merges {
                if merged.is_some() { Member::Untouched(child) } else { Member::Removed(child) }
            } else if let Some(draft) = drafts.get(name) {
                Member::Kept { child, old: &old[name], draft }
            } else {
                Member::Removed(child)
            };
            members.push(member);
        }
        for (name, draft) in wanted.iter().filter(|(name, _)| !written.contains(name.as_str())) {
            let inherited = merged.as_ref().and_then(|merged| merged.get(name));
            if inherited != Some(&draft.value()) {
                members.push(Member::New { name: Some(name), draft });
            }
        }
        members
    }

    /// The fields that a map would have through `<<` after the changes. If no merged anchor has
    /// changed, these are all its old fields. `None` if it has no `<<`, or if we cannot tell.
    fn merged(&self, map: &Syntax, old: &Value) -> Option<Map<String, Value>> {
        let merges: Vec<&Child> = map.children.iter().filter(|child| child.merges).collect();
        if merges.is_empty() {
            return None;
        }
        if !merges.iter().any(|merge| self.has_changed_alias(&merge.value)) {
            return old.as_object().cloned();
        }
        // After a change, the result is known only for a single `<<: *anchor`.
        let [merge] = merges[..] else { return None };
        let Kind::Alias(anchor) = &merge.value.kind else { return None };
        self.changed_anchors.get(anchor)?.as_ref()?.as_object().cloned()
    }

    /// Whether the value contains an alias of an anchor that has changed or is gone.
    fn has_changed_alias(&self, syntax: &Syntax) -> bool {
        let mut found = false;
        syntax.walk(&mut |value| {
            found |=
                matches!(value.kind, Kind::Alias(id) if self.changed_anchors.contains_key(&id));
        });
        found
    }

    /// Marks the anchors within a removed member as gone.
    fn forget_anchors(&mut self, removed: &Child) {
        removed.value.walk(&mut |value| {
            if let Some(anchor) = &value.anchor {
                self.changed_anchors.insert(anchor.id, None);
            }
        });
    }
}

/// The old and the new items of a list, in order.
fn items_of<'m>(list: &'m Syntax, old: &'m Value, wanted: &'m [Draft]) -> Vec<Member<'m>> {
    let mut members = Vec::new();
    let mut next = 0;
    for draft in wanted {
        match draft.origin.filter(|index| (next..list.children.len()).contains(index)) {
            Some(index) => {
                members.extend(list.children[next..index].iter().map(Member::Removed));
                members.push(Member::Kept {
                    child: &list.children[index],
                    old: &old[index],
                    draft,
                });
                next = index + 1;
            }
            None => members.push(Member::New { name: None, draft }),
        }
    }
    members.extend(list.children[next..].iter().map(Member::Removed));
    members
}
