//! Checks an operator's change to a key before it runs: the operator's rights, the doubts (facts that speak against the
//! change), and whether a second person must approve it.
//!
//! It also reads the key's names from the record, and prepares the encrypted response.

use std::time::Duration;

use latchkey_api::audit::{Action, AuditedKey, RecordedResponse};
use latchkey_api::keys::doubts;
use latchkey_api::keys::doubts::Doubt;
use latchkey_api::keys::operations::{Proposal, SeenKey};
use latchkey_api::keys::retention::DAY_US;
use latchkey_api::problem::Code;
use latchkey_core::doubt::{Case, NamedBy, OtherKeys, is_order_taken};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, OperatorEvent, OperatorReply, Reply, Seen};
use latchkey_core::record::{Fence, Outcome, Record, Sealed, State};
use latchkey_core::transition::{self, Env};
use latchkey_state::StoreError;
use tokio::time::{Instant, timeout_at};

use super::super::doubts::{Search, after_answer, against_rerun, of_case, other_keys};
use super::command::{Requester, Target, What, late};
use super::grounds::{Grounds, Weighed};
use super::proposal::{Draft, Found};
use super::{outcome, proposal, proposal_pointers, supplied};
use crate::Admin;
use crate::auth::{Actor, Proof, names};
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::secret::response_cipher;
use crate::keys::view::View;

/// The time limit for reading keys after a change. Browsers give up after 15 s in total.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// A change to one key, which was not made yet.
pub(crate) struct Change {
    pub(super) identity: Identity,
    pub(super) seen: SeenKey,
    pub(super) step: Step,
    pub(super) action: Action,
    pub(super) force: bool,
    /// The doubts that the operator has overridden.
    pub(super) despite: Vec<Doubt>,
    pub(super) status: Option<u16>,
    pub(super) response: Option<RecordedResponse>,
    pub(super) keep_days: Option<u32>,
    /// Unless the operator cannot see the key.
    pub(super) namespace: Option<String>,
    pub(super) proposed_by: Option<String>,
    /// How the operator signed in. A proposal ends with that.
    pub(super) proof: Option<Proof>,
    /// Whether lists find a proposal for this key only through a pointer.
    pub(super) needs_pointer: bool,
    pub(super) label: Option<String>,
    pub(super) key: Option<AuditedKey>,
    /// The label, or else the key. A completed record no longer has the key.
    pub(super) name: String,
    /// What could not be checked before a release.
    pub(super) note: Option<&'static str>,
}

/// What the store gets.
pub(super) enum Step {
    Apply(Box<Event>),
    Propose(Box<Draft>),
    /// Nothing, because these doubts speak against the change, or because of what `detail` says.
    Doubted {
        doubts: Vec<Doubt>,
        detail: String,
    },
    /// Nothing, because this is the result.
    Skip(Result<Reply, StoreError>),
}

/// What the audit log says about whose key this is.
pub(super) fn audited_key(record: &Record) -> AuditedKey {
    AuditedKey {
        client: record.subject.client.clone(),
        rule: record.subject.rule.clone(),
        upstream_key: record.loggable_upstream_key().to_owned(),
    }
}

/// Prepares `what` for one key. If it cannot be read until `deadline`, it is not changed.
pub(crate) async fn prepare(
    admin: &Admin,
    by: Requester<'_>,
    key: Target,
    what: &What,
    deadline: Instant,
) -> ApiResult<Change> {
    prepare_with(admin, by, key, what, None, deadline).await
}

/// The same with the key's `others`, if the caller has just searched for them.
pub(crate) async fn prepare_with(
    admin: &Admin,
    Requester { actor, reason }: Requester<'_>,
    Target { identity, seen }: Target,
    what: &What,
    others: Option<OtherKeys>,
    deadline: Instant,
) -> ApiResult<Change> {
    let (action, force) = what.action();
    let mut change = Change {
        identity,
        seen,
        step: Step::Skip(Ok(Reply::Operator(OperatorReply::NotFound))),
        action,
        force,
        despite: Vec::new(),
        status: what.outcome().map(Outcome::status),
        response: what.outcome().and_then(supplied::recorded),
        keep_days: if let What::Keep { days } = what { Some(*days) } else { None },
        namespace: None,
        proposed_by: None,
        proof: actor.proof.clone(),
        needs_pointer: false,
        label: None,
        key: None,
        name: String::new(),
        note: None,
    };
    let read = timeout_at(deadline, admin.driver.get(identity)).await;
    let record = match read.unwrap_or_else(|_| Err(late())) {
        // One part of a store that is away must not hold up the release of other keys.
        Err(error) if what.outcome().is_none() => {
            return Ok(Change { step: Step::Skip(Err(error)), ..change });
        }
        record => record?.filter(|it| actor.sees().has(&it.subject.namespace)),
    };
    let Some(record) = record else { return Ok(change) };
    let subject = &record.subject;
    if !actor.changes().has(&subject.namespace) {
        let why = format!(
            "You can read the namespace {:?}, but not change its keys. Nothing was changed.",
            subject.namespace
        );
        return Err(ApiError::new(Code::Forbidden, why));
    }
    change.namespace = Some(subject.namespace.clone());
    change.label = Some(subject.label.clone()).filter(|it| !it.is_empty());
    change.key = Some(audited_key(&record));
    change.name = change.label.clone().unwrap_or_else(|| subject.key.clone());
    if action == Action::Release {
        change.note = View::now(admin).summary(&identity, &record).release_note();
    }
    let mut event = match what {
        What::Reopen { upstream_key, fence } => {
            let by = Requester { actor, reason };
            return prepare_reopening(admin, by, &record, upstream_key, fence.map(Fence), change)
                .await;
        }
        What::Release { grounds: Grounds::Answer, .. } => OperatorEvent::Close,
        What::Release { .. } => OperatorEvent::Release { force, accepts_other_keys: false },
        What::Forget { grounds: Grounds::StoredError { location } } => {
            OperatorEvent::ForgetError { location: *location }
        }
        What::Forget { .. } => OperatorEvent::Forget,
        What::Keep { days } => OperatorEvent::Keep { for_us: u64::from(*days) * DAY_US },
        What::Resolve { outcome, grounds, .. } => {
            let is_answer = matches!(grounds, Grounds::Answer);
            let kind = subject.kind_of_supplied(outcome).ok_or_else(|| ApiError::unprocessable(format!(
                "By the rule's `outcomes`, this response does not mean what its status {} says. Nothing was \
                 changed. Add the header `idempotency-outcome` with `succeeded` or `declined`.",
                outcome.status()
            )))?;
            let Some(kind) = record.kind_of_resolution(kind, is_answer) else {
                return Err(ApiError::unprocessable(format!(
                    "The status {} does not say whether this order is paid. Nothing was changed. Record a payment \
                     with a status such as 201 or 303, and a failure with one such as 402, or add the header \
                     `idempotency-outcome` with `succeeded` or `declined`.",
                    outcome.status()
                )));
            };
            let sealed = response_cipher(admin, actor, identity, &record)
                .await?
                .seal(supplied::for_replays(outcome))?;
            OperatorEvent::Resolve { outcome: Sealed { kind, ..sealed }, force }
        }
    };
    let if_as_seen = |event: &OperatorEvent| {
        let seen = Seen { fence: Fence(seen.fence), revision: seen.revision };
        Box::new(Event::Operator { seen, event: event.clone() })
    };
    let Some(grounds) = what.grounds() else {
        // To keep a key raises no doubt, and must not replace the proposal that waits for the key.
        return Ok(Change { step: Step::Apply(if_as_seen(&event)), ..change });
    };
    // Doubts matter only if the change would be made. Otherwise the operator needs to hear why not.
    let unchanged = reply_if_unchanged(admin, record.clone(), &if_as_seen(&event));
    if unchanged.is_none() {
        let is_answer = matches!(grounds, Grounds::Answer);
        // Other keys cannot speak against a service's "done". Only a person who approves it must see them.
        let needs_others = !is_answer || what.outcome().is_none() || record.terms.second_person;
        // A stored error that is to run again has passed a stricter search already.
        let needs_others = needs_others && !matches!(grounds, Grounds::StoredError { .. });
        let others = match others {
            Some(others) => others,
            None if !needs_others => OtherKeys::default(),
            None => {
                // A settlement's plan has searched the index for the keys of its file.
                let search = match grounds.evidence() {
                    Some(_) => Search::LabelHistories,
                    None => Search::Whole(NamedBy::Label),
                };
                let keys = [(identity, &record)];
                let found = other_keys(admin, &actor.sees(), &keys, search).await;
                found.into_iter().next().unwrap_or_default()
            }
        };
        let decision = what.decision(subject);
        let case =
            Case { record: &record, decision, evidence: grounds.evidence(), others: &others };
        let weighed = if is_answer {
            weigh_answer(admin, &case)
        } else {
            grounds.weigh(of_case(admin, &case), force)
        };
        if !weighed.standing.is_empty() {
            let detail = grounds.objection(&weighed.standing);
            let step = Step::Doubted { doubts: weighed.standing, detail };
            return Ok(Change { step, ..change });
        }
        change.despite = weighed.overridden;
        if !is_answer && is_order_taken(&record, &others) {
            note_taken_order(&mut event);
        }
    }
    if let Some(reply @ Reply::Operator(OperatorReply::Live | OperatorReply::TooSoon)) = unchanged {
        // These two pass with time alone, so the store could make a change whose doubts nobody has checked.
        return Ok(Change { step: Step::Skip(Ok(reply)), ..change });
    }
    if !record.terms.second_person {
        return Ok(Change { step: Step::Apply(if_as_seen(&event)), ..change });
    }
    let Found { stored_id, waiting: first } = proposal::find(admin, identity, &record).await?;
    // A service neither approves nor replaces what a person has proposed.
    if let (Grounds::Answer, Some(first)) = (grounds, &first)
        && !names::is_service(&first.actor)
    {
        let why = format!("A proposal of {} already waits for this key.", first.actor);
        return Err(ApiError::unprocessable(why));
    }
    let mut is_rerun = matches!(grounds, Grounds::StoredError { .. });
    let is_rerun_proposed = first.as_ref().is_some_and(|first| first.is_rerun);
    if is_rerun_proposed && !is_rerun && action == Action::Forget && unchanged.is_none() {
        // Anna proposes a rerun on Friday, and the client pays with a new key on Saturday. Ben's
        // approval on Monday is a plain delete, which would not look at that key.
        let found = against_rerun(admin, &actor.sees(), identity, &record).await;
        let weighed = grounds.weigh(found, force);
        if !weighed.standing.is_empty() {
            let detail = grounds.objection(&weighed.standing);
            let step = Step::Doubted { doubts: weighed.standing, detail };
            return Ok(Change { step, ..change });
        }
        for doubt in weighed.overridden {
            if !change.despite.contains(&doubt) {
                change.despite.push(doubt);
            }
        }
        is_rerun = true;
        if record.is_order()
            && let State::Completed { outcome, .. } = &record.state
        {
            // Anna has proposed to delete one try, and a plain delete would take the whole order.
            event = OperatorEvent::ForgetError { location: outcome.location.as_deref().copied() };
        }
    }
    let (actor, reason) = (actor.name.clone(), reason.to_owned());
    let response = what.outcome().and_then(supplied::as_supplied);
    let (status, despite) = (change.status, doubts::kinds(&change.despite));
    let id = String::new();
    let own = Proposal {
        id,
        actor,
        reason,
        action,
        seen,
        force,
        status,
        response,
        despite,
        is_rerun,
        upstream_key: None,
    };
    change.needs_pointer = proposal_pointers::needs_pointer(View::now(admin), &record);
    let propose =
        |proposal, detail| Step::Propose(Box::new(Draft { proposal, replaces: stored_id, detail }));
    change.step = match (first, unchanged) {
        (Some(first), None) if !proposal::is_same_change(&first, &own) => {
            propose(own, outcome::REPLACED)
        }
        (_, Some(reply)) => Step::Skip(Ok(reply)),
        (Some(first), None) if proposal::is_same_author(&first, &own) => {
            propose(first, outcome::REPEATED)
        }
        (Some(first), None) if proposal::begin_approval(admin, identity, &first).await? => {
            change.proposed_by = Some(first.actor);
            Step::Apply(if_as_seen(&event))
        }
        (_, None) => propose(own, outcome::PROPOSED),
    };
    Ok(change)
}

/// Prepares that the try with `upstream_key` counts as declined.
///
/// With `second_person`, the call is a proposal, as a service's answer to a question is. A service repeats
/// its calls, so this one never replaces a different proposal.
async fn prepare_reopening(
    admin: &Admin,
    Requester { actor, reason }: Requester<'_>,
    record: &Record,
    upstream_key: &str,
    fence: Option<Fence>,
    mut change: Change,
) -> ApiResult<Change> {
    change.key = Some(AuditedKey { upstream_key: upstream_key.to_owned(), ..audited_key(record) });
    change.seen = SeenKey { fence: record.fence.0, revision: record.revision };
    let event = Box::new(Event::Operator {
        seen: Seen { fence: record.fence, revision: record.revision },
        event: OperatorEvent::Reopen { derived_key: upstream_key.to_owned(), fence },
    });
    if !record.terms.second_person {
        return Ok(Change { step: Step::Apply(event), ..change });
    }
    if let Some(reply) = reply_if_unchanged(admin, record.clone(), &event) {
        return Ok(Change { step: Step::Skip(Ok(reply)), ..change });
    }
    let own = Proposal {
        id: String::new(),
        actor: actor.name.clone(),
        reason: reason.to_owned(),
        action: Action::Reopen,
        seen: change.seen,
        force: false,
        status: None,
        response: None,
        despite: Vec::new(),
        is_rerun: false,
        upstream_key: Some(upstream_key.to_owned()),
    };
    let Found { stored_id, waiting: first } =
        proposal::find(admin, change.identity, record).await?;
    change.needs_pointer = proposal_pointers::needs_pointer(View::now(admin), record);
    let propose =
        |proposal, detail| Step::Propose(Box::new(Draft { proposal, replaces: stored_id, detail }));
    change.step = match first {
        Some(first) if !proposal::is_same_change(&first, &own) => {
            let detail = format!(
                "A different proposal of {} waits for this order. Nothing was changed. Repeat the call \
                 when that proposal has ended.",
                first.actor
            );
            Step::Doubted { doubts: Vec::new(), detail }
        }
        Some(first) if proposal::is_same_author(&first, &own) => propose(first, outcome::REPEATED),
        Some(first) if proposal::begin_approval(admin, change.identity, &first).await? => {
            change.proposed_by = Some(first.actor);
            Step::Apply(event)
        }
        Some(_) | None => propose(own, outcome::PROPOSED),
    };
    Ok(change)
}

/// Another key with the label has paid, or may have. The operator has seen that, or no doubt has objected to it.
fn note_taken_order(event: &mut OperatorEvent) {
    if let OperatorEvent::Release { accepts_other_keys, .. } = event {
        *accepts_other_keys = true;
    } else if let OperatorEvent::Resolve { outcome, .. } = event {
        outcome.yields_to_other_key = outcome.kind.is_failure();
    }
}

/// An answer overrides no doubt, but it ends some. A person still meets those, and can approve only a
/// proposal that names them.
fn weigh_answer(admin: &Admin, case: &Case<'_>) -> Weighed {
    let overridden =
        if case.record.terms.second_person { of_case(admin, case) } else { Vec::new() };
    Weighed { overridden, standing: after_answer(admin, case) }
}

/// The reply if `event` would change nothing now.
fn reply_if_unchanged(admin: &Admin, record: Record, event: &Event) -> Option<Reply> {
    let env = Env::from(admin.driver.moment());
    Some(transition::apply(Some(record), event, &env)).filter(|it| !it.changed).map(|it| it.reply)
}

/// Fails as resolving the key would, if the server or the token lacks the gateways' secret.
pub(crate) async fn check_secret(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
) -> ApiResult<()> {
    let record = admin.driver.get(identity).await?;
    let Some(record) = record.filter(|it| actor.sees().has(&it.subject.namespace)) else {
        return Ok(());
    };
    let outcome = Outcome::Tombstone { status: 200, location: None };
    response_cipher(admin, actor, identity, &record).await?.seal(outcome).map(drop)
}
