//! Tells a retry from another request that has the same key.
//!
//! The gateway does that too, but only until its key expires. The inbox keeps its keys for longer.
//!
//! A digest must leave out what may differ between retries, such as a time. If a service changes
//! how it makes its digests, retries of earlier requests get 409. A service that deletes keys
//! itself must also delete the row `latchkey:digest:KEY`.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};
use sqlx::{Encode, Executor, FromRow, IntoArguments, Type};

use crate::{Attempt, Database, Inbox};

/// Stores `$3` unless it is empty or the row has a digest, and returns the row's digest. A `SELECT`
/// would search the index, so other keys would conflict with it at `serializable`.
const COMPARE: &str = "INSERT INTO inbox (key, fence, response) VALUES ($1, $2, NULLIF($3, '')) \
     ON CONFLICT (key) DO UPDATE \
     SET fence = CASE WHEN excluded.fence > inbox.fence THEN excluded.fence ELSE inbox.fence END, \
     response = coalesce(inbox.response, excluded.response) RETURNING fence, response";

/// The key of the row that has an operation's digest as its response. It is a row and not a column,
/// so that existing tables need no migration. `inbox.py` and `inbox.js` use the same key.
fn digest_key(key: &str) -> String {
    format!("latchkey:digest:{key}")
}

// === impl Inbox ===

impl<DB: Database> Inbox<DB>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
    DB::Arguments: IntoArguments<DB>,
    for<'q> i64: Encode<'q, DB> + Type<DB>,
    for<'q> String: Encode<'q, DB> + Type<DB>,
    for<'r> (i64, Option<String>): FromRow<'r, DB::Row>,
{
    /// This inbox for one request. `digest` is what all its retries share, such as the order and
    /// the amount.
    ///
    /// If the key has a result or a step with another digest, [`once`](Self::once) and
    /// [`step`](Self::step) run nothing, and fail with an error that
    /// [`is_key_reused`](crate::Error::is_key_reused). A result that was stored without a digest
    /// fits every request. The table gets only the digest's SHA-256.
    #[must_use]
    pub fn with_digest(&self, digest: impl AsRef<[u8]>) -> Self {
        let hash = HEXLOWER.encode(&Sha256::digest(digest));
        Self { pool: self.pool.clone(), digest: Some(Arc::from(hash)) }
    }

    /// Whether the key belongs to another request. With `is_starting`, a key without a digest gets
    /// ours.
    ///
    /// Do not commit after `true`: the row's fence must stay that of the last attempt with the
    /// row's digest.
    pub(crate) async fn has_other_digest(
        &self,
        tx: &mut DB::Connection,
        attempt: &Attempt,
        is_starting: bool,
    ) -> sqlx::Result<bool> {
        let Some(digest) = self.digest.as_deref() else { return Ok(false) };
        let to_store = if is_starting { digest } else { "" };
        let compare = sqlx::query_as(COMPARE).bind(digest_key(&attempt.key)).bind(attempt.fence);
        let (_, stored): (i64, Option<String>) =
            compare.bind(to_store.to_owned()).fetch_one(tx).await?;
        Ok(stored.is_some_and(|stored| stored != digest))
    }

    /// The fence of the last attempt that had the key's digest. `None` if the key has no digest.
    pub(crate) async fn fence_of_digest(
        tx: &mut DB::Connection,
        key: &str,
    ) -> sqlx::Result<Option<i64>> {
        let find = "SELECT fence, response FROM inbox WHERE key = $1 AND response IS NOT NULL";
        let row: Option<(i64, Option<String>)> =
            sqlx::query_as(find).bind(digest_key(key)).fetch_optional(tx).await?;
        Ok(row.map(|(fence, _)| fence))
    }
}
