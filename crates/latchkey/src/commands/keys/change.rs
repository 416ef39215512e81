//! The steps that `latchkey keys release`, `resolve`, `delete` and `approve` share to change keys
//! in the admin API. A *doubt* is the server's warning against a change, for example because the
//! request may still be running.
//!
//! The command reads the keys, and says what will happen to them. After you confirm, the server
//! changes each key if it is still as it was read.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use latchkey_api::Named as _;
use latchkey_api::Open;
use latchkey_api::access::{Me, Role};
use latchkey_api::keys::actions::{Effect, KeyAction, STILL_LISTENING};
use latchkey_api::keys::doubts::{DoubtKind, kinds};
use latchkey_api::keys::operations::{
    BULK_MAX, BulkOperated, BulkRelease, BulkResolve, Forget, Operated, OperationOutcome, Release,
    Resolve, Selected, SuppliedResponse,
};
use latchkey_api::keys::requests::{listing, requests_of};
use latchkey_api::keys::{Headline, KeyState, KeySummary};
use latchkey_api::text::many;
use latchkey_core::record::REST;
use latchkey_core::time::StoreTime;

use super::find::{Selection, Which};
use super::key_table::table;
use super::{details, find, groups};
use crate::commands::shared::arguments::{ChangeArguments, named};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::commands::shared::{previewed, terminal};
use crate::output::{outcome_word, print, print_aside, print_json};
use crate::text;
use crate::text::short;

/// What to do after an unknown result.
const AFTER_UNKNOWN: &str =
    "Check with `latchkey keys show` and `latchkey audit` before you try again.";

/// The most keys whose doubts are read before a person is asked. Each takes one call.
const CHECKED_MAX: usize = 100;

const NEEDS_FORCE: &str = "A request is running. Nothing will be changed. Wait, or use --force.";

/// The doubts that you override.
#[derive(Args, Clone, Debug, Default)]
pub struct Overrides {
    /// Override this kind of safety warning (doubt) for one key, or still-working for a previewed selection; the audit log records the override
    #[arg(long, value_name = "DOUBT", value_delimiter = ',', value_parser = named::<DoubtKind>())]
    pub despite: Vec<DoubtKind>,
}

/// What to do to the keys.
pub(super) struct Wanted {
    pub(super) action: KeyAction,
    pub(super) force: bool,
    /// The status and the response to record.
    pub(super) status: Option<u16>,
    pub(super) response: Option<SuppliedResponse>,
    pub(super) despite: Vec<DoubtKind>,
    /// The digest that `--dry-run` has printed, if only that selection may change.
    pub(super) previewed: Option<String>,
    /// Whether only a key that has had no effect, and waits for its retry, may change.
    pub(super) if_retryable: bool,
}

impl Wanted {
    pub(super) fn new(action: KeyAction, force: bool, overrides: &Overrides) -> Self {
        Self {
            action,
            force,
            status: None,
            response: None,
            despite: overrides.despite.clone(),
            previewed: None,
            if_retryable: false,
        }
    }

    /// Fails before a person is asked, if the server would refuse all `keys`. Scripts get the server's own result.
    pub(super) fn refuse_early(
        &self,
        client: &Client,
        keys: &[KeySummary],
        change: &ChangeArguments,
    ) -> Result<(), Failure> {
        if change.asks_nothing() || keys.len() > CHECKED_MAX {
            return Ok(());
        }

        let mut refusals = BTreeSet::new();
        for key in keys {
            let Some(why) = self.refusal(client, key)? else { return Ok(()) };
            refusals.insert(why);
        }
        Err(Failure::NotDone(Vec::from_iter(refusals).join(" ")))
    }

    /// Why the server would refuse the change of this key. `None` if it may accept it.
    fn refusal(&self, client: &Client, key: &KeySummary) -> Result<Option<String>, Failure> {
        match self.action.effect(state_to_decide(key)) {
            Effect::Impossible(why) => return Ok(Some(format!("{why} Nothing was changed."))),
            Effect::DoesByForce(_) if !self.force => return Ok(Some(NEEDS_FORCE.to_owned())),
            Effect::Does(_) | Effect::DoesByForce(_) => {}
        }

        let doubts = find::detail(client, &key.identity, None)?.body.doubts;
        let mut remaining = doubts.against(self.status).to_vec();
        remaining.retain(|doubt| !doubt.is_overridden(&self.despite, self.force));
        if self.response.is_some() {
            // Only the server knows whether this response means a success. So count only the doubts
            // that speak against both a success and a failure.
            remaining
                .retain(|doubt| doubts.success.contains(doubt) && doubts.failure.contains(doubt));
        }

        let kinds = kinds(&remaining);
        if kinds.is_empty() {
            return Ok(None);
        }
        let how = if kinds == [DoubtKind::StillWorking] { "" } else { "name one key and " };
        let names: Vec<_> = kinds.into_iter().map(DoubtKind::name).collect();
        Ok(Some(format!(
            "A warning speaks against this. Nothing was changed. If you are sure, {how}add \
             --despite {}.",
            names.join(",")
        )))
    }

    /// Whether each overridden doubt can be overridden for several keys at once.
    fn fits_selection(&self) -> bool {
        self.despite.iter().all(|kind| *kind == DoubtKind::StillWorking)
    }

    /// Asks the server to change `keys`.
    pub(super) fn send(
        &self,
        client: &Client,
        mut keys: Vec<Selected>,
        reason: String,
    ) -> Result<BulkOperated, Failure> {
        let force = self.force;
        let response = self.response.clone();
        let despite = self.despite.clone();

        // One key takes any doubt, at an address of its own.
        if self.action != KeyAction::Delete && (despite.is_empty() || keys.len() > 1) {
            return match self.status {
                Some(status) => client.post(
                    "/keys/resolve",
                    &BulkResolve { keys, reason, force, status, response, despite },
                ),
                None => client.post("/keys/release", &BulkRelease { keys, reason, force, despite }),
            };
        }

        let Some(Selected { identity, seen, proposal }) = keys.pop() else {
            return Err(Failure::NotDone("No matching keys.".to_owned()));
        };
        let path = format!("/keys/{identity}/{}", self.action.name());
        let operated = match (self.action, self.status) {
            (KeyAction::Delete, _) => {
                client.post(&path, &Forget { seen, proposal, reason, despite })
            }
            (_, Some(status)) => client
                .post(&path, &Resolve { seen, proposal, reason, force, status, response, despite }),
            (_, None) => client.post(&path, &Release { seen, proposal, reason, force, despite }),
        };
        Ok(BulkOperated { results: vec![operated?] })
    }
}

/// Previews the change, asks for confirmation, and changes the keys. `preview_end` describes what a
/// resolve records, and is empty for other actions.
pub(super) fn change_keys(
    which: &Which,
    change: &ChangeArguments,
    wanted: &Wanted,
    preview_end: &str,
) -> Result<(), Failure> {
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    check_role(&client)?;

    let Selection { keys, now, .. } = select(&client, which, wanted.action)?;
    if keys.is_empty() {
        return Err(Failure::NotDone("No matching keys. Nothing was changed.".to_owned()));
    }
    if wanted.if_retryable && !keys.iter().all(waits_without_effect) {
        let why = "The key's request has run, or may have. Nothing was changed. See `latchkey \
                   keys show`. If the key has a result, keep it. If its outcome is unknown, look \
                   the request up in your service, and decide the key first.";
        return Err(Failure::NotDone(why.to_owned()));
    }
    // A filter that matches one key today is still a selection.
    let is_selection = keys.len() > 1 || which.keys.is_empty();
    if is_selection && !wanted.fits_selection() {
        let why = "Only --despite still-working takes a selection. Nothing was changed. Read each \
                   key's warnings with `latchkey keys show`, and name one key at a time.";
        return Err(Failure::Usage(why.to_owned()));
    }
    // Without --yes, a person sees the keys before they confirm.
    if is_selection && !wanted.despite.is_empty() && change.yes && wanted.previewed.is_none() {
        let why = "--despite needs a selection that you have seen. Nothing was changed. Leave out \
                   --yes. A release also takes --previewed, which its --dry-run prints.";
        return Err(Failure::Usage(why.to_owned()));
    }

    match keys.as_slice() {
        // You have named this key, and decided. Its old state would only bury the result.
        [key] if change.asks_nothing() && !is_selection => {
            print_aside(&details::warnings(&find::detail(&client, &key.identity, None)?.body));
        }
        _ => print_aside(&describe(&client, &keys, now)?),
    }
    if let Some(previewed) = &wanted.previewed {
        ensure_previewed(&keys, previewed)?;
    }
    wanted.refuse_early(&client, &keys, change)?;
    print_aside(&format!("{}{preview_end}\n", plan(&keys, wanted.action, wanted.force)));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;

    if wanted.if_retryable {
        wait_until_deletable(&keys, now);
    }
    let results = send_in_chunks(&client, wanted, &keys, &reason, change)?;
    report(&results, change.server.json);
    ensure_done(wanted.action, &results)
}

/// Fails unless `keys` are those of the preview that has printed the digest `previewed`.
fn ensure_previewed(keys: &[KeySummary], previewed: &str) -> Result<(), Failure> {
    let current = digest(keys.iter());
    if previewed == current { Ok(()) } else { Err(previewed::outdated(&current)) }
}

/// What `--dry-run` prints for `--previewed`.
pub(super) fn digest<'a>(keys: impl Iterator<Item = &'a KeySummary>) -> String {
    previewed::digest_of_keys(keys.map(Selected::of))
}

/// Whether the key's next retry would run, and no attempt counts as having had an effect. Under
/// `reexecute`, a key with an unknown outcome is retryable too.
fn waits_without_effect(key: &KeySummary) -> bool {
    key.state == KeyState::Retryable && key.headline == Headline::NotDone
}

/// The server deletes no key that has just changed, and its release may have been a moment ago.
fn wait_until_deletable(keys: &[KeySummary], now: StoreTime) {
    let changed_at = keys.iter().map(|key| key.changed_at_us).max().unwrap_or(StoreTime(0));
    let wait = REST.saturating_sub(now.since(changed_at));
    if !wait.is_zero() {
        print_aside("The key has just changed. Waiting a few seconds.\n");
        std::thread::sleep(wait);
    }
}

/// Sends up to [`BULK_MAX`] keys with each call. If a call fails, prints the results so far.
fn send_in_chunks(
    client: &Client,
    wanted: &Wanted,
    keys: &[KeySummary],
    reason: &str,
    change: &ChangeArguments,
) -> Result<Vec<Operated>, Failure> {
    let mut results = Vec::new();
    for chunk in keys.chunks(BULK_MAX) {
        let selected = chunk.iter().map(Selected::of).collect();
        match wanted.send(client, selected, reason.to_owned()) {
            Ok(response) => results.extend(response.results),
            Err(failure) => {
                if !results.is_empty() {
                    report(&results, change.server.json);
                }
                return Err(unknown_if_unreachable(failure));
            }
        }
        print_progress(results.len(), keys.len());
    }
    Ok(results)
}

/// Says how far a change has come, if it takes several calls.
pub(super) fn print_progress(done: usize, all: usize) {
    if all > BULK_MAX {
        print_aside(&format!("{done} of {all} keys\n"));
    }
}

/// The keys to change.
///
/// Who releases by period or status knows that these attempts did nothing. That says nothing about
/// a key's earlier attempts, so such a key needs to be asked for.
pub(super) fn select(
    client: &Client,
    which: &Which,
    action: KeyAction,
) -> Result<Selection, Failure> {
    let mut selection = find::selected(client, which)?;
    if action != KeyAction::Release || !which.filters.ignores_earlier_attempts() {
        return Ok(selection);
    }

    let left_out = selection.keys.extract_if(.., |key| key.earlier_unknown).count();
    if left_out > 0 {
        print_aside(&format!(
            "{} left out: an earlier attempt may have gone through. To select only such keys, add \
             --earlier-unknown true.\n",
            many(left_out as u64, "key")
        ));
    }
    Ok(selection)
}

/// Everything about one key, or a table of several with their groups, hosts and paths.
pub(super) fn describe(
    client: &Client,
    keys: &[KeySummary],
    now: StoreTime,
) -> Result<String, Failure> {
    if let [key] = keys {
        let detail = find::detail(client, &key.identity, None)?.body;
        return Ok(details::with_latest_tries(&detail) + &details::earlier_attempt_warning(key));
    }

    let is_wide = false;
    let table = table(keys, now, is_wide).lines();
    Ok(table + &groups::of_selection(keys, now) + &listing(&requests_of(keys)))
}

/// Fails for a viewer, who should not read a preview and confirm it first.
fn check_role(client: &Client) -> Result<(), Failure> {
    if client.get::<Me>("/me", &())?.body.role == Role::Viewer {
        // The server's own 403 says which role is needed. A release without keys gets that error,
        // and can change nothing.
        let nothing = BulkRelease {
            keys: Vec::new(),
            reason: String::new(),
            force: false,
            despite: Vec::new(),
        };
        client.post::<BulkOperated>("/keys/release", &nothing)?;
    }
    Ok(())
}

/// The state by which a change of this key is judged.
///
/// Under `one_at_a_time`, a session stays in progress for a while if nobody has seen its request
/// end. Operators decide it like a held key.
fn state_to_decide(key: &KeySummary) -> Open<KeyState> {
    if key.frees_itself_at_us.is_some() { KeyState::Held.into() } else { key.state }
}

/// What will happen to the keys in each state.
pub(super) fn plan(keys: &[KeySummary], action: KeyAction, force: bool) -> String {
    let mut plan = String::new();
    for state in KeyState::all() {
        let count = keys.iter().filter(|key| state_to_decide(key) == state).count();
        if count == 0 {
            continue;
        }
        let effect = match action.effect(state) {
            Effect::Does(effect) => effect.to_owned(),
            Effect::DoesByForce(effect) if force => effect.to_owned(),
            Effect::DoesByForce(_) => NEEDS_FORCE.to_owned(),
            Effect::Impossible(why) => format!("Nothing will be changed. {why}"),
        };
        plan += &format!("\n{} ({count}): {effect}\n", state.label());
    }

    for (note, count) in action.notes(keys) {
        let about = if keys.len() > 1 { format!(" ({count})") } else { String::new() };
        plan += &format!("\nNote{about}: {}\n", text::shown(&note));
    }

    if action == KeyAction::Resolve
        && let Some(shortest_us) = keys.iter().map(|key| key.resolved_retention_us).min()
    {
        let retention =
            latchkey_api::keys::retention::rounded_down(Duration::from_micros(shortest_us));
        plan += &format!(
            "\nThe result stays for {retention}. After that, a retry runs as a new request.\n"
        );
    }

    // After a timeout, a gateway *listens*: it still waits for the service's late answer.
    let listening = keys.iter().filter(|key| key.listening_until_us.is_some()).count();
    if listening > 0 {
        plan += &format!("\nWarning, timed out ({listening}): {STILL_LISTENING}\n");
    }
    plan
}

/// Prints the result of each key.
pub(super) fn report(results: &[Operated], as_json: bool) {
    if as_json {
        let all = BulkOperated { results: results.to_vec() };
        // It has only texts and numbers, so serialising cannot fail.
        print_json(&serde_json::to_string(&all).unwrap_or_default());
    } else if let [one] = results {
        print(&format!("{}: {}\n", one.outcome.text(outcome_word), text::shown(&one.detail)));
    } else {
        let mut outcomes = Table::new(&["IDENTITY", "OUTCOME", "DETAIL", "NAME"]);
        for Operated { identity, name, outcome, detail, .. } in results {
            outcomes.add([
                short(identity),
                outcome.text(outcome_word).to_owned(),
                detail.clone(),
                name.clone(),
            ]);
        }
        print(&outcomes.lines());
    }
}

/// Fails unless all keys are as you wanted them.
pub(super) fn ensure_done(action: KeyAction, results: &[Operated]) -> Result<(), Failure> {
    let all = results.len();
    let mut unknown = 0;
    let mut failed = 0;
    for result in results {
        let outcome = result.outcome.or_unknown();
        // The key had a result already, so the one that you entered was not recorded.
        let is_ignored =
            action == KeyAction::Resolve && outcome == OperationOutcome::AlreadyCompleted;
        // Each outcome has the HTTP status that the admin API gives it.
        let is_success = outcome.status() == 200;

        if outcome == OperationOutcome::Unknown {
            unknown += 1;
        } else if !is_success || is_ignored {
            failed += 1;
        }
    }

    if unknown > 0 {
        let why = format!("We don't know whether {unknown} of {all} keys were changed.");
        return Err(Failure::Unknown(format!("{why} {AFTER_UNKNOWN}")));
    }

    if failed == 0 {
        return Ok(());
    }
    Err(Failure::NotDone(format!("{failed} of {all} keys were not changed.")))
}

/// A change that was sent and got no response may have been made.
pub(super) fn unknown_if_unreachable(failure: Failure) -> Failure {
    let Failure::Unreachable(why) = failure else { return failure };
    Failure::Unknown(format!("We don't know whether anything was changed: {why} {AFTER_UNKNOWN}"))
}
