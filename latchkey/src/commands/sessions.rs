//! `session list` and `session end`.

use latchkey_api::Named as _;
use latchkey_api::access::{EndAccess, SessionList};

use super::failure::Failure;
use super::http::Client;
use super::table::Table;
use super::{print_json, terminal, text};
use crate::cli::operator::SessionCommand;
use crate::cli::shared::ServerArguments;

pub(super) fn run(command: &SessionCommand) -> Result<(), Failure> {
    match command {
        SessionCommand::List(server) => Client::new(server)?.show("/sessions", &(), print),
        SessionCommand::End { which, reason, server } => end(which, reason, server),
    }
}

fn end(which: &str, reason: &str, server: &ServerArguments) -> Result<(), Failure> {
    let (client, reason) = (Client::new(server)?, terminal::valid_reason(reason)?);
    let open = client.get::<SessionList>("/sessions", &())?.body.sessions;
    let mut sessions = Vec::new();
    for session in open.iter().filter(|it| it.id == which || it.actor == which) {
        let path = format!("/sessions/{}/end", session.id);
        sessions.push(client.post(&path, &EndAccess { reason: reason.clone() })?);
    }
    if sessions.is_empty() {
        let which = text::shown(which);
        return Err(Failure::NotDone(format!(
            "No session of {which}. `latchkey session list` shows all."
        )));
    }
    crate::say_aside(&format!("Ended sessions: {}.\n", sessions.len()));
    if server.json {
        print_json(&serde_json::to_string(&SessionList { sessions }).unwrap_or_default());
    }
    Ok(())
}

fn print(SessionList { sessions }: SessionList) {
    let mut table = Table::new(&["ID", "USER", "ROLE", "FROM", "LAST USED"]);
    for it in sessions {
        table.add([
            it.id,
            it.actor,
            it.role.name().to_owned(),
            it.address,
            text::time(it.used_at_us),
        ]);
    }
    table.print("No sessions.\n");
}
