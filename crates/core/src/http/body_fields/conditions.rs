//! Reads the body fields that a rule's conditions test: in a JSON response, and in each request of
//! a batch.
//!
//! A *batch* is a JSON array of requests, as in JSON-RPC. A *path* names a field by its steps:
//! `["order", "id"]` for `order.id`. Results have one value for each path.

use serde_json::value::RawValue;

use super::field::{Field, INVALID};
use super::{Body, Fields, decode, form, json};
use crate::fingerprint::multipart::HeaderValue;

impl Body<'_> {
    /// The fields of a response. `None` unless it is one whole JSON document, whatever its content
    /// type says.
    pub(crate) fn read_json(self, paths: &[&[String]]) -> Option<Vec<Field>> {
        let content = decode::decompress(self.codings, self.bytes).ok()?;
        if content.len() > decode::INFLATED_BYTES_MAX {
            return None;
        }

        let decoding = self.decoding.for_type(&HeaderValue::parse(self.content_type));
        let text = decoding.text(&content);
        let mut parsed = json::read(text.as_bytes(), paths);
        if !parsed.is_valid || is_batch(text.as_bytes(), paths) {
            return None;
        }

        // Unlike a key, a condition can test an object or an array under a name with a dot, as
        // `a.b` in `{"a.b": [1]}`. `merge` leaves those out, so add them where it found nothing.
        let dotted_objects = std::mem::take(&mut parsed.dotted_objects);
        let mut fields = parsed.merge().values;
        for (index, object) in dotted_objects {
            if let Some(field) = fields.get_mut(index)
                && matches!(*field, Field::Missing | INVALID)
            {
                *field = object;
            }
        }
        decoding.check(&mut fields);
        Some(fields)
    }

    /// Whether the body begins like JSON. Many servers read that whatever the content type says.
    pub(crate) fn looks_like_json(self) -> bool {
        json::is_likely(self.bytes)
    }
}

impl Fields<'_> {
    /// All values of a form's field that comes several times.
    pub(crate) fn repeated(&self, content_type: &[u8], path: &[String]) -> Vec<String> {
        form::values(&HeaderValue::parse(content_type), &self.content, self.decoding, path)
    }

    /// Whether the body is a batch: a JSON array, although the field `paths` expect a single
    /// object.
    pub(crate) fn is_batch(&self, paths: &[&[String]]) -> bool {
        is_batch(self.decoding.text(&self.content).as_bytes(), paths)
    }

    /// The values at `paths` in each element of a JSON array that is cut off, including the element
    /// with the cut. `[{"op":"get"},{"op":"pay","amo` has two elements.
    pub(crate) fn of_cut_batch(&self, paths: &[&[String]]) -> Vec<Vec<Field>> {
        let text = self.decoding.text(&self.content);
        let mut rest = text.as_bytes();
        let mut members = Vec::new();

        // No parser accepts the cut array, so read one element after each `[` or `,`.
        while let [b'[' | b',', next @ ..] = rest.trim_ascii_start()
            && members.len() < json::ITEMS_MAX
        {
            let mut values = serde_json::Deserializer::from_slice(next).into_iter::<&RawValue>();
            let end = match values.next() {
                Some(Ok(_)) => values.byte_offset(),
                // This element has the cut. Take all the rest: its fields before the cut count.
                Some(Err(_)) | None => next.len(),
            };
            let (member, after) = next.split_at_checked(end).unwrap_or_default();
            members.push(self.values_of(member, paths));
            rest = after;
        }

        members
    }

    /// The values at `paths` in each element of a JSON array body. `None` if the array is invalid
    /// or too long.
    pub(crate) fn of_batch(&self, paths: &[&[String]]) -> Option<Vec<Vec<Field>>> {
        let text = self.decoding.text(&self.content);
        let members: Vec<&RawValue> = serde_json::from_slice(text.as_bytes()).ok()?;
        if members.len() > json::ITEMS_MAX {
            return None;
        }

        Some(members.iter().map(|member| self.values_of(member.get().as_bytes(), paths)).collect())
    }

    fn values_of(&self, member: &[u8], paths: &[&[String]]) -> Vec<Field> {
        let mut values = json::read(member, paths).merge().values;
        self.decoding.check(&mut values);
        values
    }
}

/// Whether `text` begins like an array with items. A path such as `0.id` expects an array, so for
/// such a rule an array is no batch.
fn is_batch(text: &[u8], paths: &[&[String]]) -> bool {
    let starts_with_index =
        |path: &&[String]| path.first().is_some_and(|step| step.parse::<usize>().is_ok());
    json::has_items(text) && !paths.iter().any(starts_with_index)
}
