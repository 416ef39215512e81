//! The arguments of `latchkey token`, with the default life of a new token.

use std::time::Duration;

use clap::{Args, Subcommand};
use latchkey_api::access::Role;

use crate::commands::shared::arguments::named;
use crate::commands::shared::open_store::StoreArguments;

/// The commands for tokens.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a token
    ///
    /// Only the token goes to standard output. Messages go to standard error.
    #[command(after_long_help = HELP)]
    Create(CreateArguments),

    /// List tokens (secrets are not shown)
    #[command(after_long_help = HELP)]
    List(StoreArguments),

    /// Revoke a token
    #[command(after_long_help = HELP)]
    Revoke(RevokeArguments),

    /// Accept the listed tokens again, after the store has lost data
    ///
    /// A token that you revoked may be back after the loss. Check `latchkey token list`, and revoke
    /// such tokens again first.
    #[command(after_long_help = HELP)]
    Confirm(StoreArguments),
}

/// The arguments of `token create`.
#[derive(Args, Debug)]
pub struct CreateArguments {
    /// Token owner or purpose, shown in the audit log
    #[arg(long, value_name = "NAME")]
    pub name: String,

    /// Viewers can read, operators can also change keys
    #[arg(long, value_name = "ROLE", value_parser = named::<Role>())]
    pub role: Role,

    /// Allow the token to read stored response bodies
    #[arg(long)]
    pub bodies: bool,

    /// Restrict the token to this namespace. Repeatable [default: all]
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
pub(crate) const HELP: &str = "\
This opens the store directly. Use the same settings as `latchkey serve`: --store or LATCHKEY_STORE,
--data-dir, or --config. Without any, it finds a running `latchkey up`.

Exit codes:
  0  done
  1  token not found
  2  wrong usage, or an invalid setting
  3  the store is unavailable

Example:
  export LATCHKEY_ADMIN_TOKEN=\"$(latchkey token create --name anna --role operator)\"";
