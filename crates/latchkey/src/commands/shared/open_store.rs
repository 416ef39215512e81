//! For commands that open the store themselves, next to a server or without one.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use clap::Args;
use latchkey_admin_api::{Actor, AuditLog, COMMAND_ADDRESS};
use latchkey_core::data_loss::Expected;
use latchkey_state::open::{connect, drive};
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::transfer::find;
use latchkey_state::{Driver, Store, StoreClock, StoreError, StoreUrl};

use super::failure::Failure;
use super::find_up;
use crate::config::{
    Flags, GuardedStore, Variables, process_variables, resolve_guards, resolve_secrets,
};
use crate::output::print_aside;
use crate::store;
use crate::store::stamp_file;

/// The store, with the same settings as for `serve`.
#[derive(Args, Clone, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct StoreArguments {
    /// Read settings from this TOML file [env: LATCHKEY_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// The store: sqlite:<file>, postgres://<host>/<database> or rediss://<host>
    /// [default: a SQLite file in the data directory]
    #[arg(long, value_name = "STORE")]
    pub store: Option<String>,

    /// The directory with the SQLite file
    /// [default: $XDG_DATA_HOME/latchkey or ~/.local/share/latchkey, or else that of a running `latchkey up`]
    #[arg(long, value_name = "DIRECTORY")]
    pub data_dir: Option<String>,

    /// Print JSON
    #[arg(long)]
    pub json: bool,

    /// Found once, so that all parts of a command use the same store.
    #[arg(skip)]
    variables: OnceLock<Variables>,
}

impl StoreArguments {
    /// The same flags for `serve`.
    #[must_use]
    pub fn flags(&self) -> Flags {
        Flags::of_store(self.store.clone(), self.data_dir.clone())
    }

    /// The process's variables. They lead to a running `latchkey up` if nothing else names a store.
    pub(crate) fn variables(&self) -> &Variables {
        self.variables.get_or_init(|| {
            let has_flag = self.config.is_some() || self.store.is_some() || self.data_dir.is_some();
            if has_flag {
                process_variables()
            } else {
                find_up::store_variables(process_variables())
            }
        })
    }

    /// The same arguments, for a command that must not reach a store that nobody named.
    pub(crate) fn without_running_up(&self) -> Self {
        Self { variables: OnceLock::from(process_variables()), ..self.clone() }
    }
}

/// What to do if the store does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absent {
    /// Create it, as `serve` would.
    Make,
    /// Create it, also under `store_must_exist`.
    Restore,
    /// Say that it is missing: you look in the wrong place.
    Tell,
}

/// The store of `arguments`, and where it is, without passwords.
pub(crate) async fn open(
    arguments: &StoreArguments,
    absent: Absent,
) -> Result<(Arc<Driver>, String), Failure> {
    locate(arguments, absent)?.open().await
}

/// A command's store, and what this machine knows of it.
pub(crate) struct Located {
    pub(crate) url: StoreUrl,
    /// The id and the last known write of the store, if `latchkey init` has prepared it here.
    pub(crate) expected: Option<Expected>,
    must_exist: bool,
}

impl Located {
    pub(crate) async fn open(&self) -> Result<(Arc<Driver>, String), Failure> {
        let opening = async {
            let store: Arc<dyn Store> = match connect(&self.url.clone().patient()).await {
                // A database without our tables reads like an empty store.
                Err(StoreError::Absent) => Arc::new(MemoryStore::new(StoreClock::system())),
                connected => connected?,
            };
            store::admit(&find(&*store).await?, self.expected.as_ref(), self.must_exist)?;
            Ok((drive(store).await?, self.url.to_string()))
        };

        wait_for_store(opening).await.map_err(|error: StoreError| {
            let is_down = error.is_temporary() && self.url.file().is_none();
            let advice = if is_down { " Start the store, and try again." } else { "" };
            Failure::Unreachable(format!(
                "cannot open {}: {}.{advice}",
                self.url,
                store::why(&error)
            ))
        })
    }
}

/// Shows progress while a store opens.
pub(crate) async fn wait_for_store<T>(opening: impl Future<Output = T>) -> T {
    let progress =
        |seconds: u64| print_aside(&format!("Still waiting for the store ({seconds} s).\n"));
    store::with_progress(opening, progress).await
}

/// Finds the store that the arguments or the settings name, and prints its address. Fails if that
/// is a missing SQLite file, unless `absent` allows creating it.
pub(crate) fn locate(arguments: &StoreArguments, absent: Absent) -> Result<Located, Failure> {
    let GuardedStore { url, must_exist, prepared } =
        resolve_guards(arguments.config.as_deref(), &arguments.flags(), arguments.variables())?;
    // A backup may run as a user who cannot read the server's stamp file. The store's id still
    // counts.
    let expected = stamp_file::expected(prepared.as_ref()).unwrap_or_else(|why| {
        print_aside(&format!("latchkey: {why}.\n"));
        prepared.map(|prepared| Expected { id: prepared.id, seen: None })
    });

    let may_create = absent == Absent::Restore || (absent == Absent::Make && !must_exist);
    if url.file().is_some_and(|path| matches!(path.try_exists(), Ok(false))) {
        if !may_create {
            return Err(Failure::Unreachable(format!(
                "No store at {url}. Pass the server's --store or --data-dir, or its \
                 configuration file with --config. `latchkey init` creates a store."
            )));
        }
        print_aside(&format!(
            "This creates a new store at {url}. If the server has another one, pass its \
             --store, --data-dir or --config.\n"
        ));
    }

    announce(&url);
    Ok(Located { url: if may_create { url } else { url.existing() }, expected, must_exist })
}

/// Says which store a command opens, so that nobody works on the wrong one unawares.
pub(crate) fn announce(url: &StoreUrl) {
    print_aside(&format!("Store: {url}\n"));
}

/// Who runs these commands, in the audit log.
pub(crate) fn actor() -> Actor {
    Actor::without_token("command line", COMMAND_ADDRESS)
}

/// The audit log of `driver`, with the secret that the server's settings name.
pub(crate) fn audit_log(
    driver: &Arc<Driver>,
    arguments: &StoreArguments,
) -> Result<AuditLog, Failure> {
    let secrets =
        resolve_secrets(arguments.config.as_deref(), &arguments.flags(), arguments.variables())?;
    Ok(AuditLog::new(Arc::clone(driver), secrets))
}

/// The audit log for a command that appends to it. Warns if the command cannot sign its entries.
pub(crate) async fn audit_log_to_append(
    driver: &Arc<Driver>,
    arguments: &StoreArguments,
) -> Result<AuditLog, Failure> {
    let log = audit_log(driver, arguments)?;
    // If the store fails, the command itself reports that.
    if log.lacks_secret().await.unwrap_or(false) {
        print_aside(
            "This command has no secret, so `latchkey audit verify` will report its audit entries \
             as not covered. To sign them, set LATCHKEY_SECRET or LATCHKEY_SECRET_FILE.\n",
        );
    }
    Ok(log)
}

/// Runs a command that opens a store.
pub(crate) fn block_on(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let failed = |why| Failure::Unreachable(format!("The runtime cannot be started: {why}."));
    runtime.map_err(failed)?.block_on(command)
}
