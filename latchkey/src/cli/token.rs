//! The arguments of `latchkey token`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use latchkey_api::access::Role;

use super::shared::named;
use crate::config::Flags;

/// The commands for tokens.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a token
    ///
    /// Only the token goes to standard output. Messages go to standard error.
    #[command(after_long_help = AFTER)]
    Create(CreateArguments),

    /// List tokens (secrets are not shown)
    #[command(after_long_help = AFTER)]
    List(StoreArguments),

    /// Revoke a token
    #[command(after_long_help = AFTER)]
    Revoke(RevokeArguments),

    /// Accept the listed tokens again, after the store has lost data
    ///
    /// The store may also have lost that you revoked a token. Check `latchkey token list`, and revoke
    /// it again first.
    #[command(after_long_help = AFTER)]
    Confirm(StoreArguments),
}

/// The store, with the same settings as for `serve`.
#[derive(Args, Clone, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct StoreArguments {
    /// Read settings from this TOML file [env: LATCHKEY_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// The store: sqlite:<file>, postgres://<host>/<database> or redis://<host>
    /// [default: a SQLite file in the data directory]
    #[arg(long, value_name = "STORE")]
    pub store: Option<String>,

    /// The directory with the SQLite file
    /// [default: $XDG_DATA_HOME/latchkey or ~/.local/share/latchkey]
    #[arg(long, value_name = "DIRECTORY")]
    pub data_dir: Option<String>,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// The arguments of `token create`.
#[derive(Args, Debug)]
pub struct CreateArguments {
    /// Whose it is, or what for. The audit log shows it
    #[arg(long, value_name = "NAME")]
    pub name: String,

    /// Viewers can read, operators can also change keys
    #[arg(long, value_name = "ROLE", value_parser = named::<Role>())]
    pub role: Role,

    /// Also allow to see stored bodies
    #[arg(long)]
    pub bodies: bool,

    /// Limit it to this namespace. Repeat it for several [default: all]
    #[arg(long = "namespace", value_name = "NAME", value_parser = namespace)]
    pub namespaces: Vec<String>,

    /// How long the token is valid, for example 12h or 90d, or `never`
    #[arg(long, value_name = "TIME", default_value = "90d", value_parser = life)]
    pub expires: Life,

    /// The store.
    #[command(flatten)]
    pub store: StoreArguments,
}

/// How long a token is valid, if it expires.
#[derive(Clone, Copy, Debug)]
pub struct Life(pub Option<Duration>);

fn namespace(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() || text.len() > 128 || text.contains(char::is_control) {
        return Err("write the `namespace` of the filter's configuration");
    }
    if text.contains(',') { Err("repeat --namespace for each one") } else { Ok(text.to_owned()) }
}

fn life(text: &str) -> Result<Life, humantime::DurationError> {
    if text == "never" {
        return Ok(Life(None));
    }
    humantime::parse_duration(text).map(|life| Life(Some(life)))
}

/// The arguments of `token revoke`.
#[derive(Args, Debug)]
pub struct RevokeArguments {
    /// The token's id, from `latchkey token list`
    #[arg(value_name = "ID")]
    pub id: String,

    /// The store.
    #[command(flatten)]
    pub store: StoreArguments,
}

/// The end of the help.
pub(super) const AFTER: &str = "\
This opens the store directly. Use the same settings as `latchkey serve`: --store or LATCHKEY_STORE,
--data-dir, or --config.

Exit codes:
  0  done
  1  token not found
  2  wrong usage, or an invalid setting
  3  the store is unavailable

Example:
  export LATCHKEY_ADMIN_TOKEN=\"$(latchkey token create --name anna --role operator)\"";

impl StoreArguments {
    /// The same flags for `serve`.
    #[must_use]
    pub fn flags(&self) -> Flags {
        let flags = [("store", &self.store), ("data_dir", &self.data_dir)];
        Flags(flags.into_iter().filter_map(|(name, it)| Some((name, it.clone()?))).collect())
    }
}
