//! What scripts for 0.1.0 pass to `latchkey keys`, and read from it. `--help` leaves these flags
//! out, and `docs/from-0.1.0.md` lists them.

use clap::Args;
use latchkey_api::keys::operations::Operated;
use latchkey_core::key::identity::Identity;
use latchkey_core::key::{KEY_LENGTH_MAX_BYTES, KeySyntax, parse};
use serde::Serialize;

use crate::commands::shared::failure::Failure;
use crate::commands::shared::terminal;

/// For a command that has no filter `--namespace`.
#[derive(Args, Clone, Debug, Default)]
pub struct NamespaceFlag {
    /// The deployment's namespace
    #[arg(long, hide = true, requires = "client_key", conflicts_with = "key")]
    pub namespace: Option<String>,
}

/// Names a key together with `--namespace` and `--client`.
#[derive(Args, Clone, Debug, Default)]
pub struct KeyFlags {
    /// The key that the client sent; - reads it from standard input
    #[arg(long = "key", value_name = "KEY", hide = true, allow_hyphen_values = true)]
    #[arg(requires_all = ["namespace", "client"], conflicts_with = "key")]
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

/// The identity that `--namespace`, `--client` and `--key` name, if you passed them.
pub(super) fn identity(
    flags: &KeyFlags,
    namespace: Option<&str>,
    client: Option<&str>,
) -> Result<Option<String>, Failure> {
    let (Some(namespace), Some(client), Some(key)) = (namespace, client, &flags.client_key) else {
        return Ok(None);
    };
    let text = terminal::name_or_input(key)?;
    let Ok(Some(key)) = parse(&[text.as_bytes()], KeySyntax::Lenient, KEY_LENGTH_MAX_BYTES) else {
        return Err(Failure::Usage(
            "--key is invalid. Write it as the client sends it.".to_owned(),
        ));
    };
    Ok(Some(Identity::new(namespace, client, &key).to_hex()))
}

/// The JSON of a change. The result of a single key is also at the top, as in 0.1.0.
#[derive(Serialize)]
pub(super) struct Results<'a> {
    results: &'a [Operated],
    #[serde(flatten)]
    single: Option<&'a Operated>,
}

impl<'a> Results<'a> {
    pub(super) fn new(results: &'a [Operated]) -> Self {
        let single = if let [only] = results { Some(only) } else { None };
        Self { results, single }
    }
}
