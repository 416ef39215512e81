//! API types for questions: if a request's outcome is unknown, a server can ask the upstream
//! service whether it took effect. Operators read the answers, and can have the server ask again.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use crate::Open;
use crate::text::many;
use crate::time::StoreTime;

/// The most keys in one [`AskAgain`].
pub const ASK_AGAIN_MAX: usize = 1_000;

/// Asks the service about keys at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AskAgain {
    /// The identities of the keys.
    #[cfg_attr(feature = "openapi", schema(min_items = 1, max_items = 1000))]
    pub identities: Vec<String>,
}

/// The result of [`AskAgain`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AskedKeys {
    /// How many keys get a question now.
    pub asked: u64,
    /// The other keys.
    pub not_asked: Vec<NotAskedKey>,
}

/// A key that gets no question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NotAskedKey {
    /// Its identity.
    pub identity: String,
    /// Why, in sentences.
    pub why: String,
}

impl AskedKeys {
    /// Adds the result for further keys.
    pub fn add(&mut self, more: Self) {
        self.asked += more.asked;
        self.not_asked.extend(more.not_asked);
    }

    /// The result for people, with each reason once.
    #[must_use]
    pub fn sentences(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.asked > 0 {
            sentences.push(format!("Asking the service about {} now.", many(self.asked, "key")));
        }

        let mut reasons: Vec<&str> = Vec::new();
        for key in &self.not_asked {
            if !reasons.contains(&key.why.as_str()) {
                reasons.push(&key.why);
                let keys = self.not_asked.iter().filter(|other| other.why == key.why).count();
                sentences.push(format!("{} left out. {}", many(keys as u64, "key"), key.why));
            }
        }
        sentences
    }
}

/// The questions about one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyQuestions {
    /// The latest answers, oldest first. Equal answers in a row are one entry.
    #[serde(default)]
    pub answers: Vec<AnsweredQuestion>,
    /// The earliest time of the next question, in µs since the Unix epoch. None if no question is planned.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub next_at_us: Option<StoreTime>,
    /// Why the server has stopped asking about the latest attempt without deciding the key, in sentences.
    #[serde(default)]
    pub stopped_because: Option<String>,
}

/// An answer of the service, or the lack of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AnsweredQuestion {
    /// When the server last got this answer, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub at_us: StoreTime,
    /// How many questions in a row got this answer.
    pub count: u32,
    /// The fence of the attempt that the question was about.
    #[cfg_attr(feature = "openapi", schema(format = "uint64", maximum = 18446744073709551615u64))]
    pub fence: u64,
    /// The number of that attempt.
    pub attempt: u32,
    /// What the service said.
    #[cfg_attr(feature = "openapi", schema(value_type = Answer))]
    pub answer: Open<Answer>,
    /// With `done`, the status for retries.
    #[serde(default)]
    pub status: Option<u16>,
    /// The service's own text. With `no_answer`, what went wrong. Can be empty.
    #[serde(default)]
    pub detail: String,
    /// What the server did with the answer, in sentences. Empty if it only asks again.
    #[serde(default)]
    pub result: String,
    /// Whether the server asked in trial mode, in which answers change nothing.
    #[serde(default)]
    pub is_trial: bool,
    /// Whether this is the result of a lookup in the service's own API.
    #[serde(default)]
    pub is_lookup: bool,
}

/// What a service says about a request.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    EnumIter,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Answer {
    /// The request has taken effect.
    Done,
    /// No attempt up to this fence has taken effect, or ever will.
    NotDone,
    /// The service does not know yet.
    StillWorking,
    /// A lookup has found no record. The request may still take effect.
    NotFound,
    /// A lookup does not show whether the request is done, as with two records.
    Unclear,
    /// The call failed, or its response was not a valid answer.
    NoAnswer,
}

impl AnsweredQuestion {
    /// The answer in few words: `Trial: Done, status 201 (3 times)`.
    #[must_use]
    pub fn title(&self) -> String {
        let trial = if self.is_trial { "Trial: " } else { "" };
        let status = self.status.map(|status| format!(", status {status}")).unwrap_or_default();
        let times = if self.count > 1 { format!(" ({} times)", self.count) } else { String::new() };
        format!("{trial}{}{status}{times}", self.answer.text(Answer::label))
    }
}

impl Answer {
    /// How people see it.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Done => "Done",
            Self::NotDone => "Not done",
            Self::StillWorking => "Still working",
            Self::NotFound => "Not found",
            Self::Unclear => "Unclear",
            Self::NoAnswer => "No answer",
        }
    }
}
