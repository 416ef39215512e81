//! Authorises work that continues after its author's request has ended.
//!
//! Settlements (bulk changes of keys), changes that wait for approval, and links to reports outlast
//! their request. Each stores its author's [`Proof`]: how they signed in, such as a token's id. It
//! works only while that proof still gives the right. So they end with a token. They do not end
//! with a session: you can sign out while your settlement runs.

use std::io;

use latchkey_api::access::Role;
use latchkey_core::time::StoreTime;
use latchkey_state::Driver;

use super::{Access, Actor, FRESH, Proof, is_in_doubt, names};
use crate::http::problem::ApiResult;
use crate::settings::Rights;

/// The name of whoever has signed in with the link that the server printed.
pub(crate) const LOCAL_USER: &str = "local";

/// Who has started something that goes on.
#[derive(Clone, Copy)]
pub(crate) struct Author<'a> {
    pub(crate) name: &'a str,
    /// `None` in what 0.3.0 has stored.
    pub(crate) proof: Option<&'a Proof>,
    /// When they started it, in µs since the Unix epoch.
    pub(crate) since: StoreTime,
}

impl Access {
    /// `author` with the rights that they have now, unless these have ended.
    pub(crate) async fn author(
        &self,
        driver: &Driver,
        author: Author<'_>,
    ) -> ApiResult<Option<Actor>> {
        if let Some(actor) = self.cached_author(driver, author).await? {
            return Ok(Some(actor));
        }

        // The server caches the tokens for `FRESH`, so it may lack a new one. But only new work can
        // have a new token. Old work gets no second look, so that a list with a thousand links of a
        // revoked token does not read the tokens a thousand times.
        let age = driver.moment().now.since(author.since);
        if age > 2 * FRESH {
            return Ok(None);
        }
        self.refresh_tokens(driver).await;
        self.cached_author(driver, author).await
    }

    /// Breaks off a download whose reader has lost their rights. A slow reader can keep it open for
    /// longer than their token lasts.
    pub(crate) async fn check_reader(
        &self,
        driver: &Driver,
        proof: Option<&Proof>,
    ) -> io::Result<()> {
        let Some(proof) = proof else { return Ok(()) };
        match self.by_proof(driver, proof.clone()).await {
            Ok(Some(_)) => Ok(()),
            Ok(None) => Err(io::Error::other("the reader's token has ended")),
            Err(error) => Err(io::Error::other(error.detail)),
        }
    }

    async fn cached_author(&self, driver: &Driver, author: Author<'_>) -> ApiResult<Option<Actor>> {
        match author.proof {
            // A session from the printed link is valid only on the server that printed it. Its work
            // must go on elsewhere too, so check it as this server's link. It ends once the store
            // has a token.
            Some(Proof::SignInLink(_)) => self.by_proof(driver, self.sign_in_link_proof()).await,
            Some(proof) => self.by_proof(driver, proof.clone()).await,
            None => self.author_by_name(driver, author).await,
        }
    }

    /// For work without a proof: the rights of the tokens that have the author's name.
    async fn author_by_name(
        &self,
        driver: &Driver,
        Author { name, since, .. }: Author<'_>,
    ) -> ApiResult<Option<Actor>> {
        let mut rights = Vec::new();
        let mut is_signed = false;
        for token in self.tokens(driver).await? {
            // A new token with the same name must not revive the work of a stolen one.
            let existed = token.info.created_at_us <= since;
            // A token is in doubt if the store has lost data, and with it perhaps a revocation.
            if token.info.name == name && existed && !is_in_doubt(driver, &token) {
                is_signed |= token.signature.is_valid();
                rights.push(token.rights());
            }
        }

        if !rights.is_empty() {
            return Ok(Some(Actor::new(name.to_owned(), rights, is_signed)));
        }
        if names::sso_id(name).is_some() && !self.groups.is_empty() {
            // A user of single sign-on. Their groups are unknown, so they get all namespaces. Their
            // work has only keys that they could change.
            let may_see_bodies = false;
            let rights = vec![Rights::everywhere(Role::Operator, may_see_bodies)];
            let is_signed = true;
            return Ok(Some(Actor::new(name.to_owned(), rights, is_signed)));
        }
        if name == LOCAL_USER {
            return self.by_proof(driver, self.sign_in_link_proof()).await;
        }
        Ok(None)
    }
}
