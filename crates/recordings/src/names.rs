//! Names a recording's requests, so that all requests for one purpose have one name:
//! `POST /orders/{id}/pay`.
//!
//! Calls on one path are told apart by what differs in them: `POST /rpc (body:method=invoice.pay)`.
//! A value can be a password or a buyer's name. So it gets a number, unless something shows that a
//! programmer has chosen it.
//!
//! A *part* is a named piece of a request, such as `body:method`, and an *entry* is a request's
//! position in the recording. Requests are grouped by their address, and each comparison then
//! divides a group further, by giving each request a *label*. The names serve
//! `latchkey check --requests`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::call::{Call, is_identifier, reads_like_words, without_typed};
use crate::har::{Exchange, HarError, Recording};
use crate::parts::{COMPARED_PARTS_MAX, is_standard_header};
use crate::response_kind::ResponseKind;
use crate::secrets::{Typed, is_credential, is_secret_part, printable};

/// `docs/recipes.md` asks users to pay three times: a declined card, a good card, and the same
/// purchase again. Many more requests on a path are not all payments.
const PAYMENTS_MAX: usize = 5;
/// A number that has more values is an id, and no step of a checkout.
const STEPS_MAX: usize = 6;
const SHOWN_NAMES_MAX: usize = 4;
/// Last words in the names of parts whose values a programmer chooses.
const SELECTORS: &str = "action soapaction act do op operation operationname method methodname \
    paymentmethod function cmd command task event eventtarget route controller dispatch handler \
    ajax page view step override";

#[derive(Clone, Default)]
pub(crate) struct Name {
    pub(crate) text: String,
    /// What the request does: the name without labels that may be only the buyer's choice, such as
    /// `body:pay_by=invoice`. Requests with one action are compared. It is never printed.
    pub(crate) action: String,
}

#[derive(Default)]
pub(crate) struct Names {
    pub(crate) by_entry: BTreeMap<usize, Name>,
    /// The words in the bodies of all requests, which may be the buyer's details.
    pub(crate) typed: Typed,
    /// The entries whose response has an error's status, or reads like a failure.
    pub(crate) failed: BTreeSet<usize>,
}

struct Request {
    entry: usize,
    /// A suffix for its name, such as its GraphQL operation. Usually empty.
    operation: String,
    /// The parts that can choose an action. A secret's value is empty.
    parts: BTreeMap<String, String>,
    has_failed: bool,
}

/// Returns a label for each request of a group, which says how it differs from the others. It is
/// empty if there is nothing to say.
type Comparison = fn(&[&Request]) -> Vec<String>;

/// The ways to divide a group, in order. Values are compared three times, because an RPC call can
/// name a service, a model and its method in three parts.
const COMPARISONS: [Comparison; 6] = [
    |group| label_by_presence(group, "header:"),
    |group| label_by_value(group, Round::First),
    |group| label_by_value(group, Round::Later),
    |group| label_by_value(group, Round::Later),
    |group| label_by_presence(group, "body:"),
    |group| label_by_presence(group, ""),
];

/// Which of the comparisons of values is running.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    First,
    Later,
}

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

            if request.has_failed {
                names.failed.insert(request.entry);
            }
            names.typed.add(&call.request);
            by_path.entry((exchange.host, exchange.method, call.path)).or_default().push(request);
        })?;

        for ((_, method, path), requests) in &by_path {
            let addresses =
                requests.iter().map(|request| request.address(method, path, &names.typed));
            for (text, group) in grouped(addresses.zip(requests)) {
                let name = Name { action: format!("{path} {text}"), text };
                names.split(&name, &group, &COMPARISONS);
            }
        }
        Ok(names)
    }

    /// Names the requests of `group`. Each comparison can divide it, and adds its label to `name`.
    fn split(&mut self, name: &Name, group: &[&Request], comparisons: &[Comparison]) {
        let [compare, later @ ..] = comparisons else {
            self.by_entry.extend(group.iter().map(|request| (request.entry, name.clone())));
            return;
        };

        let labels = compare(group);
        // `#` marks a hidden value. In a few requests, those may be the buyer's cards.
        let may_be_cards = group.len() < PAYMENTS_MAX && labels.concat().contains('#');
        let are_steps = alternate(&labels) && !may_be_cards;
        for (label, members) in grouped(labels.into_iter().zip(group.iter().copied())) {
            let mut name = name.clone();
            if !label.is_empty() {
                name.text += &format!(" ({label})");
                // The label means another action, unless the group may be the few payments of one
                // recording, which differ only in the buyer's choices.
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
            if is_credential(part) || is_standard_header(part) || call.secrets.are_in(part) {
                continue;
            }

            let is_secret = is_secret_part(part) || call.secrets.are_in(value);
            let value = printable(if is_secret { "" } else { value });
            let is_nested = part.starts_with("body:") && part.contains('.');
            if !is_nested || is_identifier(&value) || is_selector(part) {
                parts.insert(part.clone(), value);
            }
        }
        // A script can make up a parameter to get past a cache.
        parts.retain(|part, _| part.strip_prefix("query:").is_none_or(reads_like_words));

        let operation = call.graphql().map(|text| format!(" ({text})")).unwrap_or_default();
        let response = ResponseKind::of(exchange, call, &Typed::default());
        let has_failed = response.reads_like_failure || exchange.status >= Some(400);
        Self { entry: exchange.number, operation, parts, has_failed }
    }

    /// Such as `GET /order?confirmed=true&id`.
    fn address(&self, method: &str, path: &str, typed: &Typed) -> String {
        let mut query = Vec::new();
        for (part, value) in &self.parts {
            let parameter = spelled_out(part, value).unwrap_or_else(|| part.clone());
            if let Some(parameter) = parameter.strip_prefix("query:") {
                query.push(parameter.to_owned());
            }
        }
        query.sort_by_key(|parameter| !parameter.contains('='));
        query.truncate(SHOWN_NAMES_MAX);

        let path = if method == "GET" { &without_typed(path, typed) } else { path };
        let address = format!("{path}?{}", query.join("&"));
        printable(&format!("{method} {}{}", address.trim_end_matches('?'), self.operation))
    }
}

/// The names of each request's parts that begin with `prefix`, and that not all requests have.
fn label_by_presence(group: &[&Request], prefix: &str) -> Vec<String> {
    let values_by_part = grouped(group.iter().flat_map(|request| &request.parts));

    let mut labels = Vec::new();
    for request in group {
        let mut names = Vec::new();
        for part in request.parts.keys() {
            let is_in_all_requests = values_by_part[part].len() == group.len();
            if part.starts_with(prefix) && !is_in_all_requests && !is_argument(part) {
                names.push(part.as_str());
            }
        }
        names.truncate(SHOWN_NAMES_MAX);
        labels.push(names.join(", "));
    }
    labels
}

/// Whether the part lies deep in a body, where most fields are a call's data and choose no action.
fn is_argument(part: &str) -> bool {
    part.starts_with("body:") && part.matches('.').count() > 1 && !is_selector(part)
}

fn is_selector(part: &str) -> bool {
    let name = part.rsplit([':', '.', '-', '_']).next().unwrap_or(part);
    SELECTORS.split(' ').any(|selector| name.eq_ignore_ascii_case(selector))
}

/// `part=value`, if a programmer has chosen the value.
fn spelled_out(part: &str, value: &str) -> Option<String> {
    let is_element = part.starts_with("xml:") && value.starts_with('<');
    let is_chosen = is_selector(part) || is_element || matches!(value, "true" | "false");
    let is_text = reads_like_words(value) || reads_like_words(&value.to_lowercase());
    (is_chosen && is_text).then(|| format!("{part}={value}"))
}

/// Labels each request with its value of the one part that most likely chooses the action. All
/// labels are empty if no part qualifies.
fn label_by_value(group: &[&Request], round: Round) -> Vec<String> {
    let has_failure = group.iter().any(|request| request.has_failed);

    let mut candidates = Vec::new();
    for (part, values) in grouped(group.iter().flat_map(|request| &request.parts)) {
        // Arguments would split the list into too many names. So one counts only if most requests
        // have it, and only in the first round or in a group with a failure, which may be a
        // decline.
        let is_in_most_requests = 2 * values.len() > group.len();
        let accepts_argument = is_in_most_requests && (round == Round::First || has_failure);
        if is_argument(part) && !accepts_argument {
            continue;
        }

        let distinct = Vec::from_iter(BTreeSet::from_iter(values.iter().copied()));
        if may_choose_action(part, &values, &distinct, has_failure) {
            candidates.push(Candidate {
                is_no_argument: !is_argument(part),
                is_selector: is_selector(part),
                identifiers: values.iter().filter(|value| is_identifier(value)).count(),
                requests: values.len(),
                part: Reverse(part),
                distinct,
            });
        }
    }

    let Some(best) = candidates.into_iter().max() else { return vec![String::new(); group.len()] };
    group.iter().map(|request| best.label(request).unwrap_or_default()).collect()
}

/// `values` has the part's value in each request, in order, and `distinct` has each value once.
fn may_choose_action(
    part: &str,
    values: &[&String],
    distinct: &[&String],
    has_failure: bool,
) -> bool {
    let is_id = part.starts_with("path:");

    let words = distinct.iter().filter(|value| reads_like_words(value)).count();
    let are_mostly_words = words > 1 && 2 * words > distinct.len();
    if are_mostly_words && !is_id {
        return true;
    }

    let may_be_steps = distinct.len() <= STEPS_MAX || (has_failure && !is_id);
    if may_be_steps && alternate(values) {
        return true;
    }

    let has_repeated_value = distinct.len() < values.len();
    is_selector(part) && distinct.len() > 1 && has_repeated_value
}

/// A part that may choose the action. The greatest is the likeliest, so the fields' order matters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate<'a> {
    is_no_argument: bool,
    is_selector: bool,
    /// In how many requests its value is an identifier.
    identifiers: usize,
    /// How many requests have the part.
    requests: usize,
    part: Reverse<&'a String>,
    /// Its values, sorted.
    distinct: Vec<&'a String>,
}

impl Candidate<'_> {
    /// Such as `body:action=pay` or `body:name=#2`. `None` if the request lacks the part.
    fn label(&self, request: &Request) -> Option<String> {
        let Reverse(part) = self.part;
        let value = request.parts.get(part)?;
        // Number the values from 1. An empty value or a single digit gives nothing away.
        let number = self.distinct.binary_search(&value).ok()? + 1;
        Some(match value.as_bytes() {
            [] | [b'0'..=b'9'] => format!("{part}={value}"),
            _ => spelled_out(part, value).unwrap_or_else(|| format!("{part}=#{number}")),
        })
    }
}

/// Whether values change more often than there are different ones. The steps of a checkout do, as
/// they come again with the second purchase: A, B, A, B. Cards and orders go A, B, B or A, A, B.
fn alternate(values: &[impl Ord]) -> bool {
    let changes = values.array_windows().filter(|[value, next]| value != next).count();
    changes > BTreeSet::from_iter(values).len()
}

pub(crate) fn grouped<K: Ord, V>(pairs: impl Iterator<Item = (K, V)>) -> BTreeMap<K, Vec<V>> {
    let mut groups = BTreeMap::<K, Vec<V>>::new();
    for (key, value) in pairs {
        groups.entry(key).or_default().push(value);
    }
    groups
}
