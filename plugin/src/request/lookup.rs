//! Adds the names under which old keys are stored whose body's encoding was guessed.
//!
//! Such a guess could read a request that is now invalid, as with an order `Müller` in undeclared
//! Latin-1. If it has paid, its retry must get the response. So the filter claims with
//! `only_looks`, and refuses the request only if the server has nothing for it.

use latchkey_core::config::{Config, Rule};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::problem::Problem;
use latchkey_core::key::FieldError;
use latchkey_core::request::find_key::{Arrived, Request, Selection};

use super::Plan;
use super::errors::{key_invalid, operation_unreadable};
use super::names::{StorageName, add_names};

/// Where to look for a request's record.
#[derive(Default)]
pub(super) struct Lookup {
    /// The current name first. Empty if the request has no key and needs none.
    pub(super) names: Vec<StorageName>,
    /// Set if the request is invalid: its error, unless one of the `names` has a record.
    pub(super) refusal: Option<Problem>,
}

impl Plan {
    /// `Err` if the request is invalid, and cannot have been stored.
    pub(super) fn lookup(
        &self,
        config: &Config,
        rule: &Rule,
        body: &[u8],
        secrets: &[Secret],
    ) -> Result<Lookup, Problem> {
        let request = Request::new(rule, &self.headers, body);
        let names = self.storage_names(config, rule, &request, secrets);

        let reads_body = rule.has_names_in_body() || rule.matches.when.is_some();
        let guessed = if reads_body { request.as_guessed() } else { None };
        let Some(guessed) = guessed else { return Ok(Lookup { names: names?, refusal: None }) };

        // A session is over within minutes, so it needs no old name.
        let old_names = if rule.has_names_in_body() && !rule.key.is_session {
            self.storage_names(config, rule, &guessed, secrets).unwrap_or_default()
        } else {
            Vec::new()
        };

        let mut names = match names {
            Ok(names) if !names.is_empty() => names,
            Ok(none) if request.is_json_as_form() => {
                return Ok(Lookup { names: none, refusal: None });
            }
            other if old_names.is_empty() => return Ok(Lookup { names: other?, refusal: None }),
            other => {
                // Without an error, the key is in a body that only the guess can read.
                let unread = || key_invalid(rule, &FieldError::NotText.into());
                let refusal = Some(other.err().unwrap_or_else(unread));
                return Ok(Lookup { names: old_names, refusal });
            }
        };
        add_names(&mut names, old_names);

        // Only the guess may have let `match.when` fit.
        let refusal = match request.selection_as_decoded(Arrived::Whole) {
            Selection::Unreadable(error) => Some(operation_unreadable(error)),
            Selection::Other if request.selection(Arrived::Whole) == Selection::Fits => {
                Some(operation_unreadable(FieldError::NotText))
            }
            Selection::Fits
            | Selection::Other
            | Selection::Undecided
            | Selection::NeedsBody
            | Selection::TooLarge
            | Selection::Batch => None,
        };
        Ok(Lookup { names, refusal })
    }
}
