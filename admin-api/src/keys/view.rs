//! Converts a stored record into the admin API's view of a key.
//!
//! If a key's outcome is unknown, the server can *ask* the service about it, at an *address* that
//! is set for the key's rule. A gateway *listens* while it waits for the response to a request that
//! has timed out. A session has an *unseen end* if it stays taken because nobody saw its request
//! end.
//!
//! A key is *stuck* if it needs an operator's decision. A *session* is a record that lets one
//! request of a user run at a time. In *trial mode*, the server asks, but answers change no key.

use std::time::Duration;

use latchkey_api::keys::{
    Cause, Happening, KeyDetail, KeyState, KeySummary, SentKey, StoredResponse,
};
use latchkey_api::questions::KeyQuestions;
use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::label::Standing;
use latchkey_core::questions::{AskedRule, AskedRules, PATIENCE};
use latchkey_core::record::{CompletedBy, OnAmbiguous, Record, State};
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::Moment;
use latchkey_state::reports::conflicts::Blocked;
use latchkey_state::statistics::is_probably_status_only;

use super::attempts::happenings;
use super::{headline, tries};
use crate::Admin;

/// Digits of a fingerprint.
const FINGERPRINT_DIGITS: usize = 16;

/// What it takes to describe a record: the time, and the server's settings.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) moment: Moment,
    /// An execution in progress for longer is stuck.
    stuck_after: Duration,
    /// The addresses for questions, by rule.
    asked: &'a AskedRules,
}

impl<'a> View<'a> {
    pub(crate) fn now(admin: &'a Admin) -> Self {
        Self {
            moment: admin.driver.moment(),
            stuck_after: admin.settings.stuck_after,
            asked: &admin.settings.webhooks.asked,
        }
    }

    pub(crate) fn state(&self, record: &Record) -> KeyState {
        match &record.state {
            State::InProgress { .. } if self.lease_left(record) == Some(Duration::ZERO) => {
                KeyState::Lost
            }
            State::InProgress { .. } => KeyState::InProgress,
            State::Completed { .. } => KeyState::Completed,
            State::Retryable { .. } if record.has_used_all_attempts() => KeyState::Exhausted,
            State::Retryable { .. } => KeyState::Retryable,
            State::Held { .. } => KeyState::Held,
        }
    }

    /// How long the running request keeps its claim without a renewal. 0 means that its gateway is
    /// lost, and `None` that no request is in progress.
    fn lease_left(&self, record: &Record) -> Option<Duration> {
        let until = record.lease_until(self.moment.resumed_at)?;
        Some(until.since(self.moment.now))
    }

    /// Whether the key waits for the service's answer, and not for a person.
    pub(crate) fn is_asking(&self, record: &Record) -> bool {
        record.is_being_asked_about(self.moment.now, self.moment.resumed_at)
            && self.asked.decides(&record.subject.namespace, &record.subject.rule)
    }

    fn needs_decision(&self, record: &Record) -> bool {
        record.needs_decision(self.moment.now, self.moment.resumed_at)
    }

    /// Where this server asks about the key, or looks it up.
    fn address(&self, record: &Record) -> Option<&AskedRule> {
        self.asked.for_key(&record.subject)
    }

    fn is_address_missing(&self, record: &Record) -> bool {
        record.terms.on_ambiguous == OnAmbiguous::Ask
            && self.needs_decision(record)
            && self.address(record).is_none_or(|address| address.lookup.is_some())
    }

    /// Whether the key is stuck, and no gateway listens for a late response that would decide it.
    pub(crate) fn needs_person(&self, record: &Record) -> bool {
        self.is_stuck(record) && record.listening_at(self.moment.now).is_none()
    }

    /// Tells an operator why they have to decide this key, although the service could be asked.
    /// `None` if the key needs no decision, waits for the service, or its rule has nothing to do
    /// with asking.
    fn not_asking_because(
        &self,
        record: &Record,
        questions: Option<&KeyQuestions>,
    ) -> Option<String> {
        if !self.needs_decision(record) || self.is_asking(record) {
            return None;
        }

        let rule = &record.subject.rule;
        let address = self.address(record);
        let stopped_because = questions.and_then(|questions| questions.stopped_because.clone());
        match (record.terms.on_ambiguous, address) {
            (OnAmbiguous::Ask, None) => Some(format!(
                "The rule says `on_ambiguous: ask`, but this server has no address for it, so the \
                 rule behaves as `hold`. Start every server with `--ask {rule}=URL`."
            )),
            (_, Some(address)) if address.is_trial => Some(
                "This server asks in trial mode: it shows the service's answers, and does not \
                 follow them."
                    .to_owned(),
            ),
            _ if stopped_because.is_some() => stopped_because,
            (_, Some(address)) if address.lookup.is_some() => Some(
                "Latchkey also looks the key up in your API, and resolves it if it is done. A \
                 lookup never releases a key."
                    .to_owned(),
            ),
            (OnAmbiguous::Ask, Some(_)) => Some(format!(
                "No answer has decided the key within {} minutes. Latchkey goes on asking once a \
                 minute.",
                PATIENCE.as_secs() / 60
            )),
            _ if questions.is_some_and(|questions| questions.next_at_us.is_some()) => Some(
                "An operator has asked again, and Latchkey waits for the service's answer."
                    .to_owned(),
            ),
            // No attempt has had an effect, so the key can only be held for its order's other keys.
            (_, Some(_)) if !record.may_have_acted() => Some(
                "No attempt has had an effect, but the key did not run again, because its label \
                 has another key."
                    .to_owned(),
            ),
            (OnAmbiguous::Hold | OnAmbiguous::Reexecute, Some(_)) => Some(
                "This server has an address for the rule, but the key is not stored with \
                 `on_ambiguous: ask`. Check whether the rule said `ask` when the request ran."
                    .to_owned(),
            ),
            (OnAmbiguous::Hold | OnAmbiguous::Reexecute, None) => None,
        }
    }

    pub(crate) fn is_stuck(&self, record: &Record) -> bool {
        match self.state(record) {
            KeyState::Held | KeyState::Lost => !self.is_asking(record),
            KeyState::Exhausted => true,
            KeyState::Completed | KeyState::Retryable => false,
            // Such a session frees itself after a while.
            KeyState::InProgress if record.has_unseen_end(self.moment.now) => false,
            KeyState::InProgress => self.moment.now.since(record.changed_at) > self.stuck_after,
        }
    }

    /// Why the last attempt ended without a result.
    fn cause(&self, record: &Record) -> Option<Cause> {
        match record.state {
            State::InProgress { .. } if record.has_unseen_end(self.moment.now) => {
                Some(Cause::NoResponse)
            }
            State::InProgress { .. } => {
                (self.state(record) == KeyState::Lost).then_some(Cause::GatewayLost)
            }
            State::Completed { .. } | State::Retryable { released: true, .. } => None,
            // The service has answered that the request did not run.
            State::Retryable { .. } if record.is_closed() => None,
            State::Held { lost_lease: true, .. } => Some(Cause::GatewayLost),
            State::Held { last_status: Some(_), .. }
            | State::Retryable { last_status: Some(_), .. } => Some(Cause::ErrorStatus),
            State::Held { .. } | State::Retryable { unknown: true, .. } => Some(Cause::NoResponse),
            State::Retryable { .. } => Some(Cause::NotSent),
        }
    }

    pub(crate) fn summary(&self, identity: &Identity, record: &Record) -> KeySummary {
        let subject = &record.subject;
        let now = self.moment.now;
        let may_run_until = record.may_run_until(now).filter(|until| *until > now);

        KeySummary {
            identity: identity.to_hex(),
            namespace: subject.namespace.clone(),
            rule: subject.rule.clone(),
            client: subject.client.clone(),
            key: subject.key.clone(),
            is_order: record.is_order(),
            is_earlier_try: false,
            label: subject.label.clone(),
            upstream_key: if subject.is_session() { "" } else { record.upstream_key() }.to_owned(),
            sent_keys: record.sent_keys().into_iter().map(sent_key).collect(),
            frees_itself_at_us: record.has_unseen_end(now).then(|| record.session_ends_at()),
            request: subject.request.clone(),
            host: subject.request_host.clone(),
            request_id: subject.request_id.clone(),
            compares_credential: subject.compares_credential,
            headline: headline::of_record(record, self.moment).into(),
            state: self.state(record).into(),
            cause: self.cause(record).map(Into::into),
            stuck: self.is_stuck(record),
            asking: self.is_asking(record),
            closed: record.is_closed(),
            released: matches!(record.state, State::Retryable { released: true, .. }),
            observed: record.is_observed(),
            ask_address_missing: self.is_address_missing(record),
            has_ask_address: self.needs_decision(record) && self.address(record).is_some(),
            // Proposals are not in the record. Callers that have read them fill this in.
            proposed_by: None,
            proposed_change: None,
            proposal_id: None,
            suspected_duplicate: record.history.iter().any(|past| past.suspected),
            attempt: record.attempt,
            attempt_at_us: record.attempt_began_at(),
            earlier_unknown: record.earlier_attempt_may_have_acted(),
            sent: record.sent,
            attempts_max: record.terms.attempts_max,
            gateway: record.gateway.clone(),
            last_status: record.last_status(),
            created_at_us: record.created_at,
            changed_at_us: record.changed_at,
            expires_at_us: if record.subject.is_session() {
                record.session_ends_at()
            } else {
                record.expires_at()
            },
            resolved_retention_us: micros(record.resolved_retention()),
            lease_left_us: self.lease_left(record).map(micros),
            listening_until_us: record.listening_at(now),
            may_run_until_us: may_run_until,
            fence: record.fence.0,
            revision: record.revision,
        }
    }

    /// Everything about the key, with what operators did to it.
    pub(crate) fn detail(
        &self,
        identity: &Identity,
        record: &Record,
        operator_actions: Vec<Happening>,
        blocked: Blocked,
        questions: Option<KeyQuestions>,
    ) -> KeyDetail {
        let mut timeline = happenings(record, self.moment.now);
        timeline.extend(operator_actions);
        timeline.sort_by_key(|happening| happening.at_us);

        let fingerprint = hex::encode(&record.candidate.fingerprint.digest);
        let summary = self.summary(identity, record);
        KeyDetail {
            tries: tries::shown(record, self.moment),
            release_note: summary.release_note().map(str::to_owned),
            missing_condition: match record.own_state() {
                State::Completed { outcome, .. } => {
                    outcome.missing_condition.as_deref().map(str::to_owned)
                }
                State::InProgress { .. } | State::Retryable { .. } | State::Held { .. } => None,
            },
            summary,
            fingerprint_prefix: fingerprint.chars().take(FINGERPRINT_DIGITS).collect(),
            on_ambiguous: record.terms.on_ambiguous.name().to_owned(),
            standing: Standing::of(record)
                .unless_lost(record, self.moment.now, self.moment.resumed_at)
                .name()
                .to_owned(),
            is_pending: record.is_pending(),
            not_asking_because: self.not_asking_because(record, questions.as_ref()),
            questions,
            timeline,
            rejected_retries: blocked.retries,
            last_rejected_at_us: Some(blocked.last_at_us).filter(|at| *at > StoreTime(0)),
            mismatches: blocked.mismatches,
            differences: blocked.differences,
            attempt_ended_by_us: record.attempt_ended_by(),
            response: response(record),
            // The caller fills in the replays, the doubts and the proposal, which need further
            // reads.
            replays: None,
            last_replayed_at_us: None,
            doubts: latchkey_api::keys::doubts::KeyDoubts::default(),
            proposal: None,
            now_us: self.moment.now,
        }
    }
}

fn response(record: &Record) -> Option<StoredResponse> {
    let (outcome, by) = tries::stored_result(record)?;
    let by_operator = match by {
        CompletedBy::Execution(_) => false,
        CompletedBy::Operator => true,
    };

    // A stored failure is no longer replayed once the service has said that the request is done.
    let is_overruled = record.known_success().is_some() && !outcome.may_be_receipt();
    Some(StoredResponse {
        status: outcome.status,
        bytes: outcome.text.len() as u64,
        by_operator,
        is_status_only: outcome.text.is_empty() || is_probably_status_only(outcome) || is_overruled,
    })
}

/// People know headers with a capital at the start of each word.
fn sent_key((name, value): (&str, &str)) -> SentKey {
    let mut header = String::new();
    for character in name.chars() {
        let starts_word = header.is_empty() || header.ends_with('-');
        header.push(if starts_word { character.to_ascii_uppercase() } else { character });
    }
    SentKey { header, value: value.to_owned() }
}
