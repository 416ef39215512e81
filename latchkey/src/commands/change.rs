//! `keys release`, `keys resolve` and `keys delete`.
//!
//! The keys are shown first, with what will happen. After you confirm, the server changes each of them
//! if it is still as it was shown.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use latchkey_api::Named as _;
use latchkey_api::keys::actions::{Effect, KeyAction, STILL_LISTENING};
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::operations::{
    BULK_MAX, BulkOperated, BulkRelease, BulkResolve, Forget, Operated, OperationOutcome, Proposal,
    Release, Resolve, Selected, SuppliedResponse,
};
use latchkey_api::keys::{KeyState, KeySummary};

use super::deprecated::Results;
use super::failure::Failure;
use super::http::Client;
use super::key_table::{short, table};
use super::table::Table;
use super::{find, print, print_json, show, terminal, text};
use crate::cli::keys::{
    ApproveArguments, ChangeArguments, DeleteArguments, Overrides, ReleaseArguments,
    ResolveArguments, Which,
};

/// What to do after an unknown result.
const AFTER_UNKNOWN: &str =
    "Check with `latchkey keys show` and `latchkey audit` before you try again.";

/// The longest body that is sent, in bytes. The server takes less.
const BODY_BYTES_MAX: u64 = 2 << 20;

/// What to do to the keys.
struct Wanted {
    action: KeyAction,
    force: bool,
    /// The status and the response to record.
    status: Option<u16>,
    response: Option<SuppliedResponse>,
    despite: Vec<DoubtKind>,
}

impl Wanted {
    fn new(action: KeyAction, force: bool, overrides: &Overrides) -> Self {
        Self { action, force, status: None, response: None, despite: overrides.despite.clone() }
    }

    /// Asks the server to change `keys`.
    fn send(
        &self,
        client: &Client,
        mut keys: Vec<Selected>,
        reason: String,
    ) -> Result<BulkOperated, Failure> {
        let (force, response, despite) = (self.force, self.response.clone(), self.despite.clone());
        // The API deletes keys and overrides doubts only one key at a time.
        if self.action != KeyAction::Delete && despite.is_empty() {
            return match self.status {
                Some(status) => client
                    .post("/keys/resolve", &BulkResolve { keys, reason, force, status, response }),
                None => client.post("/keys/release", &BulkRelease { keys, reason, force }),
            };
        }
        let Some(Selected { identity, seen }) = keys.pop() else {
            return Err(Failure::NotDone("No matching keys.".to_owned()));
        };
        let path = format!("/keys/{identity}/{}", self.action.name());
        let operated = match (self.action, self.status) {
            (KeyAction::Delete, _) => client.post(&path, &Forget { seen, reason, despite }),
            (_, Some(status)) => {
                client.post(&path, &Resolve { seen, reason, force, status, response, despite })
            }
            (_, None) => client.post(&path, &Release { seen, reason, force, despite }),
        };
        Ok(BulkOperated { results: vec![operated?] })
    }
}

/// `keys release`.
pub(super) fn release(arguments: &ReleaseArguments) -> Result<(), Failure> {
    let ReleaseArguments { which, force, overrides, change } = arguments;
    several(which, change, &Wanted::new(KeyAction::Release, *force, overrides), "")
}

/// `keys resolve`.
pub(super) fn resolve(arguments: &ResolveArguments) -> Result<(), Failure> {
    let ResolveArguments { which, status, body_file, headers, force, overrides, change } =
        arguments;
    let body = body_file.as_deref().map(read).transpose()?;
    let response = (body.is_some() || !headers.is_empty())
        .then(|| SuppliedResponse { headers: headers.clone(), body: body.unwrap_or_default() });
    let result = match &response {
        Some(response) => {
            format!("\nResult: status {status} with your body of {} bytes.\n", response.body.len())
        }
        None => format!("\nResult: status {status} without a response. Retries get 409.\n"),
    };
    let wanted = Wanted::new(KeyAction::Resolve, *force, overrides);
    several(which, change, &Wanted { status: Some(*status), response, ..wanted }, &result)
}

/// `keys delete`.
pub(super) fn delete(arguments: &DeleteArguments) -> Result<(), Failure> {
    let DeleteArguments { key, client, overrides, change, deprecated } = arguments;
    let filters = crate::cli::keys::Filters { client: client.clone(), ..Default::default() };
    let which =
        Which { keys: key.iter().cloned().collect(), filters, deprecated: deprecated.clone() };
    several(&which, change, &Wanted::new(KeyAction::Delete, false, overrides), "")
}

/// `keys approve`.
pub(super) fn approve(
    ApproveArguments { key, client: of_client, proposal: id, overrides, change }: &ApproveArguments,
) -> Result<(), Failure> {
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    let filters = crate::cli::keys::Filters { client: of_client.clone(), ..Default::default() };
    let which = Which { keys: vec![key.clone()], filters, deprecated: Default::default() };
    let identity =
        find::selected(&client, &which)?.0.pop().map(|it| it.identity).unwrap_or_default();
    let detail = find::detail(&client, &identity, None)?.body;
    let Some(proposal) = &detail.proposal else {
        let why = "No change of this key waits for approval. A proposal ends after three days, with its author's token, or when the key changes.";
        return Err(Failure::NotDone(why.to_owned()));
    };
    if id.as_ref().is_some_and(|it| *it != show::proposal_id(proposal)) {
        let why = "A different proposal waits now. Nothing was changed. Read it with `latchkey keys show`.";
        return Err(Failure::NotDone(why.to_owned()));
    }
    let action = proposal.key_action();
    let Proposal { seen, force, status, response, .. } = proposal.clone();
    crate::say_aside(
        &(show::all(&detail) + &plan(std::slice::from_ref(&detail.summary), action, force)),
    );
    let (keys, reason) = (vec![Selected { identity, seen }], terminal::reason(change)?);
    terminal::confirm(change)?;
    let wanted = Wanted { status, response, ..Wanted::new(action, force, overrides) };
    let results = wanted.send(&client, keys, reason).map_err(unknown)?.results;
    report(&results, change.server.json);
    is_done(action, &results)
}

/// Changes the keys, up to [`BULK_MAX`] with each call.
fn several(
    which: &Which,
    change: &ChangeArguments,
    wanted: &Wanted,
    result: &str,
) -> Result<(), Failure> {
    let (action, force) = (wanted.action, wanted.force);
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    let (keys, now_us) = find::selected(&client, which)?;
    if keys.is_empty() {
        return Err(Failure::NotDone("No matching keys. Nothing was changed.".to_owned()));
    }
    // A filter that matches one key today is still a selection.
    let is_selection = keys.len() > 1 || which.keys.is_empty();
    if is_selection && !wanted.despite.is_empty() {
        let why = "--despite is for one key that you name. Nothing was changed. Read each key's doubts \
                   with `latchkey keys show`, and change it on its own.";
        return Err(Failure::Usage(why.to_owned()));
    }
    if let [key] = keys.as_slice() {
        let detail = find::detail(&client, &key.identity, None)?.body;
        crate::say_aside(&show::all(&detail));
    } else {
        crate::say_aside(&table(&keys, now_us, false).lines());
    }
    crate::say_aside(&format!("{}{result}\n", plan(&keys, action, force)));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;
    let mut results = Vec::new();
    for chunk in keys.chunks(BULK_MAX) {
        let selected = chunk.iter().map(Selected::of).collect();
        match wanted.send(&client, selected, reason.clone()) {
            Ok(response) => results.extend(response.results),
            Err(failure) => {
                if !results.is_empty() {
                    report(&results, change.server.json);
                }
                return Err(unknown(failure));
            }
        }
        if keys.len() > BULK_MAX {
            crate::say_aside(&format!("{} of {} keys\n", results.len(), keys.len()));
        }
    }
    report(&results, change.server.json);
    is_done(action, &results)
}

/// What will happen to the keys in each state.
fn plan(keys: &[KeySummary], action: KeyAction, force: bool) -> String {
    let mut plan = String::new();
    for state in KeyState::all() {
        let count = keys.iter().filter(|key| key.state == state).count();
        if count == 0 {
            continue;
        }
        let effect = match action.effect(state) {
            Effect::Does(effect) => effect.to_owned(),
            Effect::DoesByForce(effect) if force => effect.to_owned(),
            Effect::DoesByForce(_) => {
                "A request is running. Nothing will be changed. Wait, or use --force.".to_owned()
            }
            Effect::Impossible(why) => format!("Nothing will be changed. {why}"),
        };
        plan += &format!("\n{} ({count}): {effect}\n", state.label());
    }
    // Older servers do not say how long a result stays.
    let shortest_us = keys.iter().map(|key| key.resolved_retention_us).min().unwrap_or(0);
    if action == KeyAction::Resolve && shortest_us > 0 {
        let retention = latchkey_api::keys::retention::rounded_down(shortest_us);
        plan += &format!(
            "\nThe result stays for {retention}. After that, a retry runs as a new request.\n"
        );
    }
    let listening = keys.iter().filter(|key| key.listening_until_us.is_some()).count();
    if listening > 0 {
        plan += &format!("\nWarning, timed out ({listening}): {STILL_LISTENING}\n");
    }
    plan
}

/// Prints the result of each key.
pub(super) fn report(results: &[Operated], as_json: bool) {
    if as_json {
        let all = Results::new(results);
        // Texts and numbers, which serialise.
        print_json(&serde_json::to_string(&all).unwrap_or_default());
    } else if let [one] = results {
        print(&format!("{}: {}\n", one.outcome.name(), text::shown(&one.detail)));
    } else {
        let mut outcomes = Table::new(&["IDENTITY", "OUTCOME", "DETAIL", "NAME"]);
        for Operated { identity, name, outcome, detail, .. } in results {
            outcomes.add([
                short(identity),
                outcome.name().to_owned(),
                detail.clone(),
                name.clone(),
            ]);
        }
        print(&outcomes.lines());
    }
}

/// Whether the keys are as you wanted them.
fn is_done(action: KeyAction, results: &[Operated]) -> Result<(), Failure> {
    let all = results.len();
    let count = |fits: fn(&OperationOutcome) -> bool| {
        results.iter().filter(|result| fits(&result.outcome)).count()
    };
    let unknown = count(|outcome| *outcome == OperationOutcome::Unknown);
    if unknown > 0 {
        let why = format!("We don't know whether {unknown} of {all} keys were changed.");
        return Err(Failure::Unknown(format!("{why} {AFTER_UNKNOWN}")));
    }
    let mut failed = count(|outcome| outcome.status() != 200);
    if action == KeyAction::Resolve {
        // The result that you entered was not recorded.
        failed += count(|outcome| *outcome == OperationOutcome::AlreadyCompleted);
    }
    if failed == 0 {
        return Ok(());
    }
    Err(Failure::NotDone(format!("{failed} of {all} keys were not changed.")))
}

/// A change that was sent and got no response may have been made.
pub(super) fn unknown(failure: Failure) -> Failure {
    let Failure::Unreachable(why) = failure else { return failure };
    Failure::Unknown(format!("We don't know whether anything was changed: {why} {AFTER_UNKNOWN}"))
}

pub(super) fn read(path: &Path) -> Result<String, Failure> {
    let wrong = |why: String| Failure::Usage(format!("--body-file {}: {why}.", path.display()));
    let mut body = String::new();
    let read = File::open(path)
        .and_then(|file| file.take(BODY_BYTES_MAX + 1).read_to_string(&mut body))
        .map_err(|why| wrong(why.to_string()))?;
    if read as u64 > BODY_BYTES_MAX {
        return Err(wrong("the file is too large".to_owned()));
    }
    Ok(body)
}
