//! Applies edits to a parsed YAML or JSON document. The result is a `Draft`, in which list items
//! remember their old index, so that the editor can keep their text.

use serde_json::{Map, Value};

use super::change::{Action, Change};
use super::path::{Step, first_step};

/// New maps start with these fields, as Envoy's examples do. Other scalars follow, then the rest.
const FIRST_FIELDS: [&str; 7] =
    ["@type", "name", "key", "cluster_name", "match", "domains", "header"];

/// A value as it should be after the edits.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub(super) content: Content,
    /// A comment to write above it, if it is new.
    pub(super) comment: Option<String>,
    /// Whether it goes on one line, if it is new and short.
    pub(super) is_compact: bool,
    /// For an item of a list, its index before any change. `None` for a new item.
    pub(super) origin: Option<usize>,
}

#[derive(Clone, Debug)]
pub(super) enum Content {
    Scalar(Value),
    List(Vec<Draft>),
    Map(Vec<(String, Draft)>),
}

impl Draft {
    pub(super) fn new(value: &Value) -> Self {
        let content = if let Some(items) = value.as_array() {
            let item = |(index, item)| Self { origin: Some(index), ..Self::new(item) };
            Content::List(items.iter().enumerate().map(item).collect())
        } else if let Some(map) = value.as_object() {
            let fields = in_usual_order(map).map(|(name, value)| (name.clone(), Self::new(value)));
            Content::Map(fields.collect())
        } else {
            Content::Scalar(value.clone())
        };
        Self { content, comment: None, is_compact: false, origin: None }
    }

    pub(super) fn value(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(items) => items.iter().map(Self::value).collect(),
            Content::Map(fields) => {
                fields.iter().map(|(name, field)| (name.clone(), field.value())).collect()
            }
        }
    }

    /// The fields of a map with their names, or the items of a list.
    pub(super) fn members(&self) -> Vec<(Option<&str>, &Self)> {
        match &self.content {
            Content::Scalar(_) => Vec::new(),
            Content::List(items) => items.iter().map(|item| (None, item)).collect(),
            Content::Map(fields) => {
                fields.iter().map(|(name, field)| (Some(name.as_str()), field)).collect()
            }
        }
    }

    /// Applies one edit.
    ///
    /// # Errors
    /// Why the path does not fit the document.
    pub(super) fn change(&mut self, change: &Change) -> Result<(), &'static str> {
        self.change_at(&change.path, change)
    }

    /// Follows `path` from here, creating missing maps, and applies the edit at its end. Removing
    /// something that does not exist is no error.
    fn change_at(&mut self, path: &str, change: &Change) -> Result<(), &'static str> {
        if path.is_empty() {
            return self.change_here(change);
        }

        let names: Vec<&str> = match &self.content {
            Content::Map(fields) => fields.iter().map(|(name, _)| name.as_str()).collect(),
            Content::Scalar(_) | Content::List(_) => Vec::new(),
        };
        let (step, rest) = first_step(path, &names).ok_or("invalid path")?;
        let removes = change.action == Action::Remove;
        if self.is_null() && !removes {
            self.content = Content::Map(Vec::new());
        }

        match (&mut self.content, step) {
            (Content::Map(fields), Step::Field(name)) => {
                match fields.iter().position(|(existing, _)| *existing == name) {
                    Some(position) if removes && rest.is_empty() => drop(fields.remove(position)),
                    Some(position) => {
                        let (_, field) = &mut fields[position];
                        field.change_at(rest, change)?;
                    }
                    None if removes => {}
                    None => {
                        let mut field = Self::new(&Value::Null);
                        field.change_at(rest, change)?;
                        fields.push((name, field));
                    }
                }
                Ok(())
            }
            (Content::List(items), Step::Item(index)) => {
                // Most items are still at their old index.
                let is_wanted = |item: &Self| item.origin == Some(index);
                let unmoved = items.get(index).is_some_and(is_wanted).then_some(index);
                match unmoved.or_else(|| items.iter().position(is_wanted)) {
                    Some(position) if removes && rest.is_empty() => drop(items.remove(position)),
                    Some(position) => items[position].change_at(rest, change)?,
                    None if removes => {}
                    None => return Err("the list has no such item"),
                }
                Ok(())
            }
            _ if removes => Ok(()),
            (_, Step::Field(_)) => Err("expected a map on the way to this field"),
            (_, Step::Item(_)) => Err("expected a list on the way to this field"),
        }
    }

    fn change_here(&mut self, change: &Change) -> Result<(), &'static str> {
        match &change.action {
            Action::Set(value) => {
                self.assign(value);
                self.comment.clone_from(&change.comment);
                self.set_compact(change.is_compact);
            }
            Action::Insert { before, item } => {
                if self.is_null() {
                    self.content = Content::List(Vec::new());
                }
                let Content::List(items) = &mut self.content else { return Err("expected a list") };
                let next = before.and_then(|index| {
                    items.iter().position(|item| item.origin.is_some_and(|origin| origin >= index))
                });
                let mut item = Self { comment: change.comment.clone(), ..Self::new(item) };
                item.set_compact(change.is_compact);
                // A later change can add a field with a comment, for which brackets have no room.
                item.is_compact = false;
                items.insert(next.unwrap_or(items.len()), item);
            }
            Action::Remove => return Err("cannot remove the whole document"),
        }
        Ok(())
    }

    fn set_compact(&mut self, is_compact: bool) {
        self.is_compact = is_compact;
        match &mut self.content {
            Content::Scalar(_) => {}
            Content::List(items) => items.iter_mut().for_each(|item| item.set_compact(is_compact)),
            Content::Map(fields) => {
                fields.iter_mut().for_each(|(_, it)| it.set_compact(is_compact))
            }
        }
    }

    /// Changes this draft into `value`. List items that stay keep their origin, and so their text.
    fn assign(&mut self, value: &Value) {
        match (&mut self.content, value) {
            (Content::Map(fields), Value::Object(wanted)) => {
                fields.retain(|(name, _)| wanted.contains_key(name));
                for (name, wanted) in in_usual_order(wanted) {
                    match fields.iter_mut().find(|(existing, _)| existing == name) {
                        Some((_, field)) => field.assign(wanted),
                        None => fields.push((name.clone(), Self::new(wanted))),
                    }
                }
            }
            (Content::List(items), Value::Array(wanted)) => assign_items(items, wanted),
            (content, _) => *content = Self::new(value).content,
        }
    }

    const fn is_null(&self) -> bool {
        matches!(self.content, Content::Scalar(Value::Null))
    }
}

fn in_usual_order(map: &Map<String, Value>) -> impl Iterator<Item = (&String, &Value)> {
    let mut fields: Vec<_> = map.iter().collect();
    fields.sort_by_key(|(name, value)| {
        let rank = FIRST_FIELDS.iter().position(|first| first == name);
        (rank.unwrap_or(FIRST_FIELDS.len()), value.is_array() || value.is_object())
    });
    fields.into_iter()
}

/// Keeps the items that are still wanted. Others are changed into the new items at their place.
fn assign_items(items: &mut Vec<Draft>, wanted: &[Value]) {
    let old = std::mem::take(items);
    let old_values: Vec<Value> = old.iter().map(Draft::value).collect();
    // `next` is the first old item that has been neither used nor skipped.
    // From `[a, b, c]` to `[a, x, c]`, `b` is changed into `x`.
    // From `[a, b, c]` to `[a, x, b, c]`, `x` is new, because `b` is still wanted.
    let mut next = 0;
    for (index, value) in wanted.iter().enumerate() {
        if let Some(skipped) = old_values[next..].iter().position(|old| old == value) {
            items.push(old[next + skipped].clone());
            next += skipped + 1;
        } else if old_values.get(next).is_some_and(|old| !wanted[index..].contains(old)) {
            let mut item = old[next].clone();
            item.assign(value);
            items.push(item);
            next += 1;
        } else {
            items.push(Draft::new(value));
        }
    }
}
