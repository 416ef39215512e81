//! Finds a request's session cookie or token, under a rule with `one_at_a_time`.

use super::{Field, Found, Reading, Request};
use crate::config::{KeyRule, Part};
use crate::hex;
use crate::key::{KEY_LENGTH_MAX_BYTES, KeyError, checked, placeholder};
use crate::record::order::OrderDigest;

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The key for the request's session cookie or token. It is a digest, so a cookie can have any
    /// length and any bytes.
    pub(super) fn session(&self, rule: &KeyRule) -> Result<Option<Found>, KeyError> {
        let Some(part) = rule.forms.iter().flatten().next() else { return Ok(None) };
        let mut values = self.head_values(part);
        if let Part::Cookie(_) = part {
            // Percent-decode the cookie's values, as Express and PHP do.
            for value in &mut values {
                *value = percent_encoding::percent_decode(value).collect();
            }
        }
        if let Some(path) = part.path() {
            let (field, reading) = self.with_body(|body| {
                let mut fields = body.read(&[path]);
                (fields.values.pop().unwrap_or(Field::Missing), fields.reading)
            });
            if let Reading::Unreadable(error) = reading {
                return Err(error.into());
            }
            values.extend(self.value(part, &field, self.body).transpose()?.map(Vec::from));
        }
        // Ignore placeholders such as `Bearer null` and PHP's `deleted`. All visitors who send one
        // would share a session, and get each other's cookies.
        values.retain(|value| {
            let text = String::from_utf8_lossy(value);
            let token = text.strip_prefix("Bearer").unwrap_or(&text).trim();
            !matches!(token, "" | "deleted") && placeholder(token).is_none()
        });
        if values.is_empty() {
            return Ok(None);
        }
        let OrderDigest(digest) = OrderDigest::new(Some("one at a time"), &values);
        Ok(Some(Found::alone(checked(hex::encode(&digest), KEY_LENGTH_MAX_BYTES)?)))
    }
}
