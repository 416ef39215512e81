//! `latchkey store`: commands for a whole store.

mod acknowledge;
mod backup;
mod compare;
mod copy;
mod inspect;
mod move_back;
mod opened;
mod restore;

pub(crate) use compare::copy_has_decided_keys;

use std::path::PathBuf;

use clap::Subcommand;
use latchkey_core::wire::is_placeholder;
use latchkey_state::{Collection, Entry};
use serde_json::Value;

use self::copy::CopyOptions;
use super::shared::failure::Failure;
use super::shared::open_store::StoreArguments;
use crate::output::{print, print_json};

/// The commands for a whole store.
#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// Copy everything into an empty store of any kind
    ///
    /// Stop all servers first. No server uses the copy until it is complete. If you interrupt the command,
    /// run it again.
    ///
    /// With --move, the destination may be an earlier copy. If it is out of date, it is filled again. If it
    /// has everything, the source is only marked, and the destination's servers can keep running.
    #[command(after_long_help = HELP)]
    Copy {
        /// The source store, in the format of --store
        from: String,
        /// The destination store
        to: String,
        /// Then mark the source, so that servers and commands refuse it and name the new store
        #[arg(long = "move")]
        moves: bool,
        /// Move although the newer store has released, resolved or deleted keys that the older one protects. Their retries can run again
        #[arg(long, requires = "moves")]
        keep_decisions: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },

    /// Write a backup into a new file, while servers run
    ///
    /// The file is a SQLite store, whatever kind yours is. It appears only when the backup is complete.
    #[command(after_long_help = HELP)]
    Backup {
        /// The new file
        file: PathBuf,
        /// The store.
        #[command(flatten)]
        store: StoreArguments,
    },

    /// Restore missing data from a backup, while servers run
    ///
    /// Newer keys stay. The command lists the time range that is still missing, keys without an outcome, and
    /// tokens. If you interrupt it, run it again.
    #[command(after_long_help = HELP)]
    Restore {
        /// A file from `latchkey store backup`, or a whole copy of a SQLite store
        file: PathBuf,
        /// Also accept a backup of another store
        #[arg(long)]
        merge: bool,
        /// With --merge: also take the releases and results that operators have entered in the backup
        #[arg(long, requires = "merge")]
        keep_decisions: bool,
        /// The store.
        #[command(flatten)]
        store: StoreArguments,
    },

    /// Read the whole store, and report damage and lost data
    #[command(after_long_help = HELP)]
    Check(StoreArguments),

    /// Show how many entries the store has, and how much space it takes
    #[command(after_long_help = HELP)]
    Size(StoreArguments),

    /// Acknowledge a data loss
    ///
    /// The alert ends, and rules that reject requests after a loss run them again.
    #[command(after_long_help = HELP)]
    Acknowledge {
        /// Reason for the audit log
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// The store.
        #[command(flatten)]
        store: StoreArguments,
    },
}

/// The end of the help.
pub(crate) const HELP: &str = "\
These commands open the store directly. Use the same settings as `latchkey serve`, and with SQLite the
same user.

Exit codes:
  0  done
  1  not done, or the store is damaged or has a loss that is not acknowledged
  2  wrong usage, or an invalid setting
  3  a store is unavailable

Examples:
  latchkey store backup monday.sqlite --config /etc/latchkey/server.toml
  latchkey store check --store sqlite:monday.sqlite
  latchkey store copy --move sqlite:/var/lib/latchkey/state.sqlite redis://127.0.0.1:6379

More: docs/stores.md.";

pub(crate) async fn run(command: &StoreCommand) -> Result<(), Failure> {
    match command {
        StoreCommand::Copy { from, to, moves, keep_decisions, json } => {
            let options = CopyOptions { moves: *moves, keep_decisions: *keep_decisions };
            copy::copy(from, to, options, *json).await
        }
        StoreCommand::Backup { file, store } => backup::backup(file, store).await,
        StoreCommand::Restore { file, merge, keep_decisions, store } => {
            let options =
                restore::RestoreOptions { merge: *merge, keep_decisions: *keep_decisions };
            restore::restore(file, options, store).await
        }
        StoreCommand::Check(store) => inspect::check(store).await,
        StoreCommand::Size(store) => inspect::size(store).await,
        StoreCommand::Acknowledge { reason, store } => {
            acknowledge::acknowledge(reason, store).await
        }
    }
}

/// Whether the entry is the record of a key. A *placeholder* is not: it is only another name of a
/// key or an order.
fn is_key(entry: &Entry) -> bool {
    entry.collection == Collection::Records && !is_placeholder(&entry.value.bytes)
}

fn count_keys(entries: &[Entry]) -> usize {
    entries.iter().filter(|entry| is_key(entry)).count()
}

fn report(as_json: bool, json: &Value, text: &str) {
    if as_json { print_json(&json.to_string()) } else { print(text) }
}
