//! Names a recording's requests, so that all requests for one purpose have one name: `POST /orders/{id}/pay`.
//!
//! Calls on one path are told apart by what differs in them: `POST /rpc (body:method=invoice.pay)`. No name of a part
//! is special. A value is printed only if it differs and is an identifier, which keeps the buyer's details out.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::call::{Call, is_public, reads_like_words, without_typed};
use crate::har::{Exchange, HarError, Recording};
use crate::parts::{COMPARED_PARTS_MAX, is_standard_header};
use crate::secrets::{Typed, is_credential, is_secret_part, printable};

/// The guide's buyer pays three times. Many more requests on a path are not all payments.
const PAYMENTS_MAX: usize = 5;
/// A number that has more values is an id, and no step of a checkout.
const STEPS_MAX: usize = 6;
const SHOWN_NAMES_MAX: usize = 4;

#[derive(Clone, Default)]
pub(crate) struct Name {
    pub(crate) text: String,
    /// The text without what may be only the buyer's choice, such as `body:pay_by=invoice`. Requests for one action
    /// are compared with each other. It is never printed.
    pub(crate) action: String,
}

#[derive(Default)]
pub(crate) struct Names {
    pub(crate) by_entry: BTreeMap<usize, Name>,
    pub(crate) typed: Typed,
}

struct Request {
    entry: usize,
    method: String,
    operation: String,
    /// The parts that can choose an action. A secret's value is empty.
    parts: BTreeMap<String, String>,
}

/// Says for each request how it differs from the others.
type Comparison = fn(&[&Request]) -> Vec<String>;

/// Values come twice, for a method and its step.
const COMPARISONS: [Comparison; 5] = [
    |group| own_parts(group, "header:"),
    own_values,
    own_values,
    |group| own_parts(group, "body:"),
    |group| own_parts(group, ""),
];

impl Names {
    pub(crate) fn of(recording: &mut Recording) -> Result<Self, HarError> {
        let mut names = Self::default();
        let mut by_path = BTreeMap::<_, Vec<Request>>::new();
        let mut parts = 0;
        recording.each(|exchange| {
            let call = Call::of(&exchange);
            let mut request = Request::of(&exchange, &call);
            parts += request.parts.len();
            if parts > COMPARED_PARTS_MAX {
                request.parts.clear();
                request.operation += " (too many to tell apart)";
            }
            names.typed.add(&call.request);
            by_path.entry((exchange.host, call.path)).or_default().push(request);
        })?;
        for ((_, path), requests) in &by_path {
            let mut constant = requests[0].parts.clone();
            constant.retain(|part, value| {
                requests.iter().all(|other| other.parts.get(part) == Some(value))
            });
            let addresses =
                requests.iter().map(|request| request.address(path, &constant, &names.typed));
            for (text, group) in grouped(addresses.zip(requests)) {
                names.split(&Name { action: format!("{path} {text}"), text }, &group, &COMPARISONS);
            }
        }
        Ok(names)
    }

    fn split(&mut self, name: &Name, group: &[&Request], comparisons: &[Comparison]) {
        let [compare, later @ ..] = comparisons else {
            return self.by_entry.extend(group.iter().map(|request| (request.entry, name.clone())));
        };
        let labels = compare(group);
        let are_steps = alternate(&labels) && !labels.iter().any(|label| label.contains('#'));
        for (label, members) in grouped(labels.into_iter().zip(group.iter().copied())) {
            let mut name = name.clone();
            if !label.is_empty() {
                name.text += &format!(" ({label})");
                if are_steps || label.starts_with("header:") || group.len() > PAYMENTS_MAX {
                    name.action += &label;
                }
            }
            self.split(&name, &members, later);
        }
    }
}

impl Request {
    fn of(exchange: &Exchange, call: &Call) -> Self {
        let mut parts = BTreeMap::new();
        for (part, value) in &call.request.0 {
            // What lies deeper in a body is data.
            let depth_max = usize::from(is_public(part, value));
            let is_data = part.starts_with("body:") && part.matches('.').count() > depth_max;
            if !(is_data
                || is_credential(part)
                || is_standard_header(part)
                || call.secrets.are_in(part))
            {
                let is_secret = is_secret_part(part) || call.secrets.are_in(value);
                parts.insert(part.clone(), printable(if is_secret { "" } else { value }));
            }
        }
        // A script can make up a parameter to get past a cache.
        parts.retain(|part, _| part.strip_prefix("query:").is_none_or(reads_like_words));
        let operation =
            call.graphql().map(|(kind, field)| format!(" ({kind} {field})")).unwrap_or_default();
        Self { entry: exchange.number, method: exchange.method.clone(), operation, parts }
    }

    /// Such as `GET /order?confirmed=true&id`. All requests on the path have the `constant` parts.
    fn address(&self, path: &str, constant: &BTreeMap<String, String>, typed: &Typed) -> String {
        let mut query = Vec::new();
        for (part, value) in &self.parts {
            let is_shown =
                is_public(part, value) && !constant.contains_key(part) && !typed.is_in(value);
            let parameter = if is_shown { format!("{part}={value}") } else { part.clone() };
            query.extend(parameter.strip_prefix("query:").map(str::to_owned));
        }
        query.sort_by_key(|parameter| !parameter.contains('='));
        query.truncate(SHOWN_NAMES_MAX);
        let path = if self.method == "GET" { &without_typed(path, typed) } else { path };
        let address = format!("{path}?{}", query.join("&"));
        printable(&format!("{} {}{}", self.method, address.trim_end_matches('?'), self.operation))
    }
}

/// The names of each request's parts at `place` that not all requests have.
fn own_parts(group: &[&Request], place: &str) -> Vec<String> {
    let values = grouped(group.iter().flat_map(|request| &request.parts));
    let is_own = |part: &&String| part.starts_with(place) && values[*part].len() < group.len();
    let label = |request: &&Request| {
        let own = request.parts.keys().filter(is_own).take(SHOWN_NAMES_MAX);
        Vec::from_iter(own.map(String::as_str)).join(", ")
    };
    group.iter().map(label).collect()
}

/// Each request's value of the part that most likely chooses the action. A value that may be private gets a number.
fn own_values(group: &[&Request]) -> Vec<String> {
    let mut candidates = Vec::new();
    for (part, values) in grouped(group.iter().flat_map(|request| &request.parts)) {
        let distinct = Vec::from_iter(BTreeSet::from_iter(values.iter().copied()));
        let words = distinct.iter().filter(|value| reads_like_words(value)).count();
        let are_words = words > 1 && 2 * words > distinct.len() && !part.starts_with("path:");
        if are_words || (distinct.len() <= STEPS_MAX && alternate(&values)) {
            let identifiers = values.iter().filter(|value| is_public(part, value)).count();
            candidates.push((identifiers, values.len(), Reverse(part), distinct));
        }
    }
    let best = candidates.into_iter().max();
    let label = |request: &Request| {
        let (.., Reverse(part), distinct) = best.as_ref()?;
        Some(match request.parts.get(*part)? {
            value if is_public(part, value) || value.len() <= 1 => format!("{part}={value}"),
            value => format!("{part}=#{}", distinct.binary_search(&value).ok()? + 1),
        })
    };
    group.iter().map(|request| label(request).unwrap_or_default()).collect()
}

/// The steps of a checkout come again with the second purchase: A, B, A, B. Cards and orders go A, B, B or A, A, B.
fn alternate(values: &[impl Ord]) -> bool {
    let changes = values.array_windows().filter(|[value, next]| value != next).count();
    changes > BTreeSet::from_iter(values).len()
}

pub(crate) fn grouped<K: Ord, V>(pairs: impl Iterator<Item = (K, V)>) -> BTreeMap<K, Vec<V>> {
    let mut groups = BTreeMap::<K, Vec<V>>::new();
    pairs.for_each(|(key, value)| groups.entry(key).or_default().push(value));
    groups
}
