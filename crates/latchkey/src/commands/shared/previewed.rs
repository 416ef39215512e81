//! Binds a command to its preview. `--dry-run` prints a command with `--previewed DIGEST`, which
//! changes nothing unless it would make the changes of that preview.
//!
//! The same flags can select other keys later: a slow request gets stuck, a late answer changes a
//! key's status, or a key becomes old enough.

use std::collections::BTreeSet;

use latchkey_api::keys::operations::Selected;
use latchkey_api::text::quoted;
use latchkey_core::hex;
use sha2::{Digest as _, Sha256};

use super::failure::Failure;

/// Enough to notice a change, and short enough to copy.
const DIGEST_BYTES: usize = 6;

/// A short digest of a text that stands for all changes of a preview.
pub(crate) fn digest(changes: &str) -> String {
    hex::encode(&Sha256::digest(changes)[..DIGEST_BYTES])
}

/// A short digest of keys, their versions and their proposals, in any order.
pub(crate) fn digest_of_keys(keys: impl IntoIterator<Item = Selected>) -> String {
    let mut versions = BTreeSet::new();
    for Selected { identity, seen, proposal } in keys {
        let proposal = proposal.unwrap_or_default();
        versions.insert(format!("{identity} {} {}{proposal}\n", seen.fence, seen.revision));
    }
    digest(&String::from_iter(versions))
}

/// This program's own command line, with `flags` and their values in place of `--dry-run`.
pub(crate) fn command(flags: &[(&str, String)]) -> String {
    let mut words = vec!["latchkey".to_owned()];
    let mut typed = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    while let Some(word) = typed.next() {
        let name = word.split('=').next().unwrap_or_default();
        if word == "--dry-run" {
            words.extend(flags.iter().map(|(flag, value)| format!("{flag} {}", quoted(value))));
        } else if flags.iter().all(|(flag, _)| *flag != name) {
            words.push(quoted(&word));
        } else if name == word {
            let _replaced_value = typed.next();
        }
    }
    words.join(" ")
}

/// The failure of a command that has just printed a preview with another `digest` than it was given.
pub(crate) fn outdated(digest: &str) -> Failure {
    Failure::NotDone(format!(
        "The keys have changed since the preview. Nothing was changed. Check them above. To confirm \
         them as they are now, pass --previewed {digest}"
    ))
}
