//! A field's path in the configuration, and the checks that many fields share.
//!
//! A check notes its error and goes on, so that users get all errors at once. It returns whether
//! the value is valid, because a comparison with an invalid value would only add a confusing error.
//!
//! The checks run once and have many callers, so `#[inline(never)]` keeps the filter small.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Display;

use crate::config::ConfigError;
use crate::config::errors::ERRORS_MAX;
use crate::http::condition::Mistake;
use crate::http::part::{check_name, is_header_name};

/// A place in the configuration, such as `rules[0].lease_ms`. All fields share one list of errors.
pub(super) struct Field<'a> {
    path: String,
    errors: &'a RefCell<Vec<ConfigError>>,
}

impl<'a> Field<'a> {
    pub(super) const fn root(errors: &'a RefCell<Vec<ConfigError>>) -> Self {
        Self { path: String::new(), errors }
    }

    /// The field `name` of this object.
    #[inline(never)]
    pub(super) fn at(&self, name: &str) -> Self {
        let dot = if self.path.is_empty() { "" } else { "." };
        Self { path: format!("{}{dot}{name}", self.path), errors: self.errors }
    }

    /// The configuration field for item `index` of this list field.
    #[inline(never)]
    pub(super) fn item(&self, index: usize) -> Self {
        Self { path: format!("{}[{index}]", self.path), errors: self.errors }
    }

    /// Notes an error, unless this field already has one.
    #[inline(never)]
    pub(super) fn error(&self, reason: impl Into<String>) {
        // One error more than `ERRORS_MAX` is kept, which shows that the list was cut.
        if let Ok(mut errors) = self.errors.try_borrow_mut()
            && errors.len() <= ERRORS_MAX
            && errors.iter().all(|error| error.path != self.path)
        {
            errors.push(ConfigError { path: self.path.clone(), reason: reason.into() });
        }
    }

    /// Notes the error `reason` unless `is_valid`, which it returns.
    fn require(&self, is_valid: bool, reason: impl FnOnce() -> String) -> bool {
        if !is_valid {
            self.error(reason());
        }
        is_valid
    }

    #[inline(never)]
    pub(super) fn range<T: PartialOrd + Copy + Display>(&self, value: T, min: T, max: T) -> bool {
        let reason = || format!("{value} is out of range; it must be from {min} to {max}");
        self.require(value >= min && value <= max, reason)
    }

    /// The items of a list that must not be empty, each with its path for errors. Empty if there
    /// are more than `max`.
    pub(super) fn non_empty_items<T>(&self, list: Vec<T>, max: usize) -> Vec<(Self, T)> {
        let reason = || format!("has {} entries. Use 1 to {max}", list.len());
        self.require((1..=max).contains(&list.len()), reason);
        self.items(list, max)
    }

    /// The items of a list, each with its path for errors. Empty if there are more than `max`.
    pub(super) fn items<T>(&self, list: Vec<T>, max: usize) -> Vec<(Self, T)> {
        if !self.at_most(list.len(), max) {
            return Vec::new();
        }
        list.into_iter().enumerate().map(|(index, item)| (self.item(index), item)).collect()
    }

    #[inline(never)]
    pub(super) fn at_most(&self, count: usize, max: usize) -> bool {
        self.require(count <= max, || format!("has {count} entries; at most {max} are allowed"))
    }

    /// Checks that `name` is printable ASCII without spaces, and neither empty nor too long.
    #[inline(never)]
    pub(super) fn name(&self, name: &str) -> bool {
        self.valid(check_name(name)).is_some()
    }

    /// Returns the value of `result`, or records its error for this field.
    pub(super) fn valid<T>(&self, result: Result<T, impl Into<Mistake>>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(mistake) => {
                self.note(mistake.into());
                None
            }
        }
    }

    fn note(&self, mistake: Mistake) {
        match mistake.member {
            Some(member) => self.at(&member).error(mistake.reason),
            None => self.error(mistake.reason),
        }
    }

    /// Validates a header name from the configuration, and returns it in lower case.
    #[inline(never)]
    pub(super) fn header(&self, header: &str) -> String {
        let header = header.strip_prefix("header:").unwrap_or(header);
        if self.name(header) && !is_header_name(header) {
            self.error("is not a header's name (RFC 9110 §5.1)");
        }
        header.to_ascii_lowercase()
    }

    /// Adds `name` to `taken`, and reports an error if it is a duplicate.
    pub(super) fn unique(&self, name: &str, taken: &mut BTreeSet<String>) {
        self.require(taken.insert(name.to_owned()), || format!("`{name}` is a duplicate"));
    }
}
