//! All collections (tables) in a store, such as statistics and login sessions, and how long their
//! entries stay.
//!
//! Each collection has its name in stores, its kind, and its rule for expiry. This crate's README
//! names its writer.
//!
//! A new collection is one more row at the end of the list. The row is all that the
//! [sweep](crate::tables::Sweep) needs to delete the collection's expired entries.

use std::time::Duration;

use CollectionKind::{Buffered, Log, OwnLayout, Table};
use ExpiryRule::{ByOwner, Never, StoreDrops, SweptByField, SweptByHook, SweptByName};
use latchkey_core::time::MINUTE;

/// How long statistics are shown after the end of their minute.
pub const STATISTICS_KEPT: Duration = Duration::from_hours(24);

/// How long hourly statistics are shown.
pub const HOURS_KEPT: Duration = Duration::from_hours(30 * 24);

/// How often a retry budget's stored limits are rewritten, to show that the budget is still in use.
pub const BUDGET_REWRITTEN: Duration = Duration::from_mins(30);

/// How long a login session lasts while its user does nothing.
pub const SESSION_IDLE: Duration = Duration::from_mins(30);

/// How long a settlement (a bulk decision on stuck keys) and its uploaded file are kept.
pub const SETTLEMENT_KEPT: Duration = Duration::from_hours(7 * 24);

/// Makes [`Collection`] from rows of the form `Variant: "name in stores", kind, expiry;`.
macro_rules! collections {
    ($($(#[$doc:meta])+ $variant:ident: $name:literal, $kind:expr, $expiry:expr;)+) => {
        /// A kind of store entry, like a database table. Each collection has its own keyspace, and
        /// is scanned separately.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Collection {
            $($(#[$doc])+ $variant,)+
        }

        impl Collection {
            /// All collections, in the order of their numbers.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$variant),+];

            /// The collection's name in stores.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// The durability that the collection's writers guarantee.
            #[must_use]
            pub const fn kind(self) -> CollectionKind {
                match self {
                    $(Self::$variant => $kind,)+
                }
            }

            /// How the collection's entries expire.
            #[must_use]
            pub const fn expiry(self) -> ExpiryRule {
                match self {
                    $(Self::$variant => const { $expiry },)+
                }
            }
        }
    };
}

// SQLite and Postgres identify a collection by its position below, and Redis by its name. So never
// move, rename or remove a collection.
collections! {
    /// One record for each key. The server's sweep expires unfinished keys, and the store expires
    /// the others.
    Records: "records", OwnLayout, ByOwner;

    /// Retry budgets.
    Accounts: "accounts", OwnLayout, StoreDrops;

    /// Request statistics, one entry for each server and minute. Two other kinds of entry are
    /// hidden from scans, and expire by TTL: hourly sums, and the ids that keep a gateway's
    /// statistics from being counted twice.
    Statistics: "statistics", OwnLayout, SweptByName { after: MINUTE.saturating_add(STATISTICS_KEPT) };

    /// The audit log of operators' actions. Deleting old entries can take minutes, because the log
    /// records each deletion in its hash chain.
    Audit: "audit", Log, ByOwner;

    /// Operators' tokens. Expired ones stay, so that their users learn why they are rejected. A new
    /// token deletes the oldest of them if there are many.
    Tokens: "tokens", Table, ByOwner;

    /// Browsers that are signed in.
    Sessions: "sessions", Table, SweptByField {
        ends: &[End::at("ends_at_us"), End::after("used_at_us", SESSION_IDLE)],
        in_doubt: InDoubt::Delete,
        if_damaged: IfDamaged::Delete,
    };

    /// The namespaces of gateways.
    Namespaces: "namespaces", Table, Never;

    /// Recent requests in observe mode (not enforced), to compare later requests with.
    Observed: "observed", Table, StoreDrops;

    /// The store's id and the time of its last write, which reveal data loss. One entry for each
    /// part of the store.
    Stamps: "stamps", OwnLayout, Never;

    /// The digests of completed keys that are scoped to an endpoint or URL. Only older versions
    /// write them.
    Aliases: "aliases", OwnLayout, StoreDrops;

    /// The webhook events that gateways have refused: one list for each namespace. Old events leave
    /// the list.
    Refusals: "refusals", Table, Never;

    /// Files that operators upload to resolve or release stuck keys in bulk, and their results. The
    /// sweep deletes the entry that tracks an upload's progress, and the store expires the upload's
    /// other entries.
    Settlements: "settlements", Table, SweptByField {
        ends: &[End::after("started_at_us", SETTLEMENT_KEPT)],
        in_doubt: InDoubt::Wait,
        if_damaged: IfDamaged::Keep,
    };

    /// The search index, which maps search terms to completed keys. Operators find resolved keys
    /// through the index, so like these keys it does not expire while the store's clock is
    /// distrusted after a large jump.
    Index: "index", OwnLayout, SweptByHook { in_doubt: InDoubt::Wait };

    /// Conflicting requests, the reports for clients' developers, and the findings of rules in
    /// observe mode.
    Rejections: "rejections", Buffered, StoreDrops;

    /// The limits of retry budgets, kept as long as the statistics that count their retries. One
    /// more entry, which scans do not return, has the limits that operators have raised.
    Budgets: "budgets", Table, SweptByField {
        ends: &[End::after("used_at_us", BUDGET_REWRITTEN.saturating_add(STATISTICS_KEPT))],
        in_doubt: InDoubt::Delete,
        if_damaged: IfDamaged::Delete,
    };

    /// Links that let a client's developer open the report on that client's requests.
    Links: "links", Table, SweptByField {
        ends: &[End::at("expires_at_us")],
        in_doubt: InDoubt::Wait,
        if_damaged: IfDamaged::Keep,
    };

    /// The ids of revoked tokens, in one entry.
    Revoked: "revoked", Table, Never;

    /// The blocks of the audit log's hash chain. The audit log deletes a block after the entries
    /// that it covers.
    Chain: "chain", Log, ByOwner;

    /// Changes of keys that wait for a second operator's approval. They expire by TTL. A scan
    /// returns only pointers to some of the affected keys.
    Proposals: "proposals", Table, SweptByField {
        ends: &[End::at("until_us")],
        in_doubt: InDoubt::Wait,
        if_damaged: IfDamaged::Delete,
    };

    /// The keys that have been used with each label.
    Labels: "labels", OwnLayout, StoreDrops;

    /// The eviction queues for the keys of unauthenticated senders.
    Strangers: "strangers", OwnLayout, ByOwner;

    /// An index of keys that wait for a retry and had no effect, once they have left the list of
    /// unfinished keys.
    Waiting: "waiting", OwnLayout, ByOwner;

    /// An index of keys that wait for a retry and may have had an effect, once they have left the
    /// list of unfinished keys.
    Unconfirmed: "unconfirmed", OwnLayout, ByOwner;

    /// Keys that have expired with an unknown outcome, queued for the audit log.
    Expired: "expired", OwnLayout, ByOwner;

    /// For each key whose outcome a server has asked the service for: when to ask next, and the
    /// answers so far.
    Questions: "questions", Table, StoreDrops;

    /// For each kind of notification to operators: what the last one reported, and when it was
    /// sent.
    Notifications: "notifications", Table, Never;

    /// Requests that may have run twice, and retries after an operator released a stuck key. They
    /// stay as long as the audit log.
    Duplicates: "duplicates", OwnLayout, ByOwner;
}

/// The durability that the writers of a collection guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectionKind {
    /// Durable, with compare and swap. See [`crate::tables::Table`].
    Table,
    /// Best effort: updates are buffered in memory, and written in the background. Dropped updates
    /// are counted.
    Buffered,
    /// Append only. See [`crate::tables::Log`].
    Log,
    /// The collection has its own layout, and the module that writes it documents its durability.
    OwnLayout,
}

/// How the entries of a collection expire.
///
/// A store entry can either appear in scans or have a TTL, but not both. So the sweep must delete
/// the former.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryRule {
    /// The collection's entries appear in scans, and never expire.
    Never,
    /// Each entry is written with an expiry time, at which the store drops it. Scans do not return
    /// these entries.
    StoreDrops,
    /// The sweep scans the entries, each of which begins with a JSON object, and deletes an entry
    /// at the earliest expiry time in `ends`. The collection may also have entries that scans skip,
    /// and that expire by TTL.
    SweptByField {
        /// The JSON time fields from which a store entry's expiry is computed.
        ends: &'static [End],
        /// What the sweep does while the store's clock is distrusted after a large jump.
        in_doubt: InDoubt,
        /// What the sweep does with an entry that lacks one of the time fields in `ends`.
        if_damaged: IfDamaged,
    },
    /// Each entry's name begins with a time in s, so the expiry sweep scans only the oldest
    /// entries. It does so even while the store's clock is distrusted after a large jump.
    SweptByName {
        /// How long a store entry lives after the timestamp that begins its storage name.
        after: Duration,
    },
    /// The collection has a custom layout, so the expiry sweep calls a hook of the module that
    /// writes it.
    SweptByHook {
        /// Whether the sweep calls the hook while the store's clock is distrusted after a large
        /// jump.
        in_doubt: InDoubt,
    },
    /// Expiry depends on more than time, so the module that writes the collection deletes the
    /// entries itself.
    ByOwner,
}

/// When a store entry expires: a timestamp field in its JSON, plus a delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The JSON field from which a store entry's expiry is computed. It has a time in µs since the
    /// Unix epoch.
    pub field: &'static str,
    /// How long after the time in its JSON `field` the store entry expires.
    pub after: Duration,
}

impl End {
    const fn at(field: &'static str) -> Self {
        Self { field, after: Duration::ZERO }
    }

    const fn after(field: &'static str, after: Duration) -> Self {
        Self { field, after }
    }
}

/// What the sweep does with expired entries after a large jump of the store's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InDoubt {
    /// The sweep waits until the clock is steady. If the clock is corrected, the entries are valid
    /// again.
    Wait,
    /// The sweep deletes expired entries as usual.
    Delete,
}

/// What the expiry sweep does with a store entry that is in the current format, but has no readable
/// expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfDamaged {
    /// The sweep keeps the damaged entry.
    Keep,
    /// The sweep deletes the damaged entry, because servers or users simply make a new one.
    Delete,
}
