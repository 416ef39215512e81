//! Reads the stored list of requests that may have run twice, filters it, and turns it into what
//! operators see.

use std::ops::Range;

use latchkey_api::duplicates::{DuplicateCause, DuplicateCheck, DuplicateEntry, DuplicateQuery};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::duplicates::Cause;
use latchkey_state::duplicates::{Check, Duplicate, List, ListedDuplicate, id_of};
use latchkey_state::{Name, StoreError};

use crate::Admin;
use crate::auth::scope::Scope;

/// How many entries are read from the store at once.
const CHUNK: usize = 500;

/// The stored lists that operators see as one list of requests that may have run twice.
pub(super) const MAY_HAVE_RUN_TWICE: &[List] = &[List::Suspected, List::Sessions];
/// Their second list: the retries that ran after a stuck key was released.
pub(super) const AFTER_RELEASE: &[List] = &[List::AfterRelease];

/// Reads several stored lists as one, within a range of times, the latest entry first.
///
/// An entry's name begins with its list, and then its time, so that a later entry has a smaller
/// name. `place_of` gives a name another list's first byte. With the byte of `lists[0]`, the
/// entries of all lists sort by time.
pub(super) struct Reader {
    lists: &'static [List],
    start: StoreTime,
    /// The cursor: the next chunk has only greater names, which are older entries. `None` at the
    /// end.
    after: Option<Name>,
}

impl Reader {
    pub(super) fn new(lists: &'static [List], times: &Range<u64>) -> Self {
        Self {
            lists,
            start: StoreTime(times.start),
            after: Some(lists[0].before(StoreTime(times.end))),
        }
    }

    /// Leaves out the entry with this name, and all newer ones.
    pub(super) fn skip_to(&mut self, name: Name) {
        self.after = self.after.map(|after| after.max(self.lists[0].place_of(name)));
    }

    /// The next entries, up to [`CHUNK`]. `None` if there are no more.
    pub(super) async fn next_chunk(
        &mut self,
        admin: &Admin,
    ) -> Result<Option<Vec<ListedDuplicate>>, StoreError> {
        let Some(after) = self.after else { return Ok(None) };
        let duplicates = &admin.driver.bookkeeping().duplicates;
        let mut chunk = Vec::new();
        for list in self.lists {
            chunk.extend(duplicates.page(*list, list.place_of(after), CHUNK).await?);
        }

        chunk.sort_by_key(|listed| self.lists[0].place_of(listed.name));
        chunk.truncate(CHUNK);
        chunk.retain(|listed| listed.at >= self.start);
        // Only a full chunk can have more entries after it.
        self.after = chunk.get(CHUNK - 1).map(|last| last.name);
        Ok(if chunk.is_empty() { None } else { Some(chunk) })
    }
}

pub(super) fn is_wanted(duplicate: &Duplicate, query: &DuplicateQuery, scope: &Scope) -> bool {
    let names = [&duplicate.label, &duplicate.client, &duplicate.rule, &duplicate.upstream_key];
    let has_name = |text: &String| names.iter().any(|name| name.eq_ignore_ascii_case(text));
    scope.has(&duplicate.namespace)
        && query.checked.is_none_or(|checked| checked == duplicate.check.is_some())
        && query.search.as_ref().is_none_or(has_name)
}

pub(super) fn view(name: Name, duplicate: Duplicate) -> DuplicateEntry {
    let check = |Check { actor, at_us: at, note }: Check| DuplicateCheck { actor, at_us: at, note };
    DuplicateEntry {
        id: id_of(name),
        identity: duplicate.identity,
        namespace: duplicate.namespace,
        rule: duplicate.rule,
        client: duplicate.client,
        label: duplicate.label,
        upstream_key: duplicate.upstream_key,
        request_id: duplicate.request_id,
        earlier_request_id: duplicate.earlier_request_id,
        created_at_us: duplicate.created_at_us,
        at_us: duplicate.at_us,
        cause: match duplicate.cause {
            Cause::UnknownOutcome
            | Cause::Resent
            | Cause::SessionUnknown
            | Cause::SessionRetried => DuplicateCause::UnknownOutcome,
            Cause::GatewayLost => DuplicateCause::GatewayLost,
            Cause::LateResponse => DuplicateCause::LateResponse,
            Cause::LateDone => DuplicateCause::LateDone,
            Cause::OrderPaidTwice => DuplicateCause::OrderPaidTwice,
            Cause::Contradiction => DuplicateCause::Contradiction,
            Cause::DataLoss => DuplicateCause::DataLoss,
            Cause::Release => DuplicateCause::Release,
            Cause::NotDone => DuplicateCause::NotDone,
            Cause::DailyLimit | Cause::SessionLimit => DuplicateCause::DailyLimit,
        }
        .into(),
        observed: duplicate.is_observed,
        resent: duplicate.cause == Cause::Resent,
        check: duplicate.check.map(check),
    }
}
