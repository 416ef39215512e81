//! Flags of 0.1.0 that still work. `--help` leaves them out, and `docs/upgrading.md` lists them.

use clap::Args;

/// Names a key together with `--client`.
#[derive(Args, Clone, Debug, Default)]
pub struct KeyFlags {
    /// The deployment's namespace
    #[arg(long, hide = true, requires_all = ["client", "client_key"], conflicts_with = "key")]
    pub namespace: Option<String>,

    /// The key that the client sent; - reads it from standard input
    #[arg(long = "key", value_name = "KEY", hide = true, allow_hyphen_values = true)]
    #[arg(requires = "namespace", conflicts_with = "key")]
    pub client_key: Option<String>,
}

/// Flags of `keys list`.
#[derive(Args, Debug)]
pub struct ListFlags {
    /// --older-than, in seconds
    #[arg(long, hide = true, conflicts_with = "older_than")]
    pub age_min_s: Option<u64>,

    /// Only keys with at least so many attempts
    #[arg(long, hide = true)]
    pub attempt_min: Option<u32>,

    /// The `next` of the page before
    #[arg(long, hide = true, conflicts_with_all = ["all", "page", "sort", "reverse"])]
    pub cursor: Option<String>,
}
