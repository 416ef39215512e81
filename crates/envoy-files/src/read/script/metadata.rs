//! Finds out when a script needs dynamic metadata that another filter has to set.
//!
//! Namespaces are compared as they are written, so `get(NAME)` reads what `set(NAME, …)` has set.

use std::collections::HashSet;

use super::tokens::Token::{self, Sign, Word};
use super::{REQUEST_HANDLER, RESPONSE_HANDLER};

/// When a script needs metadata from another filter. The greater need comes last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MetadataNeed {
    #[default]
    Never,
    /// It may be enough that the metadata is there when the response comes.
    ForResponse,
    ForRequest,
}

impl MetadataNeed {
    pub(super) fn of(tokens: &[Token<'_>]) -> Self {
        let mut written = HashSet::new();
        let mut read = HashSet::new();
        let mut is_in_request_handler = false;
        for position in 0..tokens.len() {
            if let Some(namespace) = read_namespace(&tokens[position..]) {
                if is_in_request_handler && !written.contains(&namespace) {
                    return Self::ForRequest;
                }
                read.insert(namespace);
            }

            match tokens[position..] {
                [Word("function"), name, ..] => {
                    is_in_request_handler = name == Word(REQUEST_HANDLER);
                }
                [Sign(":"), Word("set"), Sign("("), namespace, ..] => {
                    written.insert(namespace);
                }
                _ => {}
            }
        }

        // Any other function can run after each `set`, and may only serve responses.
        if read.is_subset(&written) {
            Self::Never
        } else if tokens.contains(&Word(RESPONSE_HANDLER)) {
            Self::ForResponse
        } else {
            Self::ForRequest
        }
    }
}

/// The first token of the argument, if `code` begins with a call of `dynamicMetadata():get`.
fn read_namespace<'a>(code: &[Token<'a>]) -> Option<Token<'a>> {
    let call = [Word("dynamicMetadata"), Sign("("), Sign(")"), Sign(":"), Word("get")];
    code.strip_prefix(&call)?.iter().copied().find(|token| *token != Sign("("))
}
