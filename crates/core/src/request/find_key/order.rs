//! Finds the order that a request pays under a rule with `once_per`, and says how requests for one
//! order are compared.
//!
//! Such a rule lets each order be paid once, whatever key a request has. It names the *parts* of a
//! request that make the order's id, such as a header or a body field.

use latchkey_basics::sort::sort;

use super::label::one_line;
use super::{Field, Reading, Request, Spelling};
use crate::config::{KeyRule, OncePer, Part};
use crate::fingerprint::{BodyMode, Format, Recipe, Secret};
use crate::key::{FieldError, KeyError, placeholder};
use crate::record::order::{OrderDigest, is_uuid};

/// The id of the order that a request pays: one value for each part of `once_per`. A number is read
/// as text, so `1001` equals `"1001"`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order(Vec<Vec<u8>>);

/// Why the order id cannot be read from a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// The request lacks this part of the order id.
    #[error("the request lacks it")]
    Missing(Part),
    /// This part of the order id has a placeholder, such as `undefined`.
    #[error("`{1}` is a placeholder, which different orders would share")]
    Placeholder(Part, &'static str),
    /// This part of the order id is invalid or ambiguous, so servers could read it differently.
    #[error("{1}")]
    Unreadable(Part, KeyError),
}

impl OrderError {
    /// The part of `once_per` that the error is about.
    #[must_use]
    pub const fn part(&self) -> &Part {
        let (Self::Missing(part) | Self::Placeholder(part, _) | Self::Unreadable(part, _)) = self;
        part
    }
}

impl Order {
    /// The digest of the order id, within the group of orders that the rule's `orders` setting
    /// names.
    #[must_use]
    pub fn digest(&self, orders: Option<&str>) -> OrderDigest {
        OrderDigest::new(orders, &self.0)
    }

    /// The order's digest with each UUID in lower case, as RFC 9562 §4 prints them. `None` if that
    /// changes nothing.
    #[must_use]
    pub fn lower_case_digest(&self, orders: Option<&str>) -> Option<OrderDigest> {
        if !self.0.iter().any(|value| is_uuid_with_capitals(value)) {
            return None;
        }

        let mut lower_case = self.clone();
        for value in &mut lower_case.0 {
            if is_uuid_with_capitals(value) {
                value.make_ascii_lowercase();
            }
        }
        Some(lower_case.digest(orders))
    }

    /// The order id as one line of text, by which operators can search.
    #[must_use]
    pub fn label(&self) -> String {
        if let [only] = self.0.as_slice() {
            return one_line(only);
        }
        let values: Vec<_> = self.0.iter().map(|value| one_line(value)).collect();
        one_line(values.join(" ").as_bytes())
    }

    /// The order id as one line of text for operators, with each credential among `parts` replaced
    /// by its keyed digest.
    #[must_use]
    pub fn masked_label(&self, parts: &[Part], secret: &Secret) -> String {
        let mut shown = Vec::with_capacity(self.0.len());
        for (value, part) in self.0.iter().zip(parts) {
            if part.is_credential() {
                shown.push(secret.mask(value).into_bytes());
            } else {
                shown.push(value.clone());
            }
        }
        Self(shown).label()
    }
}

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// Reads the id of the order that the request pays.
    ///
    /// # Errors
    /// If a part has no value, or one that servers could read differently.
    pub fn order(&self, rule: &OncePer) -> Result<Order, OrderError> {
        self.order_spelled(rule, Spelling::Preferred)
    }

    /// [`Self::order`], with this `spelling` of cookies.
    ///
    /// # Errors
    /// As [`Self::order`].
    pub fn order_spelled(&self, rule: &OncePer, spelling: Spelling) -> Result<Order, OrderError> {
        let paths: Vec<_> = rule.parts.iter().filter_map(Part::path).collect();
        let (fields, reading) = if paths.is_empty() {
            (Vec::new(), Reading::Complete)
        } else {
            self.with_body(|body| {
                let fields = body.read(&paths);
                (fields.values, fields.reading)
            })
        };

        // `fields` has one value for each part that is a body field, in the order of the parts.
        let mut fields = fields.into_iter();
        let mut values = Vec::new();
        for part in &rule.parts {
            let next_field = if part.path().is_some() { fields.next() } else { None };
            let field = usable_field(next_field, reading, rule)
                .map_err(|error| OrderError::Unreadable(part.clone(), error.into()))?;
            values.push(self.order_value(part, &field, spelling)?);
        }

        Ok(Order(values))
    }

    /// The value of one `part` of an order id. `field` is used only if `part` is a body field.
    fn order_value(
        &self,
        part: &Part,
        field: &Field,
        spelling: Spelling,
    ) -> Result<Vec<u8>, OrderError> {
        let value = match self.value(part, field, self.body, spelling) {
            Some(Ok(value)) => value,
            Some(Err(error)) => return Err(OrderError::Unreadable(part.clone(), error)),
            None => return Err(OrderError::Missing(part.clone())),
        };

        let value = value.trim_ascii();
        if value.is_empty() {
            return Err(OrderError::Missing(part.clone()));
        }
        if let Some(placeholder) = std::str::from_utf8(value).ok().and_then(placeholder) {
            return Err(OrderError::Placeholder(part.clone(), placeholder));
        }
        Ok(value.to_vec())
    }
}

/// The body's `field` for one part of an order id, given how the `reading` of the body has ended.
/// `field` is `None` for a part that is not in the body.
fn usable_field(
    field: Option<Field>,
    reading: Reading,
    rule: &OncePer,
) -> Result<Field, FieldError> {
    let Some(field) = field else { return Ok(Field::Missing) };
    if let Reading::Unreadable(error) = reading {
        return Err(error);
    }
    // `true` or `false` alone cannot name an order.
    if matches!(field, Field::Flag(_)) && rule.parts.len() == 1 {
        return Err(FieldError::Invalid);
    }
    let has_fields = reading == Reading::Complete;
    Ok(if has_fields { field } else { Field::Missing })
}

impl KeyRule {
    /// The fingerprint settings in `recipe`, changed to ignore the idempotency key. Then two
    /// browser tabs with different keys send the same request. `None` if `recipe` ignores the key
    /// already. A composite key stays in the fingerprint, because one of its parts may be the
    /// amount.
    #[must_use]
    pub fn left_out_of(&self, recipe: &Recipe) -> Option<Recipe> {
        if recipe.body == BodyMode::Ignore {
            return None;
        }
        let is_only_in_headers = self.body.is_none() && self.forms.is_empty();
        if is_only_in_headers && !recipe.headers.iter().any(|name| self.headers.contains(name)) {
            return None;
        }

        let mut without = recipe.clone();
        without.headers.retain(|name| !self.headers.contains(name));

        let in_body = self.body.clone().map(Part::Field);
        let single_parts = self.forms.iter().filter(|form| form.len() == 1).flatten();
        for part in single_parts.chain(&in_body) {
            exclude(part, &mut without);
        }

        sort(&mut without.body_exclude);
        sort(&mut without.normalize);
        without.normalize.dedup();
        (without != *recipe).then_some(without)
    }
}

/// Makes the fingerprint settings in `recipe` ignore `part`, if they can.
fn exclude(part: &Part, recipe: &mut Recipe) {
    match part {
        Part::Header(name) => recipe.headers.retain(|header| header != name),
        Part::Query(name) if !recipe.query_exclude.contains(name) => {
            recipe.query_exclude.push(name.clone());
        }
        Part::Field(path) if !recipe.body_exclude.contains(&path.join(".")) => {
            recipe.body_exclude.push(path.join("."));
            // Excluding a field needs a parsed body, so turn parsing on.
            recipe.normalize.extend([Format::Multipart, Format::Form]);
            if recipe.body == BodyMode::Raw {
                recipe.body = BodyMode::Json;
            }
        }
        Part::Cookie(_) | Part::Path(_) | Part::Query(_) | Part::Field(_) | Part::Body => {}
    }
}

fn is_uuid_with_capitals(value: &[u8]) -> bool {
    is_uuid(value) && value.iter().any(u8::is_ascii_uppercase)
}
