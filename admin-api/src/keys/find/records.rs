//! Reads the keys to which the names of a request have led.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::keys::KeySummary;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use tokio::sync::Semaphore;

use super::terms::SearchTerms;
use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::keys::operations::proposal::{self, Proposed};
use crate::keys::view::View;

/// How many keys a request reads at once, for all its names together.
const READ_AT_ONCE: usize = 32;

/// Reads keys for the searches of one request.
pub(super) struct Reader<'a> {
    admin: &'a Admin,
    reads: Semaphore,
}

impl<'a> Reader<'a> {
    pub(super) const fn new(admin: &'a Admin) -> Self {
        Self { admin, reads: Semaphore::const_new(READ_AT_ONCE) }
    }

    /// The keys with these identities that exist, as the search for `terms` shows them.
    pub(super) async fn summaries(
        &self,
        terms: &SearchTerms<'_>,
        identities: BTreeSet<Identity>,
    ) -> ApiResult<Vec<KeySummary>> {
        let mut found = read_all(identities, |identity| self.summary(terms, identity)).await?;
        // Several names can lead to one order.
        found.dedup_by(|one, other| one.identity == other.identity);
        Ok(found)
    }

    async fn summary(
        &self,
        terms: &SearchTerms<'_>,
        identity: Identity,
    ) -> ApiResult<Option<KeySummary>> {
        let _permit = self.reads.acquire().await;
        let search = &self.admin.driver.bookkeeping().search;
        let Some((identity, record)) = search.record_or_order(identity).await? else {
            return Ok(None);
        };

        let mut summary = terms.summary(self.admin, identity, &record);
        if !summary.is_earlier_try && terms.filter.allows(&summary) {
            add_proposal(self.admin, identity, &record, &mut summary).await?;
        }
        Ok(Some(summary))
    }
}

/// The keys within `scope` that have exactly these identities.
pub(super) async fn with_identities(
    admin: &Admin,
    scope: &Scope,
    identities: BTreeSet<Identity>,
) -> ApiResult<Vec<KeySummary>> {
    read_all(identities, |identity| with_identity(admin, scope, identity)).await
}

async fn with_identity(
    admin: &Admin,
    scope: &Scope,
    identity: Identity,
) -> ApiResult<Option<KeySummary>> {
    let record = admin.driver.get(identity).await?;
    let Some(record) = record.filter(|record| scope.has(&record.subject.namespace)) else {
        return Ok(None);
    };

    let mut summary = View::now(admin).summary(&identity, &record);
    add_proposal(admin, identity, &record, &mut summary).await?;
    Ok(Some(summary))
}

/// The keys that `read` finds, sorted by identity.
async fn read_all<Read: Future<Output = ApiResult<Option<KeySummary>>>>(
    identities: BTreeSet<Identity>,
    read: impl FnMut(Identity) -> Read,
) -> ApiResult<Vec<KeySummary>> {
    let reading = futures_util::stream::iter(identities).map(read).buffer_unordered(READ_AT_ONCE);
    let mut found: Vec<_> = reading.try_collect::<Vec<_>>().await?.into_iter().flatten().collect();
    found.sort_by(|one, other| one.identity.cmp(&other.identity));
    Ok(found)
}

/// Shows the change that waits for a second operator, if the key has one.
async fn add_proposal(
    admin: &Admin,
    identity: Identity,
    record: &Record,
    summary: &mut KeySummary,
) -> ApiResult<()> {
    if record.terms.second_person {
        let proposed = proposal::read_all(admin, &[(identity, record)]).await?;
        Proposed::among(&proposed, identity).show_in(summary);
    }
    Ok(())
}
