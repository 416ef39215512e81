//! Stops `latchkey init` before it switches to a store that lacks the existing keys, whose retries
//! would run again.
//!
//! The *target* is the store that `--store` names. A store's *stamp* has its id and the time of its
//! last write. `prepared` is the store that an earlier `init` has saved in `server.store`.
//!
//! The id alone does not show that the target has all keys, because a copy has the id of its
//! original. So the target must also include what is at each former address today.

use std::path::PathBuf;

use latchkey_core::data_loss::{Expected, Found, Verdict, judge};
use latchkey_state::{StoreError, StoreUrl};

use super::files;
use super::settings::Settings;
use super::target::Target;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::former_store::{Contents, Former, contents_of, how_to_move};
use crate::commands::store::copy_has_decided_keys;
use crate::config::{
    Flags, Prepared, SQLITE_FILE, Variables, default_data_dir, parse_store, resolve_store, table,
};
use crate::output::print_aside;
use crate::store::stamp_file;

/// Fails if a switch to the target would leave keys behind, or if a restart would empty it. Returns
/// whether the target has keys or tokens.
pub(super) async fn examine(
    target: &Target,
    settings: &Settings,
    variables: &Variables,
) -> Result<bool, Failure> {
    if let Some(file) = target.url.file() {
        files::ensure_writable(file)?;
    }

    let data_dir =
        variables.get("LATCHKEY_DATA_DIR").or(settings.written.get(table::DATA_DIR.name));
    let data_dir = data_dir.map(PathBuf::from);
    let data_dir_or_default = data_dir.clone().or_else(|| default_data_dir(variables));
    let prepared =
        settings.prepared.clone().map(|prepared| prepared.with_data_dir(data_dir_or_default));
    let expected = stamp_file::expected(prepared.as_ref()).map_err(|why| refusal(&why))?;

    let Contents { found, is_in_use, is_memory_only } =
        contents_of(&target.url).await.map_err(|error| target.failure(&error))?;
    let verdict = judge(&found, expected.as_ref());
    if let Verdict::Moved(address) = &verdict {
        return Err(target.failure(&StoreError::moved(address)));
    }

    let is_prepared_store =
        prepared.is_some() && found.stamp.is_some() && verdict != Verdict::Another;
    if is_memory_only && !is_prepared_store {
        return Err(refusal(
            "This Redis has no append-only file and no replica. Its restart would lose keys, and \
             stop payments. Run `CONFIG SET appendonly yes appendfsync always` in Redis, and only \
             then put both into its configuration file",
        ));
    }

    let switch = Switch { target, settings, found: &found, is_in_use, is_prepared_store, expected };
    for old in former_stores(settings, data_dir, variables)? {
        switch.ensure_no_decisions_since(&old).await?;
        if let Some(why) = switch.obstacle_at(&old).await {
            return Err(refusal(&why));
        }
    }

    check_against_prepared(target, &found, verdict, prepared, expected)?;
    Ok(is_in_use)
}

/// The planned switch to the target.
struct Switch<'a> {
    target: &'a Target,
    settings: &'a Settings,
    /// What is in the target.
    found: &'a Found,
    /// Whether the target has keys or tokens.
    is_in_use: bool,
    /// Whether the target is the prepared store, or a copy of it.
    is_prepared_store: bool,
    /// The id and the last known write of the prepared store.
    expected: Option<Expected>,
}

impl Switch<'_> {
    /// Fails if the target is a copy of `old` on which operators have released, resolved or deleted
    /// keys. They may only have been trying the copy out. `store copy --move` lets a person choose.
    async fn ensure_no_decisions_since(&self, old: &StoreUrl) -> Result<(), Failure> {
        let new = &self.target.url;
        let may_be_copy = self.found.has_data && old.address() != new.address();
        if !may_be_copy || !copy_has_decided_keys(old, new).await? {
            return Ok(());
        }

        Err(refusal(&format!(
            "{new} has released, resolved or deleted keys that {old} protects. If that was \
             practice, their retries would run again. To compare both stores, {}\nThen run \
             `latchkey init` again, with the store that you have kept",
            how_to_move(old, new)
        )))
    }

    /// Why the former store `old` forbids the switch, with advice. `None` if it does not.
    async fn obstacle_at(&self, old: &StoreUrl) -> Option<String> {
        let Self { target, settings, .. } = *self;
        let address = old.address();
        if address == target.url.address() {
            return None;
        }

        // The target may be an outdated copy of `old`, as from a trial. It then has no data of its
        // own, and `store copy --move` can fill it again.
        let is_outdated_copy =
            contents_of(old).await.is_ok_and(|former| former.found.includes(self.found));
        let has_own_data = self.is_in_use && !is_outdated_copy;
        let settings_name_no_store = settings.prepared.is_none() && settings.store().is_none();

        // If the target is the prepared store, keys of another installation at `old` do not count.
        let ours = if self.is_prepared_store { self.expected.as_ref() } else { None };
        let moves_followed = 0;
        match Former::at(old, &target.url, ours, moves_followed).await {
            // The target has all that `old` has.
            Former::Included => None,
            // `old` has moved to `next`, which has no keys or cannot be read.
            Former::Gone(next) => {
                warn_of_gone(&next);
                None
            }
            Former::NoKeys if settings_name_no_store => None,
            Former::NoKeys | Former::Unreadable if self.is_prepared_store => {
                warn_of_gone(&address);
                None
            }
            // A store that the settings name may only look empty, as without its volume.
            Former::NoKeys | Former::Unreadable => Some(format!(
                "This machine has used another store, {address}. If you need nothing of it, {}. {}",
                how_to_leave(old, settings),
                advice(old, target, settings, has_own_data)
            )),
            Former::HasKeys(url) => Some(format!(
                "{} has keys or a server, and its retries would run again on another store. {}",
                url.address(),
                advice(&url, target, settings, has_own_data)
            )),
            Former::Moved(new) => Some(format!(
                "Your keys have moved from {address} to {new}. Pass that store. If it is lost, \
                 restore a backup first"
            )),
        }
    }
}

/// Compares the target with the store that an earlier `init` has `prepared`. If there is one, fails
/// for a target without a stamp, and for another store that is no fresh start. Otherwise warns if
/// the target is new, is such a fresh start, or lacks writes.
fn check_against_prepared(
    target: &Target,
    found: &Found,
    verdict: Verdict,
    prepared: Option<Prepared>,
    expected: Option<Expected>,
) -> Result<(), Failure> {
    // A fresh start is a store that began after the last write that this machine has seen. A
    // machine whose server has never run has seen none, so any other store counts as wrong.
    let seen = expected.and_then(|expected| expected.seen);
    let is_fresh_start = match (&found.stamp, seen) {
        (Some(stamp), Some(seen)) => stamp.as_seen().began_after(&seen),
        _ => false,
    };
    let is_lost = found.stamp.is_none() || (verdict == Verdict::Another && !is_fresh_start);

    match (prepared, verdict) {
        (Some(prepared), _) if is_lost => {
            return Err(refusal(&format!(
                "{} does not have the store that was prepared here. Check its URL and its volume, or run `latchkey \
                 store restore`. If you have merged its keys into this store, or want to start without them, \
                 delete {}",
                target.url,
                prepared.file().display()
            )));
        }
        (_, Verdict::Another) => print_aside(
            "This store has replaced the one that was prepared here. Retries of the old one's keys will run again.\n",
        ),
        (_, Verdict::Older) => print_aside(
            "This store lacks writes that this machine has seen. The server will report that loss.\n",
        ),
        (_, Verdict::New) => print_aside(
            "This is a new store. If another server has your keys, do not start this one: first copy that \
             server's server.toml, server.env and server.store here.\n",
        ),
        (_, Verdict::Same | Verdict::Moved(_)) => {}
    }
    Ok(())
}

/// The store that the settings name, and the prepared store if that is another. With neither, the
/// store that `latchkey serve` would use today.
fn former_stores(
    settings: &Settings,
    data_dir: Option<PathBuf>,
    variables: &Variables,
) -> Result<Vec<StoreUrl>, Failure> {
    let invalid = |why| Failure::Usage(format!("{}: store: {why}", settings.file.display()));
    let named = match settings.store() {
        Some(url) => Some(parse_store(url).map_err(invalid)?),
        None if settings.prepared.is_some() => None,
        None if let Some(folder) = data_dir => Some(StoreUrl::sqlite(&folder.join(SQLITE_FILE))),
        None => {
            // These two variables are arguments of `init`, so they describe the target.
            let mut variables = variables.clone();
            variables.retain(|name, _| name != "LATCHKEY_STORE" && name != "LATCHKEY_CONFIG");
            resolve_store(None, &Flags::default(), &variables).ok()
        }
    };

    let mut stores = Vec::new();
    if let Some(url) = &named {
        stores.push(url.clone().absolute());
    }
    if let Some(prepared) = &settings.prepared
        && named.is_none_or(|url| !prepared.is_at(&url))
    {
        stores.push(prepared.url.clone());
    }
    Ok(stores)
}

fn warn_of_gone(address: &str) {
    print_aside(&format!(
        "The former address, {address}, has no keys, or cannot be read. If that is a separate \
         store, and was used after this copy was made, stop: retries of its requests would run \
         again.\n"
    ));
}

/// The step after which `init` no longer counts `old` as a former store.
fn how_to_leave(old: &StoreUrl, settings: &Settings) -> String {
    let named = format!("write the new `store` into {}", settings.file.display());
    match &settings.prepared {
        Some(prepared) => format!("{named}, and delete {}", prepared.file().display()),
        None if settings.store().is_none() && old.file().is_some() => format!("rename {old}"),
        None => named,
    }
}

/// How to get the keys of `old` into the target, or how to keep the two apart. `has_own_data` is
/// about the target.
fn advice(old: &StoreUrl, target: &Target, settings: &Settings, has_own_data: bool) -> String {
    let separate = format!(
        "\nFor a separate installation, such as staging, run this in an empty folder:\n  LATCHKEY_DATA_DIR=. XDG_DATA_HOME=$PWD {}\n",
        crate::store::init_command("server.toml".as_ref(), &target.url)
    );

    let how_to_move = how_to_move(old, &target.url);
    if has_own_data {
        return format!(
            "The new store has data too, so do not empty it.{separate}To join the two, stop the \
             old store's servers, and add its keys with `latchkey store backup` and `latchkey \
             store restore --merge`. A trial copy that has served no real requests needs no merge. \
             Next, to close the old store, {how_to_move}\nThen {}, and run `latchkey init` again",
            how_to_leave(old, settings)
        );
    }
    format!(
        "{separate}To move the keys, stop all servers, and {how_to_move}\nThen run `latchkey init` again"
    )
}

fn refusal(why: &str) -> Failure {
    Failure::NotDone(format!("{why}. Nothing was changed."))
}
