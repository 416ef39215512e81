//! A condition on a request or a response: the values that its headers, body fields and other parts
//! must all match.
//!
//! Values are compared as text, because headers, queries and forms have no types. So `7` fits
//! `"7"`.

use memchr::memmem;
use serde_json::Value;

use super::body_fields::Field;
use super::part::{FORMS, Part};
use crate::bounds::{CHOICES_MAX, PARTS_MAX, STATUS_MAX, STATUS_MIN};
use crate::key::FieldError;

const INVALID_CHOICE: &str = "is invalid. Use a text, a number, `true` or `false`, a list of \
                              these, {\"prefix\": \"…\"}, {\"contains\": \"…\"} or {\"present\": \
                              true}";

const INVALID_PATH: &str = "write names and indexes with dots between them, such as \
                            `body:errors.0.code`";

/// What is wrong with a value in a rule.
#[derive(Debug)]
pub(crate) struct Mistake {
    /// If the invalid value is a condition: the name of its member that has the mistake.
    pub(crate) member: Option<String>,
    pub(crate) reason: String,
}

impl From<String> for Mistake {
    fn from(reason: String) -> Self {
        Self { member: None, reason }
    }
}

/// What a request or a response must have to match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The HTTP statuses that the condition accepts in a response. Empty if it names none.
    pub statuses: Vec<u16>,
    /// The message's parts to test, such as headers or body fields. Each must have one of its
    /// accepted values.
    pub parts: Vec<(Part, Vec<Choice>)>,
}

/// One value that a rule's condition accepts for a message part, such as a header or a body field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// Matches exactly this text. A boolean's text is `true` or `false`.
    Text(String),
    /// Matches this number, also with zeros at the end of its fraction.
    Number(String),
    /// Matches any text with this prefix.
    Prefix(String),
    /// Matches any text that has this text in it, and any list with such a text.
    Contains(String),
    /// Whether the tested header, field or parameter must be present or absent. Null and `[]` count
    /// as absent.
    Present(bool),
}

/// Whether a body matches a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fit {
    No,
    /// It is unknown whether the body matches, because a tested field is ambiguous, or too deep to
    /// compare.
    Unreadable,
    Yes,
}

/// The kind of HTTP message that a condition tests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Message {
    Request,
    Response,
}

impl Condition {
    /// Reads a condition on a request.
    pub(crate) fn on_request(written: &Value) -> Result<Self, Mistake> {
        Self::parse(written, Message::Request)
    }

    /// Reads a condition on a response.
    pub(crate) fn on_response(written: &Value) -> Result<Self, Mistake> {
        Self::parse(written, Message::Response)
    }

    fn parse(written: &Value, message: Message) -> Result<Self, Mistake> {
        let members = match written.as_object() {
            Some(members) if (1..=PARTS_MAX).contains(&members.len()) => members,
            Some(_) | None => {
                let reason = format!(
                    "must be an object with 1 to {PARTS_MAX} parts, such as \
                     {{ \"body:type\": \"order\" }}"
                );
                return Err(reason.into());
            }
        };

        let mut condition = Self::default();
        for (name, value) in members {
            let added = match name.as_str() {
                "status" => condition.set_statuses(value, message),
                name => condition.add_part(name, value, message),
            };
            if let Err(reason) = added {
                return Err(Mistake { member: Some(name.escape_debug().to_string()), reason });
            }
        }
        Ok(condition)
    }

    fn set_statuses(&mut self, value: &Value, message: Message) -> Result<(), String> {
        if message == Message::Request {
            return Err("is a part of a response. Remove it".to_owned());
        }

        self.statuses = written_choices(value)?.iter().map(status).collect::<Result<_, _>>()?;
        Ok(())
    }

    fn add_part(&mut self, name: &str, value: &Value, message: Message) -> Result<(), String> {
        if !name.contains(':') {
            return Err(format!("unknown field. Use a part: {FORMS}"));
        }

        let part: Part = name.parse()?;
        if message == Message::Response {
            check_part_of_response(&part)?;
        }
        if let Some(path) = part.path()
            && path.iter().any(|step| matches!(step.as_str(), "" | "*"))
        {
            return Err(INVALID_PATH.to_owned());
        }

        let choices: Option<_> = written_choices(value)?.iter().map(Choice::parse).collect();
        self.parts.push((part, choices.ok_or(INVALID_CHOICE)?));
        Ok(())
    }

    /// The paths of the fields that the condition reads.
    pub fn fields(&self) -> impl Iterator<Item = &[String]> {
        self.parts.iter().filter_map(|(part, _)| part.path())
    }

    /// Whether the condition's parts outside the body, such as headers, all match. `values` gives
    /// the message's values for a part, and `fits` compares one of them with the part's choices. If
    /// a part has several values, one match is enough.
    pub(crate) fn fits_head<'a, V>(
        &'a self,
        values: impl Fn(&'a Part) -> Vec<V>,
        fits: impl Fn(&Part, &[Choice], &V) -> bool,
    ) -> bool {
        self.parts.iter().filter(|(part, _)| part.path().is_none()).all(|(part, choices)| {
            let values = values(part);
            if values.is_empty() {
                return choices.contains(&Choice::Present(false));
            }
            values.iter().any(|value| fits(part, choices, value))
        })
    }

    /// Whether a body matches the condition. `fields` are the body's values at `paths`, which
    /// include [`Self::fields`].
    pub(crate) fn fits_body(&self, paths: &[&[String]], fields: &[Field]) -> Fit {
        let mut fit = Fit::Yes;
        for (part, choices) in &self.parts {
            let Some(path) = part.path() else { continue };
            let index = paths.iter().position(|read| *read == path);
            let field = index.and_then(|index| fields.get(index));

            // A field that does not match decides, even if another field is unreadable.
            match fit_of_field(field, choices) {
                Fit::No => return Fit::No,
                Fit::Unreadable => fit = Fit::Unreadable,
                Fit::Yes => {}
            }
        }
        fit
    }
}

/// Whether a body's `field` has one of the `choices`. `field` is `None` if it was not read.
fn fit_of_field(field: Option<&Field>, choices: &[Choice]) -> Fit {
    let fits = match field {
        Some(Field::Text(text)) => accept(choices, text.as_bytes()),
        Some(Field::Flag(flag)) => accept(choices, if *flag { b"true" } else { b"false" }),
        // An object or an array matches only `present: true`, or `contains` in one of its texts.
        Some(Field::Nested(_)) if choices.contains(&Choice::Present(true)) => true,
        Some(Field::Nested(Some(texts))) => {
            searched(choices).any(|wanted| texts.iter().any(|text| text.contains(wanted)))
        }
        // `Nested(None)` has no list of texts, so `contains` cannot be checked: see the last arm.
        Some(Field::Nested(None)) if searched(choices).next().is_none() => false,
        // A test for presence does not read the text.
        Some(Field::Unread(FieldError::NotText))
            if choices.iter().all(|choice| choice.text().is_none()) =>
        {
            choices.contains(&Choice::Present(true))
        }
        // `Invalid` means that the path leads nowhere, as `order.id` in `{"order": 7}`.
        Some(Field::Missing | Field::Unread(FieldError::Invalid)) => {
            choices.contains(&Choice::Present(false))
        }
        Some(Field::Nested(None) | Field::Unread(_)) | None => return Fit::Unreadable,
    };
    if fits { Fit::Yes } else { Fit::No }
}

/// Checks that a condition on a response may test `part`.
fn check_part_of_response(part: &Part) -> Result<(), &'static str> {
    match part {
        // Reject paths like `errors[0]`. Such a field would always be missing, so `present: false`
        // would match.
        Part::Field(path) if path.iter().any(|step| step.ends_with(']')) => Err(INVALID_PATH),
        Part::Header(_) | Part::Field(_) => Ok(()),
        Part::Cookie(_) | Part::Query(_) | Part::Path(_) | Part::Body => {
            Err("is a part of a request. A response has `status`, `header:NAME` and `body:FIELD`")
        }
    }
}

/// The choices in a member of a condition: the items of a list, or else the value itself.
fn written_choices(value: &Value) -> Result<&[Value], String> {
    let choices = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    if !(1..=CHOICES_MAX).contains(&choices.len()) {
        return Err(format!(
            "has {} choices. Use 1 to {CHOICES_MAX}, or {{\"present\": false}} for an empty array",
            choices.len()
        ));
    }
    Ok(choices)
}

/// Parses an HTTP status in a rule's configuration.
pub(crate) fn status(written: &Value) -> Result<u16, String> {
    let number = written.as_u64().ok_or("is not a status. Use a whole number, without quotes")?;
    match u16::try_from(number) {
        Ok(status @ STATUS_MIN..=STATUS_MAX) => Ok(status),
        _ => Err(format!("{number} is out of range; it must be from {STATUS_MIN} to {STATUS_MAX}")),
    }
}

/// Whether `value` is one of the `choices`.
pub(crate) fn accept(choices: &[Choice], value: &[u8]) -> bool {
    choices.iter().any(|choice| match choice {
        Choice::Text(text) => value == text.as_bytes(),
        Choice::Number(number) => {
            std::str::from_utf8(value).is_ok_and(|text| without_final_zeros(text) == number)
        }
        Choice::Prefix(prefix) => value.starts_with(prefix.as_bytes()),
        Choice::Contains(text) => memmem::find(value, text.as_bytes()).is_some(),
        Choice::Present(is_present) => *is_present,
    })
}

/// The texts that `choices` look for with `contains`.
pub(crate) fn searched(choices: &[Choice]) -> impl Iterator<Item = &str> {
    choices.iter().filter(|choice| matches!(choice, Choice::Contains(_))).filter_map(Choice::text)
}

/// `1.50` is `1.5`, and `0.0` is `0`. Parsing would round long numbers.
fn without_final_zeros(number: &str) -> &str {
    if !number.contains('.') || number.contains(['e', 'E']) {
        return number;
    }
    let digits = number.trim_end_matches('0');
    digits.strip_suffix('.').unwrap_or(digits)
}

impl Choice {
    /// The text that values are compared with.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Number(text) | Self::Prefix(text) | Self::Contains(text) => {
                Some(text)
            }
            Self::Present(_) => None,
        }
    }

    /// The choice as a rule writes it.
    pub(crate) fn written(&self) -> String {
        let quoted = Value::from(self.text());
        match self {
            Self::Text(_) => quoted.to_string(),
            Self::Number(number) => number.clone(),
            Self::Prefix(_) => format!(r#"{{"prefix": {quoted}}}"#),
            Self::Contains(_) => format!(r#"{{"contains": {quoted}}}"#),
            Self::Present(is_present) => format!(r#"{{"present": {is_present}}}"#),
        }
    }

    fn parse(written: &Value) -> Option<Self> {
        Some(match written {
            Value::String(text) => Self::Text(text.clone()),
            Value::Bool(flag) => Self::Text(flag.to_string()),
            Value::Number(number) => {
                Self::Number(without_final_zeros(&number.to_string()).to_owned())
            }
            Value::Object(members) if members.len() == 1 => {
                let (name, value) = members.iter().next()?;
                let text = || value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
                match name.as_str() {
                    "prefix" => Self::Prefix(text()?),
                    "contains" => Self::Contains(text()?),
                    "present" => Self::Present(value.as_bool()?),
                    _ => return None,
                }
            }
            Value::Object(_) | Value::Array(_) | Value::Null => return None,
        })
    }
}
