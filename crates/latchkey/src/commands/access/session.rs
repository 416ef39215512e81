//! `latchkey session`: lists who is signed in to the dashboard, and signs them out.

use clap::Subcommand;
use latchkey_api::Named as _;
use latchkey_api::access::{EndAccess, SessionList};

use crate::commands::shared::arguments::{SERVER_HELP, ServerArguments};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::commands::shared::terminal;
use crate::output::{print_aside, print_json};
use crate::text;

/// The commands for browsers that are signed in.
#[derive(Debug, Subcommand)]
pub enum SessionCommand {
    /// List the sessions
    #[command(after_long_help = SERVER_HELP)]
    List(ServerArguments),

    /// End sessions. Their users can sign in again while they have a token or a group
    #[command(after_long_help = SERVER_HELP)]
    End {
        /// A session's id, or a user as the list shows them
        #[arg(value_name = "ID_OR_USER")]
        which: String,

        /// Reason for the audit log
        #[arg(long, value_name = "TEXT")]
        reason: String,

        /// The server to call, the token for it, and `--json`.
        #[command(flatten)]
        server: ServerArguments,
    },
}

pub(crate) fn run(command: &SessionCommand) -> Result<(), Failure> {
    match command {
        SessionCommand::List(server) => Client::new(server)?.show("/sessions", &(), print),
        SessionCommand::End { which, reason, server } => end(which, reason, server),
    }
}

/// Ends the session with the id `which`, or all sessions of the user with that name.
fn end(which: &str, reason: &str, server: &ServerArguments) -> Result<(), Failure> {
    let client = Client::new(server)?;
    let reason = terminal::valid_reason(reason)?;

    let open = client.get::<SessionList>("/sessions", &())?.body.sessions;
    let mut ended = Vec::new();
    for session in open.iter().filter(|session| session.id == which || session.actor == which) {
        let path = format!("/sessions/{}/end", session.id);
        ended.push(client.post(&path, &EndAccess { reason: reason.clone() })?);
    }
    if ended.is_empty() {
        let which = text::shown(which);
        return Err(Failure::NotDone(format!(
            "No session of {which}. `latchkey session list` shows all."
        )));
    }

    print_aside(&format!("Ended sessions: {}.\n", ended.len()));
    if server.json {
        print_json(&serde_json::to_string(&SessionList { sessions: ended }).unwrap_or_default());
    }
    Ok(())
}

fn print(SessionList { sessions }: SessionList) {
    let mut table = Table::new(&["ID", "USER", "ROLE", "FROM", "LAST USED"]);
    for session in sessions {
        table.add([
            session.id,
            session.actor,
            session.role.name().to_owned(),
            session.address,
            text::time(session.used_at_us),
        ]);
    }
    table.print("No sessions.\n");
}
