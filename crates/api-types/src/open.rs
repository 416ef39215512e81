//! Open enums: a value from a newer server is read as text, and does not make the whole response
//! unreadable.
//!
//! Requests use the plain enums, so the server still rejects what it does not know.

use std::fmt;
use std::sync::{Mutex, PoisonError};

use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Deserializer, Serialize};

/// How many different unknown values a program keeps.
const TEXTS_MAX: usize = 256;
const TEXT_BYTES_MAX: usize = 64;

/// Stands for a value beyond these limits, and for a value that is no plain word.
const UNREADABLE: &str = "unreadable";

/// A value of the enum `T` in a response.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(untagged)]
pub enum Open<T> {
    /// This version knows the value.
    Known(T),
    /// The value as the server has sent it.
    Unknown(&'static str),
}

impl<T> Open<T> {
    /// The value, if this version knows it.
    pub fn known(self) -> Option<T> {
        match self {
            Self::Known(value) => Some(value),
            Self::Unknown(_) => None,
        }
    }

    /// What `describe` says about a known value, or else the server's text.
    pub fn text(self, describe: impl FnOnce(T) -> &'static str) -> &'static str {
        match self {
            Self::Known(value) => describe(value),
            Self::Unknown(text) => text,
        }
    }

    /// Its name in the API.
    pub fn name(self) -> &'static str
    where
        T: Into<&'static str>,
    {
        self.text(Into::into)
    }
}

/// Logs show the value as if the enum were closed.
impl<T: fmt::Debug> fmt::Debug for Open<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(value) => value.fmt(f),
            Self::Unknown(text) => f.write_str(text),
        }
    }
}

impl<T> From<T> for Open<T> {
    fn from(value: T) -> Self {
        Self::Known(value)
    }
}

impl<T: PartialEq> PartialEq<T> for Open<T> {
    fn eq(&self, other: &T) -> bool {
        matches!(self, Self::Known(value) if value == other)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Open<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let known = T::deserialize(StrDeserializer::<Error>::new(&text));
        Ok(known.map_or_else(|_| Self::Unknown(intern(text)), Self::Known))
    }
}

/// Interning keeps [`Open`] `Copy`. Only plain words pass, so callers can print them without
/// escaping.
fn intern(text: String) -> &'static str {
    // The dashboard links this crate, and `parking_lot` would add to its download.
    static TEXTS: Mutex<Vec<&str>> = Mutex::new(Vec::new());
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = texts.iter().find(|known| **known == text) {
        return known;
    }

    let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
    if !is_word || text.len() > TEXT_BYTES_MAX || texts.len() == TEXTS_MAX {
        return UNREADABLE;
    }

    let text = &*text.leak();
    texts.push(text);
    text
}
