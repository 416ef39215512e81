//! Changes that wait for a second operator.
//!
//! The first operator's change is only stored. It is made when another operator sends the same one. So this
//! works for one key, for a selection and for a file alike.

use latchkey_api::operations::Proposal;
use latchkey_core::identity::Identity;
use latchkey_core::record::Record;
use latchkey_state::driver::Text;
use latchkey_state::{Collection, Kept, Moment, Name, StoreError};

use crate::Admin;
use crate::cipher::Cipher;
use crate::problem::{ApiResult, Refusal};

/// How long a proposal waits: over a weekend.
const WAITS_US: u64 = 3 * 86_400_000_000;

/// When a proposal expires, and the ids of the tokens with its author's name. It ends with any of them.
type Stored = (u64, Vec<String>, Proposal);

/// The proposal for this version of the key.
pub(crate) async fn read(
    admin: &Admin,
    identity: Identity,
    record: &Record,
) -> ApiResult<Option<Proposal>> {
    if !record.terms.second_person {
        return Ok(None);
    }
    let name = Name(identity.0);
    let Some(text) = admin.driver.text(Collection::Proposals, name).await? else { return Ok(None) };
    let cipher = Cipher::new(admin, name).await?;
    // With a secret, the store's administrators cannot propose in another's name.
    let json =
        if cipher.has_secret() { cipher.open(&text).map(|it| it.0) } else { Some(text.into()) };
    let stored = json.and_then(|it| serde_json::from_slice::<Stored>(&it).ok());
    let Some((until_us, tokens, proposal)) = stored else { return Ok(None) };
    let valid = admin.access.token_ids(&admin.driver, &proposal.actor).await?;
    let is_open = until_us > admin.driver.moment().now.0
        && (proposal.seen.fence, proposal.seen.revision) == (record.fence.0, record.revision)
        && tokens.iter().all(|it| valid.contains(it));
    Ok(is_open.then_some(proposal))
}

/// Stores `proposal` instead of an earlier one.
pub(super) async fn write(
    admin: &Admin,
    identity: Identity,
    proposal: &Proposal,
) -> Result<(), StoreError> {
    let name = Name(identity.0);
    let unavailable = |it: Refusal| StoreError::Unavailable(it.detail);
    let cipher = Cipher::new(admin, name).await.map_err(unavailable)?;
    let tokens =
        admin.access.token_ids(&admin.driver, &proposal.actor).await.map_err(unavailable)?;
    let put = |_: Option<&str>, moment: Moment| {
        let until = moment.now.plus(WAITS_US);
        // Texts and numbers serialise.
        let text = serde_json::to_string(&(until.0, &tokens, proposal)).unwrap_or_default();
        (Some(Text::Put(cipher.seal(&text, false).unwrap_or(text), Kept::Until(until))), ())
    };
    admin.driver.update(Collection::Proposals, name, put).await
}

/// Whether both ask for the same change.
pub(super) fn is_same_change(first: &Proposal, second: &Proposal) -> bool {
    let (actor, reason) = (second.actor.clone(), second.reason.clone());
    // A doubt that has ended needs no override, but the first operator must have seen each that remains.
    let has_seen_doubts = second.despite.iter().all(|kind| first.despite.contains(kind));
    let despite = second.despite.clone();
    has_seen_doubts && Proposal { actor, reason, despite, ..first.clone() } == *second
}

/// Whether both have the same author. `Anna` is no second person for `anna`.
pub(super) fn is_same_author(first: &Proposal, second: &Proposal) -> bool {
    first.actor.trim().to_lowercase() == second.actor.trim().to_lowercase()
}
