//! `latchkey keys show`: finds one key, and prints its state and timeline.

use clap::Args;

use super::find::Lookup;
use super::{details, find};
use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::terminal;
use crate::output::{is_terminal, print, print_aside, print_json};

/// The arguments of `keys show`.
#[derive(Args, Debug)]
pub struct ShowArguments {
    /// The label or the client's key, or a part of either, the first digits of an identity, the upstream key, a
    /// request id, or a client's name; - reads it from standard input
    #[arg(value_name = "KEY")]
    pub key: String,

    /// Only keys of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// List all tries of an order, and not only the latest 20
    #[arg(long)]
    pub all_tries: bool,

    /// The server, and the form of the output.
    #[command(flatten)]
    pub server: ServerArguments,
}

pub(super) fn run(arguments: &ShowArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.server)?;

    // A server needs some seconds to store the id of a rejected request. A person gets to wait for
    // that. A script, even one that starts from a terminal, gets "not found" at once.
    let is_for_person = terminal::is_interactive() && is_terminal() && !arguments.server.json;
    let lookup = if is_for_person { Lookup::PartAndWait } else { Lookup::Part };
    let response = find::detail_by(&client, &arguments.key, arguments.client.as_deref(), lookup)?;

    // With `-`, further keys on standard input would be ignored in silence.
    terminal::check_no_key_is_left([&arguments.key])?;

    if arguments.server.json {
        print_json(&response.text);
        return Ok(());
    }

    if arguments.all_tries {
        print(&details::with_tries(&response.body, usize::MAX));
    } else {
        print(&details::with_latest_tries(&response.body));
    }
    print_aside(&details::lookup_advice(&response.body.summary));
    Ok(())
}
