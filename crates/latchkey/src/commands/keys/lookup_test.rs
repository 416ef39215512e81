//! `latchkey lookup-test`: tries a lookup's file on a stored key, and changes nothing.

use std::path::PathBuf;

use clap::Args;
use latchkey_admin_api::{Found, Lookup, PrivateAuthorities, Wanted, host_of, try_lookup};
use latchkey_api::keys::KeyDetail;
use latchkey_core::time::StoreTime;
use serde_json::json;

use super::find;
use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::output::{print, print_json};

/// The arguments of `lookup-test`.
#[derive(Args, Debug)]
pub struct LookupTestArguments {
    /// The lookup's JSON file
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// A stuck or finished key, named as for `keys show`
    #[arg(value_name = "KEY")]
    key: String,

    /// Only keys of this client
    #[arg(long, value_name = "NAME")]
    client: Option<String>,

    /// PEM file with additional CA certificates to trust for the lookup's URL
    #[arg(long, value_name = "FILE")]
    ask_ca_file: Option<String>,

    #[command(flatten)]
    server: ServerArguments,
}

pub(crate) fn run(arguments: &LookupTestArguments) -> Result<(), Failure> {
    let lookup = Lookup::read(&arguments.file).map_err(Failure::Usage)?;
    let authorities = arguments.ask_ca_file.as_deref().map(PrivateAuthorities::read).transpose();
    let authorities = authorities.map_err(Failure::Usage)?.unwrap_or_default();

    let client = Client::new(&arguments.server)?;
    let KeyDetail { summary: key, attempt_ended_by_us: attempt_ended_by, now_us: now, .. } =
        find::detail(&client, &arguments.key, arguments.client.as_deref())?.body;
    let wanted = Wanted {
        label: &key.label,
        upstream_key: &key.upstream_key,
        client: &key.client,
        began: StoreTime(key.fence),
        ended: attempt_ended_by,
    };

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|why| Failure::Usage(format!("Cannot start: {why}.")))?;
    let found = runtime.block_on(try_lookup(&lookup, wanted, authorities, now));

    let (answer, detail) = found.describe();
    if arguments.server.json {
        print_json(&json!({ "answer": answer, "detail": detail }).to_string());
    } else {
        print(&format!("{} at {}. {detail}\n", answer.label(), host_of(lookup.address())));
    }

    if !matches!(found, Found::Done(_)) {
        return Err(Failure::NotDone("This lookup would not resolve the key.".to_owned()));
    }
    if !arguments.server.json {
        print(
            "A server would resolve such a key, unless a warning speaks against it. Nothing was changed.\n",
        );
    }
    Ok(())
}
