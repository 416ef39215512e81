//! Finds all *storage names* under which the store may have a request's record: the current name,
//! and those from before a rule change.
//!
//! A record is stored under a digest of its `Subject`: namespace, client, and key or order. If a
//! rule changes one of these, a retry must still find the old record, or it would run again. So a
//! rule lists its `previous` versions, and each gives a name.
//!
//! An *order* is what `once_per` lets be paid once, whatever the key is. The setting `orders` names
//! a group of rules that share orders, and changes an order's digest. So an order is also looked up
//! as it was stored without that setting.
//!
//! A *spelling* says whether a cookie's value is written with or without escapes. A *label* is the
//! user's own name for an operation, such as an order number, which operators search for.

use latchkey_core::config::{
    ClientRule, Config, Decoding, KeyRule, KeyScope, OncePer, Previous, Rule, Target,
};
use latchkey_core::fingerprint::{Recipe, Secret, query_without};
use latchkey_core::http::problem::Problem;
use latchkey_core::http::syntax::is_plain_host;
use latchkey_core::key::KeyError;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::order::OrderDigest;
use latchkey_core::record::{Subject, SubjectKind};
use latchkey_core::request::find_key::{self, Found, Order, OrderError, Spelling};
use latchkey_core::wire::PREVIOUS_MAX;

use super::description::HOST_BYTES_MAX;
use super::digests::Version;
use super::errors::{key_invalid, key_missing, order_missing};
use super::{Plan, description, masks, parts};

/// A claim has room for the current name and `PREVIOUS_MAX` others.
const NAMES_MAX: usize = PREVIOUS_MAX + 1;

/// A name under which a request's record may be stored.
pub(super) struct StorageName {
    pub(super) subject: Subject,
    /// The versions of the rule that give this name. The record has the fingerprint of one of them.
    pub(super) versions: Vec<Version>,
}

/// Finds a request's storage names for one spelling of its key and order.
struct NameFinder<'a, 'r> {
    plan: &'a Plan,
    config: &'a Config,
    rule: &'r Rule,
    request: &'a find_key::Request<'a, String>,
    spelling: Spelling,
    secrets: &'a [Secret],
}

/// The inputs for a record's name in the store, under the current rule or a previous version of it.
struct Naming<'a, 'r> {
    /// The request's idempotency key. `None` only under `once_per`, where a request may have no
    /// key.
    key: Option<Found>,
    namespace: &'a str,
    client: Option<&'a str>,
    client_rule: &'r ClientRule,
    key_rule: &'r KeyRule,
    /// The query parameters that are ignored if keys are scoped by URL.
    query_exclude: &'r [String],
    orders: OrderDigests,
    recipes: &'r [Recipe],
    /// The index in the rule's `previous`. `None` for the current rule.
    previous: Option<usize>,
}

#[derive(Clone, Copy, Default)]
struct OrderDigests {
    /// The order id's digest under the rule's settings. `None` without `once_per`.
    own: Option<OrderDigest>,
    /// The order id's digest without the rule's `orders` setting. It finds orders stored before
    /// `orders` was set.
    without_group: Option<OrderDigest>,
    /// The digest with the id's UUID in lower case, if the id has one with capitals.
    lower_case: Option<OrderDigest>,
}

/// The request's order id, and the `once_per` setting that located it.
struct FoundOrder<'r> {
    id: Order,
    once_per: &'r OncePer,
}

// === impl Plan ===

impl Plan {
    /// The distinct names under which the record of `request` may be stored, the current one first.
    /// Empty if the request has no key and needs none.
    pub(super) fn storage_names(
        &self,
        config: &Config,
        rule: &Rule,
        request: &find_key::Request<'_, String>,
        secrets: &[Secret],
    ) -> Result<Vec<StorageName>, Problem> {
        let spelling = Spelling::Preferred;
        let finder = NameFinder { plan: self, config, rule, request, spelling, secrets };
        let mut names = finder.names()?;

        // Add the names under a cookie's other spellings. A spelling that gives an error adds none.
        for &spelling in request.other_spellings(rule) {
            add_names(&mut names, NameFinder { spelling, ..finder }.names().unwrap_or_default());
        }
        names.truncate(NAMES_MAX);
        Ok(names)
    }

    /// The request's host if it differs from the plain spelling (lower case, no port). Otherwise
    /// empty. The record keeps it, so that a retry can be hashed with the same spelling.
    fn unusual_host(&self) -> String {
        let host = self.header(":authority");
        if host.len() > HOST_BYTES_MAX || is_plain_host(host) {
            return String::new();
        }
        String::from_utf8_lossy(host).into_owned()
    }

    /// The endpoint or URL within which a key is unique. `None` if keys are scoped only by client.
    fn scope(&self, scope: KeyScope, query_exclude: &[String]) -> Option<String> {
        if scope == KeyScope::Client {
            return None;
        }

        let methods = parts::methods(&self.headers).into_iter().map(str::as_bytes).collect();
        let path = self.header(":path");
        let target = Target::new(methods, self.header(":authority"), path);
        let endpoint = target.endpoint();
        if scope == KeyScope::Endpoint {
            return Some(endpoint);
        }

        let query = path.splitn(2, |byte| *byte == b'?').nth(1).unwrap_or_default();
        let query = query_without(query, query_exclude);
        Some(format!("{endpoint} {} {}", target.host(), String::from_utf8_lossy(&query)))
    }
}

// === impl NameFinder ===

impl<'r> NameFinder<'_, 'r> {
    /// The request's names under the current rule, then under its previous versions, and then in
    /// older forms. Empty if the request has no key and needs none. `Err` if its key, client or
    /// order is missing or invalid.
    fn names(&self) -> Result<Vec<StorageName>, Problem> {
        let Self { plan, rule, request, spelling, .. } = *self;

        let current_key = request.key_spelled(&rule.key, spelling);
        let previous_keys: Vec<_> = rule
            .previous
            .iter()
            .map(|previous| {
                self.read_by(previous).key_spelled(&previous.key, spelling).ok().flatten()
            })
            .collect();
        let key = choose_key(rule, &current_key, &previous_keys)?;
        // Only under `once_per` does a request without any key get a name, that of its order.
        if key.is_none() && rule.once_per.is_none() {
            return Ok(Vec::new());
        }

        let client = plan.client.as_ref().map_err(Problem::clone)?;
        let order = self.find_order()?;

        let namings = self.namings(key, &previous_keys, client.as_deref(), order.as_ref());
        let older = older_namings(&namings);
        Ok(self.distinct_names(namings.into_iter().chain(older), order.as_ref()))
    }

    /// One naming for the current rule, and then one for each of its previous versions.
    fn namings<'s>(
        &'s self,
        key: Option<&Found>,
        previous_keys: &[Option<Found>],
        client: Option<&'s str>,
        order: Option<&FoundOrder<'_>>,
    ) -> Vec<Naming<'s, 'r>> {
        let Self { plan, config, rule, .. } = *self;
        let orders = order.map(FoundOrder::digests).unwrap_or_default();

        let mut namings = Vec::with_capacity(previous_keys.len().saturating_add(1));
        namings.push(Naming {
            key: key.cloned(),
            namespace: &config.namespace,
            client,
            client_rule: &rule.client,
            key_rule: &rule.key,
            query_exclude: current_query_exclude(&rule.fingerprints),
            orders,
            recipes: &rule.fingerprints,
            previous: None,
        });

        // A previous version that finds no key or order of its own uses the current one.
        let previous_rules = rule.previous.iter().zip(previous_keys).zip(&plan.previous_clients);
        for (index, ((previous, previous_key), previous_client)) in previous_rules.enumerate() {
            let previous_order = match &previous.once_per {
                Some(once_per) if order.is_some() => {
                    self.read_order(&self.read_by(previous), once_per).ok()
                }
                Some(_) | None => None,
            };
            namings.push(Naming {
                key: previous_key.as_ref().or(key).cloned(),
                namespace: &previous.namespace,
                client: previous_client.as_deref(),
                client_rule: &previous.client,
                key_rule: &previous.key,
                query_exclude: current_query_exclude(&previous.fingerprints),
                orders: previous_order.as_ref().map_or(orders, FoundOrder::digests),
                recipes: &previous.fingerprints,
                previous: Some(index),
            });
        }

        namings
    }

    /// The request's order, if its rule has `once_per`. The rule's previous versions are tried too,
    /// because clients do not move the id to a new field at the moment that the rule changes.
    fn find_order(&self) -> Result<Option<FoundOrder<'r>>, Problem> {
        let Some(once_per) = &self.rule.once_per else { return Ok(None) };
        let error = match self.read_order(self.request, once_per) {
            Ok(order) => return Ok(Some(order)),
            Err(error) => error,
        };

        for previous in &self.rule.previous {
            if let Some(once_per) = &previous.once_per
                && let Ok(order) = self.read_order(&self.read_by(previous), once_per)
            {
                return Ok(Some(order));
            }
        }

        Err(order_missing(&error))
    }

    /// The request with the charset of a `previous` version of its rule.
    fn read_by(&self, previous: &Previous) -> find_key::Request<'_, String> {
        let decoding = match self.request.decoding {
            Decoding::Declared(_) => Decoding::Declared(previous.charset),
            Decoding::Guessed => Decoding::Guessed,
        };
        find_key::Request { decoding, ..*self.request }
    }

    fn read_order(
        &self,
        request: &find_key::Request<'_, String>,
        once_per: &'r OncePer,
    ) -> Result<FoundOrder<'r>, OrderError> {
        let id = request.order_spelled(once_per, self.spelling)?;
        Ok(FoundOrder { id, once_per })
    }

    /// The names for those `namings` that have a client. Equal names are merged into one.
    fn distinct_names<'a>(
        &self,
        namings: impl Iterator<Item = Naming<'a, 'r>>,
        order: Option<&FoundOrder<'_>>,
    ) -> Vec<StorageName> {
        let label = self.label(order, self.secrets.first());
        let other_labels: Vec<_> = if self.rule.is_label_credential {
            self.secrets.iter().skip(1).map(|secret| self.label(order, Some(secret))).collect()
        } else {
            Vec::new()
        };

        let mut names = Vec::<StorageName>::new();
        for naming in namings {
            let Some(client) = naming.client else { continue };
            let mut subject = self.subject(&naming, client, &label);
            masks::add_other_secrets(&mut subject, naming.client_rule, &other_labels, self.secrets);

            let is_shared = naming.client_rule.is_shared(client);
            let version = Version { previous: naming.previous, is_shared };
            match names.iter_mut().find(|known| known.subject == subject) {
                Some(known) => known.versions.push(version),
                None => names.push(StorageName { subject, versions: vec![version] }),
            }
        }
        names
    }

    /// The request's label, or its order's id if the rule sets no label. A credential in it is
    /// masked with `secret`.
    fn label(&self, order: Option<&FoundOrder<'_>>, secret: Option<&Secret>) -> String {
        let Self { rule, request, spelling, .. } = *self;
        let masking_secret = if rule.is_label_credential { secret } else { None };

        if let Some(order) = order
            && rule.label.is_empty()
        {
            return match masking_secret {
                Some(secret) => order.id.masked_label(&order.once_per.parts, secret),
                None => order.id.label(),
            };
        }

        match masking_secret {
            Some(secret) => {
                request.label_spelled(&rule.label, spelling, |value| secret.mask(value))
            }
            None => request.label(&rule.label),
        }
    }

    /// Builds the storage name for `naming`, along with what the record shows operators about the
    /// request.
    fn subject(&self, naming: &Naming<'_, '_>, client: &str, label: &str) -> Subject {
        let Self { plan, rule, request, secrets, .. } = *self;
        let key = naming.key.as_ref();
        let key_text = key.map_or("", |found| found.key.as_str());
        // A key can consist of several parts of the request. Operators see the others next to it.
        let other_parts = key.map_or("", |found| &found.other_parts);

        let scope = key.and_then(|found| {
            found.scope(plan.scope(naming.key_rule.scope, naming.query_exclude).as_deref())
        });
        let kind = match naming.orders.own {
            Some(digest) => SubjectKind::Order { digest, lower_case: naming.orders.lower_case },
            None if rule.key.is_session => {
                let session = key.map(|session| request.session_request(rule, session, secrets));
                SubjectKind::Session(session.unwrap_or_default())
            }
            None => SubjectKind::Key,
        };
        // `statuses` is the rule's `outcomes` setting, which says what responses mean. The record
        // keeps a copy, and the service's host names if a condition compares redirects with them.
        let has_outcomes = !rule.statuses.json.is_empty();
        let needs_hosts = rule.statuses.needs_hosts();

        Subject {
            kind,
            namespace: naming.namespace.to_owned(),
            rule: rule.name.clone(),
            key: key_text.to_owned(),
            scope,
            host: plan.unusual_host(),
            request: description::request(rule, &plan.headers, other_parts),
            request_host: description::host(rule, &plan.headers),
            request_id: description::request_id(rule, &plan.headers),
            label: label.to_owned(),
            client: client.to_owned(),
            mask: masks::of_subject(rule, naming.client_rule, client, key_text, secrets),
            outcomes: has_outcomes.then(|| rule.statuses.json.as_str().into()),
            key_header: description::key_header(rule, &plan.headers, request.body),
            compares_credential: rule.has_credential_in_fingerprint(client),
            is_resent: false,
            own_hosts: needs_hosts.then(|| description::own_hosts(rule, &plan.headers)),
        }
    }
}

// === impl FoundOrder ===

impl FoundOrder<'_> {
    fn digests(&self) -> OrderDigests {
        let name = self.once_per.orders.as_deref();
        OrderDigests {
            own: Some(self.id.digest(name)),
            without_group: name.is_some().then(|| self.id.digest(None)),
            lower_case: self.id.lower_case_digest(name),
        }
    }
}

/// Adds the `others` that another reading of the same request has given, as far as a claim has room.
pub(super) fn add_names(names: &mut Vec<StorageName>, others: Vec<StorageName>) {
    for mut other in others {
        let Some(current) = names.first_mut() else { return };
        // The label may have both readings too, so let each name carry the other's label.
        masks::add_aliases(&mut current.subject, &other.subject);
        masks::add_aliases(&mut other.subject, &current.subject);

        let is_new = !names.iter().any(|known| has_same_identities(&known.subject, &other.subject));
        if is_new && names.len() < NAMES_MAX {
            names.push(other);
        }
    }
}

/// The key where `rule` expects it, or else the first where a previous version had it: clients do
/// not switch at the moment that the rule changes. `None` if there is no key, and none is required.
fn choose_key<'k>(
    rule: &Rule,
    current: &'k Result<Option<Found>, KeyError>,
    previous: &'k [Option<Found>],
) -> Result<Option<&'k Found>, Problem> {
    if let Ok(Some(key)) = current {
        return Ok(Some(key));
    }
    if let Some(key) = previous.iter().flatten().next() {
        return Ok(Some(key));
    }

    match current {
        Err(error) => Err(key_invalid(rule, error)),
        Ok(_) if rule.key.required => Err(key_missing(rule)),
        Ok(_) => Ok(None),
    }
}

/// The variants of `namings` under which the same request may be stored from before a change of
/// the settings, or as an old key.
fn older_namings<'a, 'r>(namings: &[Naming<'a, 'r>]) -> Vec<Naming<'a, 'r>> {
    let mut older = Vec::new();

    // The order may have been stored before its rule joined a group with `orders`.
    for naming in namings.iter().filter(|naming| naming.orders.without_group.is_some()) {
        let orders = OrderDigests { own: naming.orders.without_group, ..OrderDigests::default() };
        older.push(Naming { key: naming.key.clone(), orders, ..*naming });
    }

    for naming in namings {
        let former_names = naming.key.iter().flat_map(Found::former_names);
        older.extend(former_names.map(|key| Naming { key: Some(key), ..*naming }));

        if naming.key_rule.scope == KeyScope::Url {
            // Keys are scoped by URL, so also look the key up under other forms of the URL: earlier
            // fingerprint settings excluded other query parameters, or none.
            let configured = naming.recipes.iter().map(|recipe| recipe.query_exclude.as_slice());
            let none: &[String] = &[];
            for query_exclude in configured.chain([none]) {
                if query_exclude != naming.query_exclude {
                    older.push(Naming { key: naming.key.clone(), query_exclude, ..*naming });
                }
            }
        }
    }

    older
}

/// The query parameters that the current fingerprint settings exclude.
fn current_query_exclude(recipes: &[Recipe]) -> &[String] {
    recipes.first().map_or(&[], |recipe| &recipe.query_exclude)
}

/// Whether two subjects name the same record, and the same key in it.
fn has_same_identities(one: &Subject, other: &Subject) -> bool {
    Identity::of(one) == Identity::of(other) && Identity::of_key(one) == Identity::of_key(other)
}
