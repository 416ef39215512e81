//! Proposals: operators' changes to a key that wait for a second operator. This file says how they
//! are stored, how long they wait, and who counts as their author.
//!
//! The first operator's change is only stored. It is made when another operator sends the same one.
//! So this works for one key, for a selection and for a file alike.
//!
//! A proposal counts only for the version of the key that its author saw: its `fence` and
//! `revision`. It has a row of its own, and the key's identity is that row's name. The closures for
//! `update` return the change to the row (`None` for no write), and then the caller's result.

use std::collections::HashMap;
use std::time::Duration;

use latchkey_api::keys::operations::Proposal;
use latchkey_api::keys::{KeySummary, ProposedChange};
use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_state::tables::{Encoding, Json, PlainText, RowChange, Table};
use latchkey_state::{Collection, Kept, Moment, Name};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::outcome::ChangeError;
use super::proposal_pointers;
use crate::Admin;
use crate::auth::author::Author;
use crate::auth::{Proof, names};
use crate::http::problem::{ApiError, ApiResult};
use crate::secrets::cipher::Cipher;

/// How long a proposal waits: over a weekend.
const LIFETIME: Duration = Duration::from_hours(3 * 24);

/// How long an approval can take from reading the proposal to changing the key, with a wide margin.
const APPROVAL: Duration = Duration::from_mins(1);

/// A proposal as the store has it: an array of these three values.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "(StoreTime, Vec<String>, Details)", into = "(StoreTime, Vec<String>, Details)")]
struct StoredProposal {
    /// When it expires, in µs since the Unix epoch.
    until_us: StoreTime,
    /// The tokens with its author's name. The proposal ends with any of them.
    token_ids: Vec<String>,
    details: Details,
}

#[derive(Clone, Serialize, Deserialize)]
struct Details {
    #[serde(flatten)]
    proposal: Proposal,
    /// How its author signed in.
    #[serde(default)]
    proof: Option<Proof>,
    /// Until when an approval may be on its way to the key, in µs since the Unix epoch. 0 if no
    /// approval has begun.
    #[serde(default)]
    approving_until_us: StoreTime,
}

impl StoredProposal {
    fn put(self) -> RowChange<Self> {
        let kept = Kept::Until(self.until_us);
        RowChange::Put(self, kept)
    }
}

impl From<(StoreTime, Vec<String>, Details)> for StoredProposal {
    fn from((until, token_ids, details): (StoreTime, Vec<String>, Details)) -> Self {
        Self { until_us: until, token_ids, details }
    }
}

impl From<StoredProposal> for (StoreTime, Vec<String>, Details) {
    fn from(stored: StoredProposal) -> Self {
        (stored.until_us, stored.token_ids, stored.details)
    }
}

/// JSON, which is encrypted for its name if the server has a secret.
struct EncryptedJson(Cipher);

impl Encoding<StoredProposal> for EncryptedJson {
    fn encode(&self, name: Name, stored: &StoredProposal) -> String {
        let text = Json.encode(name, stored);
        let is_signed = false;
        self.0.for_entry(name).seal(&text, is_signed).unwrap_or(text)
    }

    fn decode(&self, name: Name, text: &str) -> Option<StoredProposal> {
        let cipher = self.0.for_entry(name);
        // With a secret, accept no plain text. Otherwise the store's administrators could write a
        // proposal in another's name.
        let json = if cipher.has_secret() {
            let (decrypted, _is_signed) = cipher.open(text)?;
            decrypted
        } else {
            text.into()
        };
        serde_json::from_slice(&json).ok()
    }
}

fn table(admin: &Admin, cipher: Cipher) -> Table<StoredProposal, EncryptedJson> {
    Table::with_encoding(admin.driver.side_data(), Collection::Proposals, EncryptedJson(cipher))
}

/// The result of an attempt to [`remove`] a proposal.
pub(super) enum Removal {
    Removed,
    /// Another operator has approved it, and the key may change at any moment.
    BeingApproved,
    /// It has ended, or a different one has replaced it.
    Gone,
}

/// A proposal's id: a digest of all that it says. It is long enough that its author cannot make two
/// with one id.
#[must_use]
pub(crate) fn id(proposal: &Proposal) -> String {
    let content = Proposal { id: String::new(), ..proposal.clone() };
    // Texts and numbers serialise.
    let digest = Sha256::digest(serde_json::to_vec(&content).unwrap_or_default());
    hex::encode(&digest[..16])
}

/// What the store has for a key.
#[derive(Default)]
pub(super) struct Lookup {
    /// The id of the stored proposal, also if it has ended.
    pub(super) stored_id: Option<String>,
    /// The proposal for this version of the key, while its author can still change the key.
    pub(super) waiting: Option<Proposal>,
}

/// What a list says about the proposal that waits for a key. All is empty if none does.
#[derive(Default)]
pub(crate) struct Proposed {
    pub(super) id: String,
    pub(crate) author: Option<String>,
    change: Option<ProposedChange>,
}

impl Proposed {
    pub(crate) fn of(waiting: Option<&Proposal>) -> Self {
        let Some(proposal) = waiting else { return Self::default() };
        let (id, author) = (proposal.id.clone(), Some(proposal.actor.clone()));
        Self { id, author, change: Some(proposal.change()) }
    }

    /// A proposal that could not be read was not shown, so a change must not approve it.
    pub(crate) fn among(read: &HashMap<Identity, Option<Proposal>>, identity: Identity) -> Self {
        Self::of(read.get(&identity).and_then(Option::as_ref))
    }

    pub(crate) fn show_in(self, key: &mut KeySummary) {
        key.proposal_id = Some(self.id);
        key.proposed_by = self.author;
        key.proposed_change = self.change;
    }
}

/// A proposal that is not stored yet.
pub(super) struct Draft {
    pub(super) proposal: Proposal,
    /// [`Lookup::stored_id`] when its author decided.
    pub(super) replaces: Option<String>,
    /// The sentence for its author.
    pub(super) detail: &'static str,
}

/// The proposal that waits for this version of the key.
pub(crate) async fn read(
    admin: &Admin,
    identity: Identity,
    record: &Record,
) -> ApiResult<Option<Proposal>> {
    Ok(find(admin, identity, record).await?.waiting)
}

/// Reads the key's proposal, and checks whether it still waits.
pub(super) async fn find(admin: &Admin, identity: Identity, record: &Record) -> ApiResult<Lookup> {
    if !record.terms.second_person {
        return Ok(Lookup::default());
    }

    let name = Name(identity.0);
    let cipher = match Cipher::new(&admin.settings.secrets, name).await {
        Ok(cipher) => cipher,
        // The secret's file is missing, so no proposal can be decrypted. Fail only if the key has
        // one, so that other keys keep working.
        Err(error) => {
            let texts =
                Table::with_encoding(admin.driver.side_data(), Collection::Proposals, PlainText);
            return if texts.get(name).await?.is_some() {
                Err(error)
            } else {
                Ok(Lookup::default())
            };
        }
    };

    let Some(stored) = table(admin, cipher).get(name).await? else { return Ok(Lookup::default()) };
    let stored_id = Some(id(&stored.details.proposal));
    Ok(Lookup { stored_id, waiting: waiting(admin, stored, record).await? })
}

/// What lists say about each of `keys` that needs a second person.
pub(crate) async fn of_keys(
    admin: &Admin,
    keys: &[&(Identity, Record)],
) -> ApiResult<HashMap<Identity, Proposed>> {
    let keys: Vec<_> = keys.iter().map(|(identity, record)| (*identity, record)).collect();
    let mut proposed = HashMap::new();
    for (identity, waiting) in read_all(admin, &keys).await? {
        proposed.insert(identity, Proposed::of(waiting.as_ref()));
    }
    Ok(proposed)
}

/// What is proposed for each of `keys` that needs a second person. The store gets one call.
pub(crate) async fn read_all(
    admin: &Admin,
    keys: &[(Identity, &Record)],
) -> ApiResult<HashMap<Identity, Option<Proposal>>> {
    let mut proposed = HashMap::new();
    let mut keys = keys.to_vec();
    keys.retain(|(_, record)| record.terms.second_person);
    let names: Vec<Name> = keys.iter().map(|(identity, _)| Name(identity.0)).collect();
    let Some(first_name) = names.first() else { return Ok(proposed) };

    // Lists must work while the secret's file is missing. Nobody can approve during that time.
    let Ok(cipher) = Cipher::new(&admin.settings.secrets, *first_name).await else {
        return Ok(proposed);
    };

    let rows = table(admin, cipher).get_all(&names).await;
    for ((identity, record), row) in keys.into_iter().zip(rows) {
        // One unreadable proposal must not hide all stuck keys. Its key's page shows the error.
        let proposal = match row {
            Ok(Some(stored)) => waiting(admin, stored, record).await?,
            Ok(None) => None,
            Err(_) => continue,
        };
        proposed.insert(identity, proposal);
    }
    Ok(proposed)
}

/// The `stored` proposal, unless it has ended: it has expired, the key has changed, or its author
/// has lost the right to change the key.
async fn waiting(
    admin: &Admin,
    stored: StoredProposal,
    record: &Record,
) -> ApiResult<Option<Proposal>> {
    let StoredProposal { until_us: until, token_ids, details: Details { proposal, proof, .. } } =
        stored;
    let is_current = until > admin.driver.moment().now
        && (proposal.seen.fence, proposal.seen.revision) == (record.fence.0, record.revision);
    if !is_current {
        return Ok(None);
    }

    // A service has no token that could end. People sign in, so their proposals have a proof.
    if proof.is_none() && token_ids.is_empty() && names::is_service(&proposal.actor) {
        return Ok(Some(Proposal { id: id(&proposal), ..proposal }));
    }

    let since = until.minus(LIFETIME);
    let author = Author { name: &proposal.actor, proof: proof.as_ref(), since };
    let author = admin.access.author(&admin.driver, author).await?;
    let valid_token_ids = admin.access.token_ids(&admin.driver, &proposal.actor).await?;
    let has_right = author.is_some_and(|author| author.changes().has(&record.subject.namespace))
        && token_ids.iter().all(|token| valid_token_ids.contains(token));
    Ok(has_right.then(|| Proposal { id: id(&proposal), ..proposal }))
}

/// Stores a proposal, whose author has signed in with `proof`.
///
/// It replaces only the proposal that its author has seen, and none whose approval is on its way.
/// Otherwise Anna could replace her proposal and withdraw the new one, while Ben's approval of the
/// first one releases the key.
pub(super) async fn write(
    admin: &Admin,
    identity: Identity,
    Draft { proposal, replaces, .. }: &Draft,
    proof: Option<&Proof>,
    needs_pointer: bool,
) -> Result<(), ChangeError> {
    let name = Name(identity.0);
    let unprepared = |problem: ApiError| ChangeError::Unprepared(problem.detail);
    let cipher = Cipher::new(&admin.settings.secrets, name).await.map_err(unprepared)?;
    let tokens =
        admin.access.token_ids(&admin.driver, &proposal.actor).await.map_err(unprepared)?;

    if needs_pointer {
        // Lists may not read this key, so they find its proposal through a pointer. The pointer is
        // written before the proposal, and must not expire before it.
        let until = admin.driver.moment().now.plus(LIFETIME + APPROVAL);
        proposal_pointers::add(admin, identity, proposal.seen, until).await?;
    }

    let put = |earlier: Option<StoredProposal>, moment: Moment| {
        let mut approving_until = StoreTime(0);
        if let Some(StoredProposal { details: earlier, .. }) = earlier {
            let earlier_id = id(&earlier.proposal);
            let is_being_approved =
                earlier.proposal.seen == proposal.seen && earlier.approving_until_us > moment.now;
            if earlier_id == id(proposal) {
                // To repeat a proposal does not call back an approval that is on its way.
                approving_until = earlier.approving_until_us;
            } else if is_being_approved || Some(earlier_id) != *replaces {
                return (None, Err(ChangeError::OtherProposal));
            }
        }

        let details = Details {
            proposal: proposal.clone(),
            proof: proof.cloned(),
            approving_until_us: approving_until,
        };
        let until = moment.now.plus(LIFETIME);
        (Some(StoredProposal { until_us: until, token_ids: tokens.clone(), details }.put()), Ok(()))
    };
    table(admin, cipher).update(name, put).await?
}

/// Notes that an operator approves `proposal`, and returns whether it still waits.
///
/// The proposal and the key are two entries of the store. Without this note, Anna could hear
/// "withdrawn" after Ben's approval has read her proposal, and just before it releases the key.
pub(super) async fn begin_approval(
    admin: &Admin,
    identity: Identity,
    proposal: &Proposal,
) -> ApiResult<bool> {
    let name = Name(identity.0);
    let cipher = Cipher::new(&admin.settings.secrets, name).await?;
    let note = |stored: Option<StoredProposal>, moment: Moment| match stored {
        Some(mut stored) if id(&stored.details.proposal) == proposal.id => {
            stored.details.approving_until_us = moment.now.plus(APPROVAL);
            (Some(stored.put()), true)
        }
        Some(_) | None => (None, false),
    };
    Ok(table(admin, cipher).update(name, note).await?)
}

/// Deletes `proposal`, if it is still the one that waits.
pub(super) async fn remove(
    admin: &Admin,
    identity: Identity,
    proposal: &Proposal,
) -> ApiResult<Removal> {
    let name = Name(identity.0);
    let cipher = Cipher::new(&admin.settings.secrets, name).await?;
    let delete = |stored: Option<StoredProposal>, moment: Moment| match stored {
        Some(stored) if id(&stored.details.proposal) == proposal.id => {
            if stored.details.approving_until_us > moment.now {
                (None, Removal::BeingApproved)
            } else {
                (Some(RowChange::Delete), Removal::Removed)
            }
        }
        Some(_) | None => (None, Removal::Gone),
    };
    Ok(table(admin, cipher).update(name, delete).await?)
}

/// Whether `second` asks for the same change as `first`, and so can approve it.
pub(crate) fn is_same_change(first: &Proposal, second: &Proposal) -> bool {
    // `despite` lists the warnings ("doubts") that an operator has overridden. Some may have ended
    // since `first`, but the first operator must have seen each that remains.
    let has_seen_doubts = second.despite.iter().all(|kind| first.despite.contains(kind));
    if !has_seen_doubts {
        return false;
    }

    // These fields may differ. All others must be equal.
    let comparable = Proposal {
        id: second.id.clone(),
        actor: second.actor.clone(),
        reason: second.reason.clone(),
        despite: second.despite.clone(),
        is_rerun: second.is_rerun,
        ..first.clone()
    };
    comparable == *second
}

/// Whether the proposal that is `waiting` differs from the one whose id the author of `own` has
/// `seen`. An empty id means that they saw none, and a caller without an id has not looked.
///
/// Anna proposes a release, and Ben opens the key. Anna withdraws her proposal, or corrects it.
/// Ben's approval must then neither bring the release back, nor replace the correction.
pub(super) fn has_changed(seen: Option<&str>, waiting: Option<&Proposal>, own: &Proposal) -> bool {
    match (seen, waiting) {
        (None, _) => false,
        (Some(seen), None) => !seen.is_empty(),
        // A change that is sent again finds the proposal that it has made.
        (Some(_), Some(first)) if is_same_author(first, own) && is_same_change(first, own) => false,
        (Some(seen), Some(first)) => seen != first.id,
    }
}

/// Whether both have the same author. `Anna` is no second person for `anna`.
pub(crate) fn is_same_author(first: &Proposal, second: &Proposal) -> bool {
    names::is_same_person(&first.actor, &second.actor)
}
