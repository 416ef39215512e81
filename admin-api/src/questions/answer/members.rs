//! Reads the top-level members of the JSON object with which a service answers a question. The
//! member `response` stays unparsed.

use std::fmt;

use serde::de::{Error as _, MapAccess, Visitor};
use serde_json::value::RawValue;

const RESPONSE_MEMBERS: [&str; 4] = ["status", "headers", "body", "body_base64"];

/// The members of an answer. One that appears twice is an error, so an answer cannot say two
/// things.
pub(super) struct RawAnswer<'a> {
    pub(super) key: String,
    pub(super) fence: u64,
    pub(super) answer: String,
    pub(super) response: Option<&'a RawValue>,
    pub(super) detail: Option<&'a RawValue>,
    pub(super) others: OtherMembers,
}

/// What matters of an answer's other members. One of them may be a misspelt `response`, or a
/// `status` in the wrong place. To ignore that member would tell the client of a declined card that
/// it has paid.
#[derive(Default)]
pub(super) struct OtherMembers {
    pub(super) first_name: Option<String>,
    /// The first one that belongs in `response`.
    pub(super) misplaced_name: Option<String>,
    pub(super) status: Option<u16>,
}

impl OtherMembers {
    fn add(&mut self, name: String, value: &RawValue) {
        if name == "status" {
            self.status = value.get().parse().ok();
        }
        if RESPONSE_MEMBERS.contains(&name.as_str()) {
            self.misplaced_name.get_or_insert_with(|| name.clone());
        }
        self.first_name.get_or_insert(name);
    }
}

/// Reads an answer in one pass. Serde's derived reader would skip the other members, and would
/// accept a list.
pub(super) struct AnswerVisitor;

impl<'de> Visitor<'de> for AnswerVisitor {
    type Value = RawAnswer<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut key = None;
        let mut fence = None;
        let mut answer = None;
        let mut response = None;
        let mut detail = None;
        let mut others = OtherMembers::default();

        while let Some(name) = members.next_key::<String>()? {
            let is_repeated = match name.as_str() {
                "key" => key.replace(members.next_value()?).is_some(),
                "fence" => fence.replace(members.next_value()?).is_some(),
                "answer" => answer.replace(members.next_value()?).is_some(),
                "response" => response.replace(members.next_value()?).is_some(),
                "detail" => detail.replace(members.next_value()?).is_some(),
                _ => {
                    others.add(name, members.next_value()?);
                    false
                }
            };
            if is_repeated {
                return Err(A::Error::custom("a member appears twice"));
            }
        }

        let (Some(key), Some(fence), Some(answer)) = (key, fence, answer) else {
            return Err(A::Error::custom("a member is missing"));
        };
        Ok(RawAnswer {
            key,
            fence,
            answer,
            response: response.flatten(),
            detail: detail.flatten(),
            others,
        })
    }
}
