//! Finds the keys that a switch to another store, the *target*, would leave behind at a former
//! address. It follows the marks of moves from that address to the store that has the keys today.
//!
//! A *mark* is the new address that `store copy --move` writes into the old store's *stamp*, the
//! entry with the store's id and the time of its last write.

use latchkey_core::data_loss::{Expected, Found, Verdict, judge};
use latchkey_state::open::connect;
use latchkey_state::stores::StoreRisk;
use latchkey_state::transfer::{find, has_any, is_served, lists_any};
use latchkey_state::{Collection, StoreError, StoreUrl};

use super::open_store::wait_for_store;
use crate::output::print_aside;

/// How many marks are followed. Those of restored files could lead in a circle.
const MOVES_MAX: usize = 8;

/// What is at an address that has been used so far.
pub(crate) enum Former {
    /// The target has all of it.
    Included,
    /// It has keys, or a server runs on it and may store a key at any moment.
    HasKeys(StoreUrl),
    NoKeys,
    Unreadable,
    /// It has moved to this address, which cannot be read.
    Moved(String),
    /// It has moved to this address, which has no keys or cannot be read. The target may be that
    /// store.
    Gone(String),
}

/// What is at a store's address.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) found: Found,
    /// Whether it has keys or tokens.
    pub(crate) is_in_use: bool,
    /// Whether its restart would lose keys.
    pub(crate) is_memory_only: bool,
}

/// A store that does not exist counts as empty.
pub(crate) async fn contents_of(url: &StoreUrl) -> Result<Contents, StoreError> {
    let store = match wait_for_store(connect(&url.clone().patient().existing())).await {
        Err(StoreError::Absent) => return Ok(Contents::default()),
        opened => opened?,
    };

    let found = find(&*store).await?;
    let used = [Collection::Tokens, Collection::Namespaces, Collection::Records];
    let is_memory_only = store.risks().contains(&StoreRisk::MemoryOnly);
    Ok(Contents { found, is_in_use: lists_any(&*store, &used).await?, is_memory_only })
}

/// The end of a sentence, with the command that moves `old` to `new` on a line of its own.
pub(crate) fn how_to_move(old: &StoreUrl, new: &StoreUrl) -> String {
    let mut steps = String::new();
    let mut command = "latchkey store copy --move".to_owned();
    for (url, file) in [(old, "old-password"), (new, "new-password")] {
        let mut argument = url.without_password();
        // Other users can read a command's arguments.
        if url.has_password() {
            let separator = if argument.contains('?') { '&' } else { '?' };
            argument += &format!("{separator}password_file={file}");
            steps += &format!("save the password of {url} in the file `{file}`, and ");
        }
        command += &format!(" '{}'", argument.replace('\'', r"'\''"));
    }
    format!("{steps}run:\n  {command}")
}

impl Former {
    /// Compares the store at `url` with `target`. With `ours`, the keys of another installation do
    /// not count. `moves` is the number of marks that were followed to reach `url`.
    pub(crate) async fn at(
        url: &StoreUrl,
        target: &StoreUrl,
        ours: Option<&Expected>,
        moves: usize,
    ) -> Self {
        match Self::read(url, target, ours, moves).await {
            Ok(former) => former,
            Err(StoreError::Absent) => Self::NoKeys,
            Err(_) => Self::Unreadable,
        }
    }

    async fn read(
        url: &StoreUrl,
        target: &StoreUrl,
        ours: Option<&Expected>,
        moves: usize,
    ) -> Result<Self, StoreError> {
        let store = wait_for_store(connect(&url.clone().patient().existing())).await?;
        // This waits for a running server to write its next stamp. If the target is a second
        // address of this store, it then shows that stamp too. A mere copy does not.
        let is_served = is_served(&*store).await?;
        let old = find(&*store).await?;
        let new = contents_of(target).await?.found;
        let verdict = judge(&old, ours);
        if let Verdict::Moved(address) = verdict {
            return Ok(Self::follow_move(address, &old, &new, target, ours, moves).await);
        }

        if new.includes(&old) {
            if !is_served && moves == 0 {
                print_aside(&format!(
                    "{url} stays usable. If that is a separate store, and a server starts on it, \
                     requests can run twice. To close it, {}\n",
                    how_to_move(url, target)
                ));
            }
            return Ok(Self::Included);
        }
        // Its keys belong to another installation, so they do not count.
        if verdict == Verdict::Another {
            return Ok(Self::NoKeys);
        }

        if is_served || has_any(&*store, &[Collection::Records]).await? {
            return Ok(Self::HasKeys(url.clone()));
        }
        Ok(Self::NoKeys)
    }

    /// Looks at the `address` to which a store has moved. `in_old` is what that store had, and
    /// `in_target` is what the target has.
    async fn follow_move(
        address: String,
        in_old: &Found,
        in_target: &Found,
        target: &StoreUrl,
        ours: Option<&Expected>,
        moves: usize,
    ) -> Self {
        if moves >= MOVES_MAX {
            return Self::Moved(address);
        }
        let next = match StoreUrl::at(&address) {
            Some(next) if next.address() == target.address() => target.clone(),
            Some(next) => next,
            None => return Self::Moved(address),
        };

        // A mark has no password, so `next` may be unreadable. The target may still be a second
        // address of that store, or its restored backup, if both are files or both are not.
        let is_same_kind = next.file().is_some() == target.file().is_some();
        let target_may_be_next = in_target.includes(in_old) && is_same_kind;
        let target_reports_loss =
            in_target.stamp.as_ref().is_some_and(|stamp| stamp.loss.is_some());

        match Box::pin(Self::at(&next, target, ours, moves + 1)).await {
            Self::NoKeys | Self::Unreadable if target_may_be_next => Self::Gone(address),
            Self::Unreadable if target_reports_loss => Self::Unreadable,
            Self::Unreadable => Self::Moved(address),
            former @ (Self::Included
            | Self::HasKeys(_)
            | Self::NoKeys
            | Self::Moved(_)
            | Self::Gone(_)) => former,
        }
    }
}
