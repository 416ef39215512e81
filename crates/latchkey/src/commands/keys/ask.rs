//! `latchkey keys ask`: makes the server ask the upstream service again, now, whether these keys'
//! requests took effect.

use clap::Args;
use latchkey_api::questions::{ASK_AGAIN_MAX, AskAgain, AskedKeys};

use super::find::{self, Which};
use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::output::{print, print_json};
use crate::text;

/// The arguments of `keys ask`.
#[derive(Args, Debug)]
pub struct AskArguments {
    /// The keys to change.
    #[command(flatten)]
    pub which: Which,

    /// The server.
    #[command(flatten)]
    pub server: ServerArguments,
}

pub(super) fn run(AskArguments { which, server }: &AskArguments) -> Result<(), Failure> {
    let client = Client::new(server)?;
    let keys = find::selected_or_asked_about(&client, which)?;
    if keys.is_empty() {
        return Err(Failure::NotDone("No matching keys. Nothing was asked.".to_owned()));
    }

    let mut result = AskedKeys::default();
    for chunk in keys.chunks(ASK_AGAIN_MAX) {
        let identities = chunk.iter().map(|key| key.identity.clone()).collect();
        result.add(client.post("/keys/ask", &AskAgain { identities })?);
    }

    if server.json {
        print_json(&serde_json::json!(result).to_string());
    } else {
        for sentence in result.sentences() {
            print(&format!("{}\n", text::shown(&sentence)));
        }
    }

    match result.not_asked.len() {
        0 => Ok(()),
        left => Err(Failure::NotDone(format!("{left} of {} keys get no question.", keys.len()))),
    }
}
