//! Serialises table rows into strings for the store, and parses them back.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Name;

/// Turns a row into its stored text, and back. An encoding gets the row's name, so that it can bind
/// a signature or a cipher to that name.
pub trait Encoding<T> {
    /// Serialises `row` into the string that is stored under `name`.
    fn encode(&self, name: Name, row: &T) -> String;

    /// The row, or `None` if the text is damaged.
    fn decode(&self, name: Name, text: &str) -> Option<T>;
}

/// The default encoding of table rows. A table uses another only to read old rows,
/// or to sign or encrypt rows.
#[derive(Clone, Copy, Debug)]
pub struct Json;

impl<T: Serialize + DeserializeOwned> Encoding<T> for Json {
    fn encode(&self, _: Name, row: &T) -> String {
        // Rows have only strings and numbers, so serialising cannot fail.
        serde_json::to_string(row).unwrap_or_default()
    }

    fn decode(&self, _: Name, text: &str) -> Option<T> {
        serde_json::from_str(text).ok()
    }
}

/// The encoding that stores a `String` row unchanged.
#[derive(Clone, Copy, Debug)]
pub struct PlainText;

impl Encoding<String> for PlainText {
    fn encode(&self, _: Name, row: &String) -> String {
        row.clone()
    }

    fn decode(&self, _: Name, text: &str) -> Option<String> {
        Some(text.to_owned())
    }
}
