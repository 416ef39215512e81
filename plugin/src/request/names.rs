//! The storage names of a request's key or order: the current name, and those from before a rule change.
//!
//! If a rule sets `orders`, the order is also looked up under the storage name that it has without that option.

use latchkey_core::config::{ClientRule, Config, KeyScope, OncePer, Rule, Target};
use latchkey_core::fingerprint::{Recipe, Secret, query_without};
use latchkey_core::http::problem::Problem;
use latchkey_core::http::syntax::is_plain_host;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;
use latchkey_core::record::order::OrderDigest;
use latchkey_core::request::find_key::{self, Found, Order, Spelling};
use latchkey_core::wire::PREVIOUS_MAX;

use super::description::HOST_BYTES_MAX;
use super::{Plan, description, key_invalid, key_missing, masks, order_missing};

/// The inputs for a record's name in the store, under the current rule or a previous version of it.
struct Naming<'a, 'r> {
    /// The request's idempotency key. `None` only under `once_per`, where a request may have no key.
    key: Option<Found>,
    namespace: &'a str,
    client: Option<&'a str>,
    named_by: &'a ClientRule,
    scope: KeyScope,
    /// The query parameters that are ignored if keys are scoped by URL.
    query_exclude: &'r [String],
    orders: OrderDigests,
    recipes: &'r [Recipe],
}

#[derive(Clone, Copy, Default)]
struct OrderDigests {
    own: Option<OrderDigest>,
    /// The order id's digest without the rule's `orders` setting. It finds orders stored before `orders` was set.
    unnamed: Option<OrderDigest>,
    lower_case: Option<OrderDigest>,
}

fn digests(order: Option<&Order>, once_per: Option<&OncePer>) -> OrderDigests {
    let (Some(order), Some(once_per)) = (order, once_per) else { return OrderDigests::default() };
    let name = once_per.orders.as_deref();
    OrderDigests {
        own: Some(order.digest(name)),
        unnamed: name.map(|_| order.digest(None)),
        lower_case: order.lower_case_digest(name),
    }
}

fn first_exclusions(recipes: &[Recipe]) -> &[String] {
    recipes.first().map_or(&[], |recipe| &recipe.query_exclude)
}

/// The request's order id, and the `once_per` setting that located it. The rule's previous versions are tried
/// too, because clients do not move the id to a new field at the moment that the rule changes.
fn order_of<'r>(
    request: &find_key::Request<'_, impl AsRef<[u8]>>,
    rule: &'r Rule,
    spelling: Spelling,
) -> Result<Option<(Order, &'r OncePer)>, Problem> {
    let Some(own) = &rule.once_per else { return Ok(None) };
    let find = |once_per| request.order_spelled(once_per, spelling).map(|order| (order, once_per));
    let mut earlier = rule.previous.iter().filter_map(|previous| previous.once_per.as_ref());
    let found =
        find(own).or_else(|error| earlier.find_map(|once_per| find(once_per).ok()).ok_or(error));
    found.map(Some).map_err(|error| order_missing(&error))
}

impl Plan {
    /// The distinct names under which the request's record may be stored, each with its fingerprint
    /// settings. Empty if the request has no key and needs none.
    pub(super) fn names<'r>(
        &self,
        config: &Config,
        rule: &'r Rule,
        body: &[u8],
        secrets: &[Secret],
    ) -> Result<Vec<(Subject, Vec<&'r Recipe>)>, Problem> {
        let mut names = self.names_spelled(Spelling::Preferred, config, rule, body, secrets)?;
        let request = find_key::Request { headers: &self.headers, body, matches: &rule.matches };
        for spelling in request.other_spellings(rule) {
            for (mut other, recipes) in
                self.names_spelled(*spelling, config, rule, body, secrets).unwrap_or_default()
            {
                let Some((own, _)) = names.first_mut() else { break };
                masks::add_aliases(own, &other);
                masks::add_aliases(&mut other, own);
                let identities =
                    |subject: &Subject| (Identity::of(subject), Identity::of_key(subject));
                if names.iter().all(|(known, _)| identities(known) != identities(&other)) {
                    names.push((other, recipes));
                }
            }
        }
        names.truncate(PREVIOUS_MAX + 1);
        Ok(names)
    }

    fn names_spelled<'r>(
        &self,
        spelling: Spelling,
        config: &Config,
        rule: &'r Rule,
        body: &[u8],
        secrets: &[Secret],
    ) -> Result<Vec<(Subject, Vec<&'r Recipe>)>, Problem> {
        let request = find_key::Request { headers: &self.headers, body, matches: &rule.matches };
        let own = request.key_spelled(&rule.key, spelling);
        let old: Vec<_> = rule
            .previous
            .iter()
            .map(|previous| request.key_spelled(&previous.key, spelling).ok().flatten())
            .collect();
        // Accept the key where a previous rule had it, because clients do not switch at the moment that the rule
        // changes.
        let key = match (&own, old.iter().flatten().next()) {
            (Ok(Some(key)), _) | (_, Some(key)) => Some(key),
            (Err(error), None) => return Err(key_invalid(rule, error)),
            (Ok(None), None) if rule.key.required => return Err(key_missing(rule)),
            (Ok(None), None) if rule.once_per.is_none() => return Ok(Vec::new()),
            (Ok(None), None) => None,
        };
        let client = self.client.as_ref().map_err(Problem::clone)?;
        let (order, once_per) = order_of(&request, rule, spelling)?.unzip();

        let present = Naming {
            key: key.cloned(),
            namespace: &config.namespace,
            client: client.as_deref(),
            named_by: &rule.client,
            scope: rule.key.scope,
            query_exclude: first_exclusions(&rule.fingerprints),
            orders: digests(order.as_ref(), once_per),
            recipes: &rule.fingerprints,
        };
        let mut namings = Vec::with_capacity(old.len().saturating_add(1));
        for ((previous, old), client) in rule.previous.iter().zip(&old).zip(&self.previous_clients)
        {
            let old_rule = previous.once_per.as_ref().filter(|_| order.is_some());
            let old_order =
                old_rule.and_then(|once_per| request.order_spelled(once_per, spelling).ok());
            namings.push(Naming {
                key: old.as_ref().or(key).cloned(),
                namespace: &previous.namespace,
                client: client.as_deref(),
                named_by: &previous.client,
                scope: previous.key.scope,
                query_exclude: first_exclusions(&previous.fingerprints),
                orders: old_order.map_or(present.orders, |old| digests(Some(&old), old_rule)),
                recipes: &previous.fingerprints,
            });
        }
        namings.insert(0, present);
        let mut others = Vec::new();
        for naming in namings.iter().filter(|naming| naming.orders.unnamed.is_some()) {
            let orders = OrderDigests { own: naming.orders.unnamed, ..OrderDigests::default() };
            others.push(Naming { key: naming.key.clone(), orders, ..*naming });
        }
        for naming in &namings {
            let former_names = naming.key.iter().flat_map(Found::former_names);
            others.extend(former_names.map(|key| Naming { key: Some(key), ..*naming }));
            if naming.scope == KeyScope::Url {
                // Keys are scoped by URL, so also look the key up under older forms of the URL: earlier fingerprint
                // settings excluded other query parameters, and Latchkey 0.4.0 excluded none.
                let earlier = naming.recipes.iter().map(|recipe| recipe.query_exclude.as_slice());
                for query_exclude in
                    earlier.chain([&[][..]]).filter(|excluded| *excluded != naming.query_exclude)
                {
                    others.push(Naming { key: naming.key.clone(), query_exclude, ..*naming });
                }
            }
        }

        let labelling_order = order.as_ref().zip(once_per).filter(|_| rule.label.is_empty());
        let label = |secret: Option<&Secret>| match (
            labelling_order,
            secret.filter(|_| rule.is_label_credential),
        ) {
            (Some((order, once_per)), Some(secret)) => order.masked_label(&once_per.parts, secret),
            (Some((order, _)), None) => order.label(),
            (None, Some(secret)) => {
                request.label_spelled(&rule.label, spelling, |value| secret.mask(value))
            }
            (None, None) => request.label(&rule.label),
        };
        let own_label = label(secrets.first());
        let other_labels: Vec<_> = secrets
            .iter()
            .skip(1)
            .filter(|_| rule.is_label_credential)
            .map(|secret| label(Some(secret)))
            .collect();
        let mut names = Vec::<(Subject, Vec<&Recipe>)>::new();
        for Naming { key, namespace, client, named_by, scope, query_exclude, orders, recipes } in
            namings.into_iter().chain(others)
        {
            let Some(client) = client else { continue };
            let other_parts = key.as_ref().map_or("", |key| &key.other_parts);
            let text = key.as_ref().map_or("", |key| key.key.as_str());
            let mut subject = Subject {
                namespace: namespace.to_owned(),
                rule: rule.name.clone(),
                key: text.to_owned(),
                scope: key
                    .as_ref()
                    .and_then(|key| key.scope(self.scope(scope, query_exclude).as_deref())),
                host: self.unusual_host(),
                request: description::request(rule, &self.headers, other_parts),
                request_id: description::request_id(rule, &self.headers),
                label: own_label.clone(),
                client: client.to_owned(),
                order: orders.own,
                lower_case_order: orders.lower_case.map(Box::new),
                is_session: rule.key.is_session,
                mask: masks::of_subject(rule, named_by, client, text, secrets),
                outcomes: (!rule.statuses.json.is_empty())
                    .then(|| rule.statuses.json.as_str().into()),
                key_header: description::key_header(rule, &self.headers),
                own_hosts: rule
                    .statuses
                    .needs_hosts()
                    .then(|| description::own_hosts(rule, &self.headers)),
                session: key
                    .as_ref()
                    .filter(|_| rule.key.is_session)
                    .and_then(|session| request.session_request(rule, session, secrets)),
            };
            masks::add_other_secrets(&mut subject, named_by, &other_labels, secrets);
            match names.iter_mut().find(|(name, _)| *name == subject) {
                Some((_, known)) => known.extend(recipes),
                None => names.push((subject, recipes.iter().collect())),
            }
        }
        Ok(names)
    }

    fn unusual_host(&self) -> String {
        let host = Some(self.first(":authority"))
            .filter(|host| host.len() <= HOST_BYTES_MAX && !is_plain_host(host));
        String::from_utf8_lossy(host.unwrap_or_default()).into_owned()
    }

    /// The endpoint or URL within which a key is unique. `None` if keys are scoped only by client.
    fn scope(&self, scope: KeyScope, query_exclude: &[String]) -> Option<String> {
        if scope == KeyScope::Client {
            return None;
        }
        let methods = self.methods().into_iter().map(str::as_bytes).collect();
        let path = self.first(":path");
        let target = Target::new(methods, self.first(":authority"), path);
        let endpoint = target.endpoint();
        if scope == KeyScope::Endpoint {
            return Some(endpoint);
        }
        let query = path.splitn(2, |byte| *byte == b'?').nth(1).unwrap_or_default();
        let query = query_without(query, query_exclude);
        Some(format!("{endpoint} {} {}", target.host(), String::from_utf8_lossy(&query)))
    }
}
