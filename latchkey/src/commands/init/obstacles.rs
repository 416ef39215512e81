//! Stops `latchkey init` before it switches to a store that lacks the existing keys, whose retries would run again.
//! It recognises a copy of the old store by its `StoreStamp`: the store's id, and the time of the last write.

use std::path::PathBuf;
use std::sync::Arc;

use latchkey_core::data_loss::StoreStamp;
use latchkey_state::open::connect;
use latchkey_state::transfer::{has_any, is_served, moved, whole_stamp};
use latchkey_state::{Collection, Inventory, StoreError, StoreUrl};

use super::files;
use super::settings::Settings;
use super::target::Target;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::wait_for_store;
use crate::config::{Flags, Prepared, SQLITE_FILE, Variables, parse_store, resolve_store, table};
use crate::output::print_aside;
use crate::store::lists_any;
use crate::text::time;

/// Returns whether the target has been used before.
pub(super) async fn examine(
    target: &Target,
    settings: &Settings,
    variables: &Variables,
) -> Result<bool, Failure> {
    target.url.file().map(files::ensure_writable).transpose()?;
    if let Some(file) = target.private_files().next().filter(|_| settings.is_of_package()) {
        return Err(refusal(&format!(
            "The package's server runs as a user of its own, who cannot read {file}. Write a password into the URL in \
             LATCHKEY_STORE, and give other files to a group of the service"
        )));
    }
    let contents = async {
        let Some(store) = existing(&target.url).await? else { return Ok((None, false)) };
        let used = [Collection::Tokens, Collection::Namespaces, Collection::Records];
        Ok((whole_stamp(&*store).await?, lists_any(&*store, &used).await?))
    };
    let (stamp, is_in_use) = contents.await.map_err(|error| target.failure(&error))?;

    let prepared = settings.prepared.as_ref();
    let is_prepared = prepared.is_some_and(|prepared| prepared.is_at(&target.url));
    let is_copy =
        prepared.zip(stamp.as_ref()).is_some_and(|(prepared, stamp)| prepared.has_id(stamp.id));
    let advice = |old: &StoreUrl| {
        if is_in_use { how_to_merge(old, settings) } else { how_to_move(old, target) }
    };
    if let Some(old) = former_store(settings, variables)?
        .into_iter()
        .chain(prepared.filter(|_| is_copy).and_then(address_of))
        .find(|old| old.to_string() != target.url.to_string())
    {
        match Former::of(&old, stamp.as_ref()).await {
            Ok(Former::Copied) => {}
            Ok(Former::Empty) | Err(_) if is_copy => print_aside(&format!(
                "Your keys were in {old}, which is gone, has no keys, or cannot be read. This copy is from {}. If the old one \
                 has been used since then, stop: retries of these payments would run again.\n",
                time(stamp.as_ref().map_or(0, StoreStamp::written_at_us))
            )),
            Ok(Former::Empty) if settings.store().is_none() => {}
            Ok(Former::MovedTo(place)) => {
                return Err(refusal(&format!(
                    "Your keys have moved from {old} to {place}. Pass that store"
                )));
            }
            Ok(Former::Empty) | Err(_) if settings.store().is_some() => {
                let file = settings.file.display();
                return Err(refusal(&format!(
                    "{file} names another store, {old}. If that one has no keys, remove its line. {}",
                    advice(&old)
                )));
            }
            Ok(Former::Empty | Former::HasKeys) | Err(_) => {
                return Err(refusal(&format!(
                    "Your keys are in {old}, and their retries would run again on another store. {}",
                    advice(&old)
                )));
            }
        }
    }
    if let Some(prepared) = prepared.filter(|_| !is_prepared && !is_copy) {
        return Err(refusal(&prepared.advice()));
    }
    if settings.demand_store() && stamp.is_none() && !is_in_use {
        return Err(refusal(&format!(
            "{} is empty, although these settings have had a store. Check its URL and its volume, or run `latchkey store \
             restore`. To start without its keys, remove `store_must_exist` and the file that ends with .store",
            target.url
        )));
    }
    Ok(is_in_use)
}

/// What the store holds that this machine has used so far.
enum Former {
    Empty,
    /// Or a server runs on it, and may store one at any moment.
    HasKeys,
    /// The target has all of it.
    Copied,
    MovedTo(String),
}

impl Former {
    async fn of(url: &StoreUrl, target: Option<&StoreStamp>) -> Result<Self, StoreError> {
        let Some(store) = existing(url).await? else { return Ok(Self::Empty) };
        let is_copied =
            |stamp: &StoreStamp| target.is_some_and(|copy| copy.lacks(&stamp.as_seen()).is_none());
        Ok(match moved(&*store).await? {
            Some((_, stamp)) if is_copied(&stamp) => Self::Copied,
            Some((place, _)) => Self::MovedTo(place),
            None if whole_stamp(&*store).await?.as_ref().is_some_and(is_copied) => Self::Copied,
            None if has_any(&*store, &[Collection::Records]).await?
                || is_served(&*store).await? =>
            {
                Self::HasKeys
            }
            None => Self::Empty,
        })
    }
}

/// The store that the settings name, or else the one that `latchkey serve` would use today.
fn former_store(settings: &Settings, variables: &Variables) -> Result<Option<StoreUrl>, Failure> {
    let data_dir = variables
        .get("LATCHKEY_DATA_DIR")
        .or(settings.written.get(table::DATA_DIR.name))
        .map(PathBuf::from);
    let url = match settings.store() {
        Some(url) => {
            Some(parse_store(url).map_err(|why| {
                Failure::Usage(format!("{}: store: {why}", settings.file.display()))
            })?)
        }
        None if settings.prepared.is_some() => None,
        None if let Some(folder) = data_dir => Some(StoreUrl::sqlite(&folder.join(SQLITE_FILE))),
        None => {
            // These two name what `init` is to prepare.
            let mut variables = variables.clone();
            variables.retain(|name, _| name != "LATCHKEY_STORE" && name != "LATCHKEY_CONFIG");
            resolve_store(None, &Flags::default(), &variables).ok()
        }
    };
    Ok(url.map(StoreUrl::absolute))
}

/// Where the prepared store was, without a user or a password.
fn address_of(Prepared { store, .. }: &Prepared) -> Option<StoreUrl> {
    if store.starts_with('/') {
        Some(StoreUrl::sqlite(store.as_ref()))
    } else {
        parse_store(store).ok()
    }
}

/// Opening a missing file would create it.
async fn existing(url: &StoreUrl) -> Result<Option<Arc<dyn Inventory>>, StoreError> {
    if url.file().is_some_and(|file| !file.exists()) {
        Ok(None)
    } else {
        wait_for_store(connect(&url.clone().patient())).await.map(Some)
    }
}

fn how_to_merge(old: &StoreUrl, settings: &Settings) -> String {
    let mut steps = Vec::new();
    if settings.store().is_some() {
        steps.push("make sure that the settings do not name the old store".to_owned());
    }
    steps.extend(old.file().map(|_| format!("rename {old}")));
    steps.extend(settings.prepared.iter().map(|it| format!("delete {}", it.file.display())));
    format!(
        "The new store has data too, so do not empty it. Stop the old store's servers. If you need its keys, add them with \
         `latchkey store backup` and `latchkey store restore --merge`. Then {}, and run `latchkey init` again",
        steps.join(", ")
    )
}

fn how_to_move(old: &StoreUrl, target: &Target) -> String {
    let from = if old.file().is_some() { format!("'sqlite:{old}'") } else { "OLD_URL".to_owned() };
    let to = if target.url.has_password() {
        "NEW_URL_WITH_PASSWORD_FILE".to_owned()
    } else {
        format!("'{}'", target.text)
    };
    format!(
        "To move the keys, stop all servers, and run:\n  latchkey store copy --move {from} {to}\nThen run `latchkey init` again"
    )
}

fn refusal(why: &str) -> Failure {
    Failure::NotDone(format!("{why}. Nothing was changed."))
}
