//! Decides which keys that replay a stored error may be deleted, so that their requests run again
//! (a *rerun*).
//!
//! For example, a broken deployment has answered 400 for an hour, and retries still get that 400.
//! An operator selects those keys by rule, status and time. A key *qualifies* if its error shows
//! that the service did nothing, and no other key with its label (such as an order number) may pay
//! the same order. `core` has these rules, and this file reads what they need.

use futures_util::StreamExt as _;
use latchkey_api::keys::endpoint::{PathMatch, RequestLine};
use latchkey_api::keys::rerun::{LOCATION_BYTES_MAX, SkipReason, SkippedKeys, StoredErrors};
use latchkey_core::doubt::{self, Doubt};
use latchkey_core::key::identity::Identity;
use latchkey_core::label::Standing;
use latchkey_core::record::{LocationDigest, Record, State};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::stored_error::{self, Obstacle, Selection};
use latchkey_state::StoreError;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::time::timeout;

use crate::auth::Actor;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::READ_AT_ONCE;
use crate::keys::doubts::{Search, other_keys};
use crate::keys::list::{check_period, is_host};
use crate::keys::operations::Target;
use crate::keys::operations::command::late;
use crate::keys::operations::proposal::{self, Proposed};
use crate::keys::secret::response_cipher;
use crate::{Admin, time_text};

/// The operator's selection, after its checks.
pub(super) struct Criteria {
    pub(super) selection: Selection,
    /// For a redirect: the exact `Location` that marks it as an error, such as `/login`.
    location: Option<String>,
    client: Option<String>,
    method: Option<String>,
    path: Option<String>,
    host: Option<String>,
}

/// What may happen to one key.
pub(super) enum RerunVerdict {
    /// The key is gone, is of another namespace, or has no such error.
    NotSelected,
    /// The key would be selected if `{id}` stood for a word in this path.
    WordForId {
        path: String,
    },
    Skipped(SkipReason),
    Qualifies(QualifiedKey),
}

/// A key that may run again.
pub(super) struct QualifiedKey {
    pub(super) target: Target,
    pub(super) location: Option<LocationDigest>,
    pub(super) stored_at: StoreTime,
    pub(super) namespace: String,
    pub(super) label: String,
    pub(super) host: String,
    pub(super) request: String,
}

/// Verdicts that rest only on each key's own record so far.
#[derive(Default)]
pub(super) struct OwnVerdicts {
    verdicts: Vec<RerunVerdict>,
    candidates: Vec<Candidate>,
}

/// A key that qualifies by its own record.
struct Candidate {
    /// Where the key has its verdict.
    index: usize,
    identity: Identity,
    record: Record,
}

impl OwnVerdicts {
    /// How many of the keys may still qualify.
    pub(super) const fn count_candidates(&self) -> usize {
        self.candidates.len()
    }

    /// The final verdicts, in the order of their keys. A key that qualifies alone must still not
    /// run if another key with its label may pay the same order.
    ///
    /// With many labels, this reads nearly all of the search index. So gather keys before you call it.
    pub(super) async fn with_other_keys(self, admin: &Admin, actor: &Actor) -> Vec<RerunVerdict> {
        let Self { mut verdicts, candidates } = self;
        let keys: Vec<_> = candidates.iter().map(|key| (key.identity, &key.record)).collect();
        let others = other_keys(admin, &actor.sees(), &keys, Search::BeforeRerun).await;

        for (key, others) in candidates.iter().zip(others) {
            if let Some(doubt) = doubt::against_rerun(&key.record, &others) {
                verdicts[key.index] = RerunVerdict::Skipped(skip_reason_of_doubt(&doubt));
            }
        }
        verdicts
    }
}

impl Criteria {
    pub(super) fn new(errors: &StoredErrors) -> ApiResult<Self> {
        check_status_and_location(errors.status, errors.location.as_deref())?;
        check_period(errors.from_us, errors.until_us)?;

        let selection = Selection {
            namespace: errors.namespace.clone(),
            rule: errors.rule.clone(),
            status: errors.status,
            from: errors.from_us.unwrap_or(StoreTime(0)),
            until: errors.until_us.unwrap_or(StoreTime(u64::MAX)),
        };
        Ok(Self {
            selection,
            location: errors.location.clone(),
            client: errors.client.clone(),
            method: errors.method.clone(),
            path: errors.path.clone(),
            host: errors.host.clone(),
        })
    }

    fn selects_apart_from_path(&self, record: &Record) -> bool {
        let subject = &record.subject;
        self.selection.has(record)
            && self.client.as_ref().is_none_or(|client| subject.client == *client)
            && self.host.as_ref().is_none_or(|host| is_host(host, &subject.request_host))
            && RequestLine::parse(&subject.request).has_method(self.method.as_deref())
    }

    /// The verdicts for these keys, in their order.
    pub(super) async fn judge(
        &self,
        admin: &Admin,
        actor: &Actor,
        identities: &[Identity],
    ) -> ApiResult<Vec<RerunVerdict>> {
        let mut own = OwnVerdicts::default();
        self.judge_records(admin, actor, identities, &mut own).await?;
        Ok(own.with_other_keys(admin, actor).await)
    }

    /// Reads the records of these keys, and adds their verdicts to `own`.
    pub(super) async fn judge_records(
        &self,
        admin: &Admin,
        actor: &Actor,
        identities: &[Identity],
        own: &mut OwnVerdicts,
    ) -> ApiResult<()> {
        let records = read_records(admin, identities).await?;

        let mut candidates = Vec::new();
        for (&identity, record) in identities.iter().zip(records) {
            let verdict = match &record {
                Ok(Some(record)) => self.judge_record(admin, actor, identity, record).await?,
                Ok(None) => RerunVerdict::NotSelected,
                Err(StoreError::Unreadable(_)) => RerunVerdict::Skipped(SkipReason::CannotCheck),
                Err(error) => return Err(error.clone().into()),
            };
            if let (RerunVerdict::Qualifies(_), Ok(Some(record))) = (&verdict, record) {
                candidates.push(Candidate { index: own.verdicts.len(), identity, record });
            }
            own.verdicts.push(verdict);
        }

        let keys: Vec<_> = candidates.iter().map(|key| (key.identity, &key.record)).collect();
        let proposed = proposal::read_all(admin, &keys).await?;
        for Candidate { index, identity, record } in &candidates {
            if let RerunVerdict::Qualifies(key) = &mut own.verdicts[*index]
                && record.terms.second_person
            {
                key.target.proposal = Some(Proposed::among(&proposed, *identity).id);
            }
        }

        for mut candidate in candidates {
            // A stored error page can have 1 MB, and the search for other keys does not read it.
            if let State::Completed { outcome, .. } = &mut candidate.record.state {
                outcome.text = Vec::new();
            }
            own.candidates.push(candidate);
        }
        Ok(())
    }

    /// The verdict as far as the key's own record goes.
    async fn judge_record(
        &self,
        admin: &Admin,
        actor: &Actor,
        identity: Identity,
        record: &Record,
    ) -> ApiResult<RerunVerdict> {
        let subject = &record.subject;
        if !actor.sees().has(&subject.namespace) || !self.selects_apart_from_path(record) {
            return Ok(RerunVerdict::NotSelected);
        }
        let request = RequestLine::parse(&subject.request);
        match request.compare_path(self.path.as_deref()) {
            PathMatch::Yes => {}
            PathMatch::WordForId => {
                return Ok(RerunVerdict::WordForId { path: request.path.to_owned() });
            }
            PathMatch::No => return Ok(RerunVerdict::NotSelected),
        }
        if !actor.changes().has(&subject.namespace) {
            return Ok(RerunVerdict::Skipped(SkipReason::Forbidden));
        }

        // The store has only a keyed digest of a redirect's `Location`. So compute the same digest
        // of the one that the operator has named.
        let mut location = None;
        if let (Some(named), State::Completed { outcome, .. }) = (&self.location, &record.state)
            && outcome.location.is_some()
        {
            let cipher = response_cipher(admin, actor, identity, record).await?;
            location = Some(cipher.location_digest(outcome, named));
        }
        if let Some(obstacle) = stored_error::obstacle(record, location) {
            return Ok(RerunVerdict::Skipped(skip_reason(obstacle)));
        }

        Ok(RerunVerdict::Qualifies(QualifiedKey {
            target: Target::of(identity, record),
            location,
            stored_at: record.changed_at,
            namespace: subject.namespace.clone(),
            label: subject.label.clone(),
            host: subject.request_host.clone(),
            request: subject.request.clone(),
        }))
    }
}

fn check_status_and_location(status: u16, location: Option<&str>) -> ApiResult<()> {
    let is_redirect = stored_error::needs_location(status);
    let why = match location {
        _ if !stored_error::can_qualify(status) => format!(
            "The status {status} does not show that your service did nothing. Select a 4xx that \
             rejects a request, or a redirect. To run a single key again, delete that key."
        ),
        None if is_redirect => format!(
            "Services answer successes with {status} too. Name the exact Location of the wrong \
             redirect, such as /login."
        ),
        Some(_) if !is_redirect => {
            format!("The status {status} is not a redirect. Leave out the Location.")
        }
        Some(text) if !is_valid_location(text) => {
            format!("Invalid Location. Write 1 to {LOCATION_BYTES_MAX} bytes on one line.")
        }
        None | Some(_) => return Ok(()),
    };
    Err(ApiError::unprocessable(why))
}

fn is_valid_location(text: &str) -> bool {
    !text.trim().is_empty() && text.len() <= LOCATION_BYTES_MAX && !text.contains(char::is_control)
}

/// The records of these keys in their order, without their responses, which may be large.
async fn read_records(
    admin: &Admin,
    identities: &[Identity],
) -> Result<Vec<Result<Option<Record>, StoreError>>, StoreError> {
    let read = |identity| async move {
        let mut record = admin.driver.get(identity).await?;
        if let Some(Record { state: State::Completed { outcome, .. }, .. }) = &mut record {
            outcome.text = Vec::new();
        }
        Ok::<_, StoreError>(record)
    };
    let owned_identities = identities.to_vec();
    let reading = futures_util::stream::iter(owned_identities).map(read).buffered(READ_AT_ONCE);
    timeout(STORE_TIMEOUT, reading.collect::<Vec<_>>()).await.map_err(|_| late())
}

const fn skip_reason(obstacle: Obstacle) -> SkipReason {
    match obstacle {
        Obstacle::NoRejection => SkipReason::Changed,
        Obstacle::Resolved => SkipReason::Resolved,
        Obstacle::MayHaveActed => SkipReason::MayHaveActed,
        Obstacle::OtherLocation => SkipReason::OtherLocation,
        Obstacle::LocationUnknown => SkipReason::LocationUnknown,
    }
}

fn skip_reason_of_doubt(doubt: &Doubt) -> SkipReason {
    if matches!(doubt, Doubt::CannotCheck(_)) {
        SkipReason::CannotCheck
    } else if matches!(doubt, Doubt::OtherKeyOpen(other) if other.standing == Standing::Declined) {
        SkipReason::OtherKeyFailed
    } else {
        SkipReason::OtherKey
    }
}

pub(super) fn count_skipped(skipped: &mut Vec<SkippedKeys>, reason: SkipReason) {
    match skipped.iter_mut().find(|group| group.reason == reason) {
        Some(group) => group.keys += 1,
        None => skipped.push(SkippedKeys { reason: reason.into(), keys: 1 }),
    }
}

/// What the audit log says about the selection.
pub(super) fn description(errors: &StoredErrors) -> String {
    let mut parts = vec![format!("stored status {} of rule {}", errors.status, errors.rule)];
    parts.extend(errors.client.iter().map(|client| format!("client {client}")));
    parts.extend(errors.method.iter().map(|method| format!("method {method}")));
    parts.extend(errors.path.iter().map(|path| format!("path {path}")));
    parts.extend(errors.host.iter().map(|host| format!("host {host}")));
    parts.extend(errors.location.iter().map(|location| format!("Location {location}")));
    parts.extend(errors.from_us.map(|at| format!("from {}", time_text::rfc3339(at))));
    parts.extend(errors.until_us.map(|at| format!("until {}", time_text::rfc3339(at))));
    parts.join(", ")
}
