//! Which entries of the audit log a query selects. The list and both exports share this filter.

use std::collections::HashSet;
use std::ops::Range;

use axum::http::HeaderMap;
use latchkey_api::audit::{Action, AuditCsvQuery, AuditEntry, SUBJECT_HEADER};
use latchkey_api::keys::IDENTITY_DIGITS_MIN;
use latchkey_api::problem::Code;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;
use percent_encoding::percent_decode;

use super::{days, page, read};
use crate::Admin;
use crate::auth::names;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};

/// The most completed keys with one name whose entries are found. Many clients can use a name.
const NAMED_KEYS_MAX: usize = 2_000;

/// A query's filters, and what its reader may see.
pub(super) struct Filter {
    query: AuditCsvQuery,
    scope: Scope,
    /// The numbers of the entries that can match. An entry's number is its time in µs.
    pub(super) numbers: Range<u64>,
    /// The identities of the completed keys that the query's subject names.
    named_keys: HashSet<String>,
    /// The latest entry of the query's bulk change.
    bulk_change: Option<AuditEntry>,
}

impl Filter {
    pub(super) async fn new(
        admin: &Admin,
        mut query: AuditCsvQuery,
        headers: &HeaderMap,
        scope: Scope,
    ) -> ApiResult<Self> {
        if query.subject_in_header == Some(true) {
            query.subject = Some(subject_in(headers)?);
        }
        let mut numbers = days::range(query.from.as_deref(), query.to.as_deref())?;

        let mut bulk_change = None;
        if let Some(name) = &query.bulk_change {
            let unknown = || {
                let why =
                    "bulk_change: unknown value. Take it from a grouped list of the audit log.";
                ApiError::new(Code::BadRequest, why)
            };
            let of_change = page::numbers_of_group(name).ok_or_else(unknown)?;
            bulk_change =
                Some(read(admin, Some(of_change.end), 1).await?.pop().ok_or_else(unknown)?);
            numbers = numbers.start.max(of_change.start)..numbers.end.min(of_change.end);
        }

        // The identity of an order, or of a key with a scope, does not follow from the client's
        // key. The search index has those, once they are completed.
        let mut named_keys = HashSet::new();
        if let Some(text) = &query.subject {
            let now = admin.driver.moment().now;
            let found =
                admin.driver.bookkeeping().search.find(&[text], now, NAMED_KEYS_MAX).await?;
            named_keys.extend(found.identities.iter().map(|identity| identity.to_hex()));
        }

        Ok(Self { query, scope, numbers, named_keys, bulk_change })
    }

    /// Where a read begins, if the reader continues `before` an entry. `None` is the log's end.
    pub(super) fn start(&self, before: Option<u64>) -> Option<u64> {
        let start = before.unwrap_or(u64::MAX).min(self.numbers.end);
        (start < u64::MAX).then_some(start)
    }

    /// Whether `entry` passes the filters other than [`Self::numbers`], and the reader may see all
    /// its namespaces.
    pub(super) fn has(&self, entry: &AuditEntry) -> bool {
        let Self { query, scope, .. } = self;
        let is_in_scope = *scope == Scope::ALL || scope.covers(&Scope::of([&entry.namespaces]));
        let is_of_actor = query.actor.as_ref().is_none_or(|name| {
            let mut people = std::iter::once(&entry.actor).chain(&entry.proposed_by);
            people.any(|person| person.eq_ignore_ascii_case(name))
        });
        let is_of_bulk_change = self
            .bulk_change
            .as_ref()
            .is_none_or(|latest| entry.bulk && page::is_same_command(latest, entry));

        is_in_scope
            && is_of_actor
            && is_of_bulk_change
            && (query.people != Some(true) || is_decision_of_person(entry))
            && query.action.is_none_or(|action| entry.action == action)
            && query.subject.as_ref().is_none_or(|text| self.is_about(entry, text))
    }

    /// Whether `text` is any name of the entry's key or token.
    fn is_about(&self, entry: &AuditEntry, text: &str) -> bool {
        let subject = entry.subject.as_deref().unwrap_or_default();
        // Lists show only the first digits of an identity.
        let is_prefix = text.len() >= IDENTITY_DIGITS_MIN && subject.starts_with(text);

        !text.is_empty()
            && (subject == text
                || is_prefix
                || self.named_keys.contains(subject)
                || is_in_label(entry, text)
                || is_key(entry, text))
    }
}

fn subject_in(headers: &HeaderMap) -> ApiResult<String> {
    let encoded = headers.get(SUBJECT_HEADER).map(|value| value.as_bytes());
    match encoded.map(|bytes| percent_decode(bytes).decode_utf8()) {
        Some(Ok(subject)) => Ok(subject.into_owned()),
        Some(Err(_)) | None => {
            let why =
                "subject_in_header: send the header Latchkey-Subject, with percent-encoded UTF-8.";
            Err(ApiError::new(Code::BadRequest, why))
        }
    }
}

/// Whether `text` is the entry's label, or a word of it.
fn is_in_label(entry: &AuditEntry, text: &str) -> bool {
    let Some(label) = &entry.label else { return false };
    let words = label.split(|character: char| !character.is_alphanumeric());
    words.chain([label.as_str()]).any(|word| word.eq_ignore_ascii_case(text))
}

/// Whether `text` is the key that the service got, or the client's key. The log never has the
/// client's key, but its identity, which is a digest of namespace, client and key.
fn is_key(entry: &AuditEntry, text: &str) -> bool {
    let (client, upstream_key) = match (&entry.key, &entry.expired_key) {
        (Some(key), _) => (&key.client, &key.upstream_key),
        (None, Some(key)) => (&key.client, &key.upstream_key),
        (None, None) => return false,
    };
    if upstream_key.eq_ignore_ascii_case(text) {
        return true;
    }

    let Some(namespace) = entry.namespaces.first() else { return false };
    let named = Subject {
        namespace: namespace.clone(),
        client: client.clone(),
        key: text.to_owned(),
        ..Subject::default()
    };
    Some(Identity::of(&named).to_hex()) == entry.subject
}

fn is_decision_of_person(entry: &AuditEntry) -> bool {
    let decides_nothing = matches!(
        entry.action.known(),
        Some(Action::Expire | Action::SeeBody | Action::SignIn | Action::SignOut)
    );
    !decides_nothing && !names::is_service(&entry.actor)
}
