//! Keeps cookies, credentials, cards and the buyer's details out of the output of
//! `latchkey check --requests`, which people paste into tickets.
//!
//! A *part* is a named piece of a recorded message, such as `cookie:sessionid` or
//! `body:card.number`.

use std::collections::BTreeSet;

use latchkey_core::config::Part;

use crate::parts::{COMPARED_PARTS_MAX, Parts, decoded, has_any, last_name};

pub(crate) const HIDDEN: &str = "(hidden)";

/// Further words in the names of secret parts. A rule's notion of a credential is narrower.
const SECRET_NAMES: &[&str] = &[
    "jwt",
    "holder",
    "ccv",
    "token",
    "sess",
    "secret",
    "passw",
    "pwd",
    "auth",
    "signature",
    "nonce",
    "card",
    "cvc",
    "cvv",
    "security",
    "iban",
];

/// A shorter value is a flag or a language, and would hide every text that happens to contain it.
const SECRET_BYTES_MIN: usize = 8;

/// A longer run of small letters may be a secret, and does not count as a plain word.
const WORD_BYTES_MAX: usize = 12;

const CARD_DIGITS_MIN: usize = 13;
const SHOWN_CHARACTERS_MAX: usize = 300;

/// The secret values of one request and its response. They can come again under a harmless name.
pub(crate) struct Secrets(Vec<String>);

impl Secrets {
    pub(crate) fn of(messages: [&Parts; 2]) -> Self {
        let mut values = Vec::new();
        for (name, value) in messages.into_iter().flat_map(|parts| &parts.0) {
            // A test card called `declined` must not hide the result `declined`.
            let is_word = value.len() <= WORD_BYTES_MAX
                && value.bytes().all(|byte| byte.is_ascii_lowercase());
            if is_credential(name) || (is_secret_part(name) && !is_word) {
                // `Bearer abc` gives `abc`.
                let without_scheme = value.rsplit(' ').next().unwrap_or(value).trim_matches('"');
                values.push(without_scheme.to_owned());
                values.push(decoded(without_scheme));
            }
        }

        values.retain(|value| value.len() >= SECRET_BYTES_MIN);
        Self(values)
    }

    /// Whether `text` has one of these secrets, or what looks like an email address or a card's
    /// number.
    pub(crate) fn are_in(&self, text: &str) -> bool {
        let has_email = text.split_once('@').is_some_and(|(_, domain)| domain.contains('.'));
        has_email || has_card_number(text) || self.0.iter().any(|secret| text.contains(secret))
    }

    /// `text` made printable, or [`HIDDEN`] if it has a secret.
    pub(crate) fn shown(&self, text: &str) -> String {
        if self.are_in(text) { HIDDEN.to_owned() } else { printable(text) }
    }
}

/// The words in the bodies of all requests. The buyer's details are among them, whatever their
/// fields are called.
#[derive(Default)]
pub(crate) struct Typed(BTreeSet<String>);

impl Typed {
    pub(crate) fn add(&mut self, request: &Parts) {
        for (_, value) in request.0.iter().filter(|(part, _)| part.starts_with("body:")) {
            if value.len() <= SHOWN_CHARACTERS_MAX && self.0.len() < COMPARED_PARTS_MAX {
                self.0.extend(words(value));
            }
        }
    }

    /// Whether any word of `text` was in a request's body.
    pub(crate) fn is_in(&self, text: &str) -> bool {
        words(text).any(|word| self.0.contains(&word))
    }
}

/// The words of `text` that a buyer may have typed, in lower case. Nobody types `checkout_payment`
/// or `cart/add`, or is called `true`.
fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text
        .split(' ')
        .filter(|word| !word.contains(['_', '/', '{']) && word.parse::<bool>().is_err());
    words
        .map(|word| word.trim_matches(['.', ',', '!', ':']).to_lowercase())
        .filter(|word| word.len() > 1)
}

/// Without the characters that control a terminal.
pub(crate) fn printable(text: &str) -> String {
    let is_plain = |character: char| matches!(character, ' '..='~') || character.is_alphanumeric();
    text.chars()
        .take(SHOWN_CHARACTERS_MAX)
        .map(|character| if is_plain(character) { character } else { '?' })
        .collect()
}

pub(crate) fn is_secret_part(name: &str) -> bool {
    is_credential(name) || has_any(last_name(name), SECRET_NAMES)
}

pub(crate) fn is_credential(name: &str) -> bool {
    name.starts_with("cookie:") || name.parse::<Part>().is_ok_and(|part| part.is_credential())
}

/// Forms write a card's number with spaces or hyphens too.
fn has_card_number(text: &str) -> bool {
    let mut runs =
        text.split(|character: char| !character.is_ascii_digit() && !" -+.".contains(character));
    runs.any(|run| run.bytes().filter(u8::is_ascii_digit).count() >= CARD_DIGITS_MIN)
}
