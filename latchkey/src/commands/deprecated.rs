//! What scripts for 0.1.0 pass to commands, and read from them.

use latchkey_api::keys::operations::Operated;
use latchkey_core::key::identity::Identity;
use latchkey_core::key::{KEY_LENGTH_MAX_BYTES, KeySyntax, parse};
use serde::Serialize;

use super::failure::Failure;
use super::terminal;
use crate::cli::deprecated::KeyFlags;

/// The identity that `--namespace`, `--client` and `--key` name, if you passed them.
pub(super) fn identity(flags: &KeyFlags, client: Option<&str>) -> Result<Option<String>, Failure> {
    let (Some(namespace), Some(client), Some(key)) = (&flags.namespace, client, &flags.client_key)
    else {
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
        Self { results, single: results.first().filter(|_| results.len() == 1) }
    }
}
