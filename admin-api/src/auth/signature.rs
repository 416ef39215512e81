//! Signs operators' tokens again when the gateways' secret is rotated.
//!
//! A token can live for longer than a secret. During a rotation a server has several secrets, and
//! the *first* is the new one. The tokens must have its signature before the older secret is
//! removed.

use latchkey_state::tables::RowChange;
use latchkey_state::{Driver, Kept, StoreError};

use super::tokens;
use crate::Signer;
use crate::secrets::Signature;

/// Signs the tokens of older secrets with the first secret.
pub(crate) async fn sign_again(driver: &Driver, signer: &Signer) -> Result<(), StoreError> {
    for (id, stored) in tokens::texts(driver).await? {
        let (text, Signature::OlderSecret) = Signature::split(&stored, signer) else { continue };
        let replace = |present: Option<String>, _| {
            // A token that was revoked in the meantime must not come back.
            let is_unchanged = present.as_ref() == Some(&stored);
            let signed = RowChange::Put(signer.sign(text.to_owned()), Kept::Listed);
            (is_unchanged.then_some(signed), is_unchanged)
        };
        if tokens::table(driver).update(tokens::name_of(&id), replace).await? {
            tracing::info!(id, "a token is now signed with the first secret");
        }
    }
    Ok(())
}
