//! The keys that earlier releases read from a request.
//!
//! 0.2.0 identified a webhook event by its id alone, which a sender's `first_id` names. 0.3.0 could
//! parse fewer bodies, and then used the rule's `key.fallback`.

use crate::http::body_fields::{Body, FORM, Field, Fields, Reading, json, values_named};
use crate::http::syntax::is_media_type;
use crate::key::KeyError;
use crate::request::find_key::Found;

impl Found {
    /// The keys that earlier releases read from this request, where they differ from the current
    /// key.
    #[must_use]
    pub fn former_names(&self) -> Vec<Self> {
        let as_of_0_3 = self.former.as_deref().cloned();
        let as_of_0_2 = self.with_one_part();
        as_of_0_3.into_iter().chain(as_of_0_2).collect()
    }

    /// The key as 0.2.0 stored it, if that was by the last part alone.
    fn with_one_part(&self) -> Option<Self> {
        self.had_one_part.then(|| Self::alone(self.key.clone()))
    }

    /// Whether both keys have the same name in the store.
    fn has_name_of(&self, other: &Self) -> bool {
        self.key == other.key && self.within == other.within
    }

    /// The key of a request in which today's parser has found `today`, and that of 0.3.0 has found
    /// `former`.
    pub(in crate::request) fn with_former(
        today: Result<Option<Self>, KeyError>,
        former: Self,
    ) -> Self {
        match today {
            Ok(Some(today)) if !today.has_name_of(&former) => {
                Self { former: Some(Box::new(former)), ..today }
            }
            // Both parsers agree, or only the old one finds a key. A request that 0.3.0 accepted
            // then keeps its key.
            Ok(_) | Err(_) => former,
        }
    }
}

impl<'a> Body<'a> {
    /// Reads the fields as 0.3.0 did: only JSON and flat forms in UTF-8. Needed to find the keys
    /// that 0.3.0 stored.
    pub(crate) fn read_plain(self, paths: &[&[String]]) -> Fields<'a> {
        let mut fields = self.without_fields(paths, Reading::Complete);

        if is_media_type(self.content_type, FORM) {
            for (path, field) in paths.iter().zip(&mut fields.values) {
                for value in values_named(self.bytes, &path.join(".")) {
                    field.add(Field::Text(String::from_utf8_lossy(&value).into_owned()));
                }
            }
            if self.is_form(self.bytes, &fields.values) {
                return fields;
            }
        }

        let json::Parsed { nested: values, is_valid, .. } = json::read(self.bytes, paths);
        let reading = if is_valid { Reading::Complete } else { Reading::OtherFormat };
        Fields { values, reading, ..fields }
    }
}
