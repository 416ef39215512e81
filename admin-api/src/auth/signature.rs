//! How tokens' signatures follow a rotation of the gateways' secret.
//!
//! A token can live for longer than a secret. So while a server has both secrets, it signs the tokens of
//! the older one with its first one.

use std::sync::Arc;
use std::time::Duration;

use latchkey_state::driver::Text;
use latchkey_state::{Collection, Driver, Kept, StoreError};
use tokio::time::{sleep, timeout};

use super::tokens;
use crate::secrets::Signature;
use crate::{Admin, Signer};

/// How often a server checks the signatures. Its file of secrets can change at any time.
const INTERVAL: Duration = Duration::from_secs(10);

/// The time limit for one round, if the store hangs.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);

/// Never returns. A read-only server leaves the work to others.
pub(crate) async fn keep_current(admin: Arc<Admin>) {
    if admin.settings.read_only {
        return std::future::pending().await;
    }
    loop {
        let signer = admin.settings.secrets.signer().await;
        if signer.has_secret() {
            // Other tasks report a store that is down, and the next round tries again.
            let _is_done = timeout(ROUND_TIMEOUT, sign_again(&admin.driver, &signer)).await;
        }
        sleep(INTERVAL).await;
    }
}

/// Signs the tokens of older secrets with the first secret.
pub(crate) async fn sign_again(driver: &Driver, signer: &Signer) -> Result<(), StoreError> {
    for (id, stored) in tokens::texts(driver).await? {
        let (text, Signature::OlderSecret) = Signature::split(&stored, signer) else { continue };
        let replace = |present: Option<&str>, _| {
            // A token that was revoked in the meantime must not come back.
            let is_unchanged = present == Some(stored.as_str());
            let signed = Text::Put(signer.sign(text.to_owned()), Kept::Listed);
            (is_unchanged.then_some(signed), is_unchanged)
        };
        if driver.side_data().update(Collection::Tokens, tokens::name_of(&id), replace).await? {
            tracing::info!(id, "a token is now signed with the first secret");
        }
    }
    Ok(())
}
