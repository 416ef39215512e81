//! An operator's change to one key, after its checks and before the store gets it.
//!
//! To *release* a key lets its next retry run, and to *resolve* it records a result. A *proposal*
//! is a change that waits for a second operator's approval.

use latchkey_api::audit::{Action, AuditedKey, RecordedResponse};
use latchkey_api::keys::doubts::Doubt;
use latchkey_api::keys::operations::{Proposal, SeenKey};
use latchkey_core::doubt::Gap;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, OperatorEvent, OperatorReply, Reply, Seen};
use latchkey_core::record::{Fence, Outcome, Record};
use latchkey_state::StoreError;

use super::command::{Target, What};
use super::proposal::Draft;
use super::supplied;
use crate::Admin;
use crate::auth::{Actor, Proof};
use crate::keys::view::View;

/// A change to one key, which was not made yet.
pub(crate) struct Change {
    pub(super) identity: Identity,
    /// The version of the key that the operator saw. The store changes no other version.
    pub(super) seen: SeenKey,
    /// The proposal that they saw, as in [`Target::proposal`].
    pub(super) seen_proposal: Option<String>,
    pub(super) step: Step,
    pub(super) action: Action,
    /// Whether to change the key even while its request is running.
    pub(super) force: bool,
    /// The doubts (facts that speak against the change) that the operator has overridden.
    pub(super) despite: Vec<Doubt>,
    /// Why the search for other keys with its label was incomplete, if it was. This is the cause of
    /// a doubt of the kind `cannot_check`.
    pub(crate) gap: Option<Gap>,
    /// The HTTP status that a resolution records.
    pub(super) status: Option<u16>,
    /// What the audit log keeps of the response that a resolution records.
    pub(super) response: Option<RecordedResponse>,
    /// For how many days the key must not expire, if the change is to keep it.
    pub(super) keep_days: Option<u32>,
    /// `None` if the key was not found, or the operator cannot see it.
    pub(super) namespace: Option<String>,
    /// Who has proposed the change, if this operator approves it.
    pub(super) proposed_by: Option<String>,
    /// How the operator signed in, such as a token's id. Their proposal ends if that token is
    /// revoked.
    pub(super) proof: Option<Proof>,
    /// Whether a proposal for this key needs an entry in the index of proposals. Lists do not
    /// always read completed keys or those that wait for a retry, so they would miss it.
    pub(super) needs_pointer: bool,
    /// The key's business reference, such as an order number.
    pub(super) label: Option<String>,
    /// The key's client, rule and upstream key, for the audit log. `None` until its record is read.
    pub(super) key: Option<AuditedKey>,
    /// What people call the key: its label, or else the `Idempotency-Key` value, which a completed
    /// record no longer has.
    pub(super) name: String,
    /// For a release: a warning for the operator about what Latchkey could not check.
    pub(super) note: Option<&'static str>,
}

/// What the store gets.
#[expect(clippy::large_enum_variant, reason = "a request has at most a few hundred steps")]
pub(super) enum Step {
    /// This event, which changes the key.
    Apply(Box<Event>),
    /// A proposal: the change waits for a second operator's approval.
    Propose(Box<Draft>),
    /// Nothing, because these doubts speak against the change, or because of what `detail` says.
    Doubted { doubts: Vec<Doubt>, detail: String },
    /// Nothing, because the proposal is not the one that the operator saw. This one waits now.
    ProposalChanged(Option<Box<Proposal>>),
    /// Nothing, because the result is known already, such as "not found" or a failed read.
    Skip(Result<Reply, StoreError>),
}

impl Change {
    /// A change to a key that has not been found yet.
    pub(super) fn new(actor: &Actor, key: &Target, what: &What) -> Self {
        let (action, force) = what.action();
        Self {
            identity: key.identity,
            seen: key.seen,
            seen_proposal: key.proposal.clone(),
            step: Step::Skip(Ok(Reply::Operator(OperatorReply::NotFound))),
            action,
            force,
            despite: Vec::new(),
            gap: None,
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
        }
    }

    /// Fills in the key's names from its `record`, and the note of a release. They are for the
    /// API's reply to the operator, and for the audit log.
    pub(super) fn describe_key(&mut self, admin: &Admin, record: &Record) {
        let subject = &record.subject;
        self.namespace = Some(subject.namespace.clone());
        self.key = Some(audited_key(record));
        self.label = (!subject.label.is_empty()).then(|| subject.label.clone());
        self.name = self.label.clone().unwrap_or_else(|| subject.key.clone());

        if self.action == Action::Release {
            self.note = View::now(admin).summary(&self.identity, record).release_note();
        }
    }

    /// Limits `event` to the version of the key that the operator saw.
    pub(super) fn if_as_seen(&self, event: OperatorEvent) -> Box<Event> {
        let seen = Seen { fence: Fence(self.seen.fence), revision: self.seen.revision };
        Box::new(Event::Operator { seen, event })
    }
}

/// What the audit log says about whose key this is.
pub(super) fn audited_key(record: &Record) -> AuditedKey {
    AuditedKey {
        client: record.subject.client.clone(),
        rule: record.subject.rule.clone(),
        upstream_key: record.loggable_upstream_key().to_owned(),
    }
}
