//! Filters are in the URL: you can share a view, bookmark it, and go back to it.

use std::time::Duration;

use latchkey_api::Named as _;
use latchkey_api::keys::{APPROVAL_LABEL, ASKING_LABEL, Cause, KeyQuery, KeyState};
use latchkey_api::text::in_reading_order;
use latchkey_api::time::StoreTime;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{time, words};

/// The fields of a [`KeyQuery`] that sort and page, and so are no filters.
const NO_FILTERS: [&str; 4] = ["sort", "reverse", "page", "limit"];

/// A filter that the address has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveFilter {
    /// Such as `Status: 500`.
    pub text: String,
    /// The query without this filter.
    pub without: KeyQuery,
}

/// The parameters of a query, as the address has them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parameters {
    /// The valid ones, as a query without its `?`.
    pub valid: String,
    /// The others, such as `stuck=maybe`.
    pub invalid: Vec<String>,
}

impl Parameters {
    /// Keeps each parameter of `query` with which the query so far `is_valid`.
    pub fn of(query: &str, is_valid: &dyn Fn(&str) -> bool) -> Self {
        let mut parameters = Self::default();
        for parameter in query.trim_start_matches('?').split('&').filter(|text| !text.is_empty()) {
            let separator = if parameters.valid.is_empty() { "" } else { "&" };
            let longer = format!("{}{separator}{parameter}", parameters.valid);
            if is_valid(&longer) {
                parameters.valid = longer;
            } else {
                parameters.invalid.push(parameter.to_owned());
            }
        }
        parameters
    }
}

/// The states that keys in a list can have. Completed keys are found by name.
pub fn listed() -> impl Iterator<Item = KeyState> {
    KeyState::all().filter(|state| *state != KeyState::Completed)
}

/// The content of a filter's field, unless it is empty.
#[must_use]
pub fn given(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

/// The valid filters in an address. [`super::address::ignored`] names the others.
#[must_use]
pub fn read<T: DeserializeOwned + Default>(query: &str) -> T {
    let Parameters { valid, .. } = Parameters::of(query, &|query| parse::<T>(query).is_some());
    parse(&valid).unwrap_or_default()
}

/// The filters in a query without its `?`, if all of them are valid.
#[must_use]
pub fn parse<T: DeserializeOwned>(query: &str) -> Option<T> {
    serde_urlencoded::from_str(query).ok()
}

/// `filters` as a query, for the address and for the API.
#[must_use]
pub fn write(filters: &impl Serialize) -> String {
    let text = serde_urlencoded::to_string(filters).unwrap_or_default();
    if text.is_empty() { text } else { format!("?{text}") }
}

/// Whether `query` has any filter. Sorting and paging do not count.
#[must_use]
pub fn narrows(query: &KeyQuery) -> bool {
    let KeyQuery { sort, reverse, page, limit, .. } = *query;
    *query != KeyQuery { sort, reverse, page, limit, ..KeyQuery::default() }
}

/// Each filter of `query`. `write_time` writes a time for people.
///
/// They are read from the address and not from the fields, so that no filter can hide keys unseen.
pub fn active(query: &KeyQuery, write_time: fn(StoreTime) -> String) -> Vec<ActiveFilter> {
    let fields: Vec<(String, String)> = read(&write(query));

    let mut filters = Vec::new();
    for (name, value) in &fields {
        if NO_FILTERS.contains(&name.as_str()) {
            continue;
        }

        let others: Vec<_> = fields.iter().filter(|(other, _)| other != name).collect();
        filters.push(ActiveFilter {
            text: in_reading_order(&describe(query, name, value, write_time)),
            without: read(&write(&others)),
        });
    }
    filters
}

/// What people read for the field `name` of `query`, which has this `value` in the address.
fn describe(
    query: &KeyQuery,
    name: &str,
    value: &str,
    write_time: fn(StoreTime) -> String,
) -> String {
    let number = value.parse::<u64>().unwrap_or_default();
    let yes_or_no = if value == "true" { "yes" } else { "no" };
    let text = if value.is_empty() { "none" } else { value };

    match name {
        "state" => format!("State: {}", query.state.map_or("", KeyState::label)),
        "in_flight" => format!("In flight: {yes_or_no}"),
        "stuck" => format!("Stuck: {yes_or_no}"),
        "needs_approval" => format!("{APPROVAL_LABEL}: {yes_or_no}"),
        "asking" => format!("{ASKING_LABEL}: {yes_or_no}"),
        "cause" => format!("Cause: {}", query.cause.map_or("", Cause::label)),
        "rule" => format!("Rule: {text}"),
        "client" => format!("Client: {}", words::client(value)),
        "gateway" => format!("Gateway: {text}"),
        "age_min_s" => format!("Older than: {}", time::span(Duration::from_secs(number))),
        "attempt_min" => format!("Attempts: at least {text}"),
        "namespace" => format!("Namespace: {text}"),
        "host" => format!("Host: {text}"),
        "method" => format!("Method: {text}"),
        "path" => format!("Path: {text}"),
        "status" => format!("Status: {text}"),
        "from_us" => format!("Since: {}", write_time(StoreTime(number))),
        "until_us" => format!("Until: {}", write_time(StoreTime(number))),
        "earlier_unknown" => format!("Earlier unknown attempt: {yes_or_no}"),
        _ => format!("{name}: {text}"),
    }
}

#[cfg(test)]
mod tests {
    use latchkey_api::audit::{Action, AuditQuery};
    use latchkey_api::keys::SortBy;

    use super::*;

    #[test]
    fn filters_come_back_from_the_address() {
        let query = KeyQuery {
            in_flight: None,
            state: Some(KeyState::Held),
            stuck: Some(true),
            needs_approval: Some(true),
            asking: Some(false),
            cause: Some(Cause::GatewayLost),
            rule: Some("pay & go".into()),
            client: Some(String::new()),
            gateway: Some("ä/b".into()),
            age_min_s: Some(60),
            attempt_min: Some(2),
            namespace: Some("shop".into()),
            method: Some(String::new()),
            host: Some("shop.example".into()),
            path: Some("/orders/{id}/pay".into()),
            status: Some(500),
            from_us: Some(StoreTime(1_798_675_199_000_001)),
            until_us: Some(StoreTime(1_798_675_199_999_999)),
            earlier_unknown: Some(false),
            sort: Some(SortBy::Age),
            reverse: Some(true),
            page: Some(3),
            limit: Some(10),
        };
        assert_eq!(read::<KeyQuery>(&write(&query)), query);
        assert_eq!(write(&KeyQuery::default()), "");
        let query =
            AuditQuery { action: Some(Action::SeeBody), before: Some(7), ..Default::default() };
        assert_eq!(read::<AuditQuery>(&write(&query)), query);
    }

    #[test]
    fn an_invalid_filter_leaves_the_others_in_force() {
        let of_rule = KeyQuery { rule: Some("pay".into()), ..KeyQuery::default() };
        for query in ["?stuck=maybe&rule=pay", "?rule=pay&age_min_s=-1", "?colour=red&rule=pay"] {
            assert_eq!(read::<KeyQuery>(query), of_rule);
        }
    }

    #[test]
    fn each_filter_has_a_text_and_can_be_removed_alone() {
        let query = read("?cause=no_response&age_min_s=90&method=&until_us=1000000&sort=age");
        let filters = active(&query, time::utc);

        let texts: Vec<_> = filters.iter().map(|filter| filter.text.as_str()).collect();
        let until = "Until: 1970-01-01T00:00:01.000000Z";
        assert_eq!(
            texts,
            ["Cause: No full response", "Older than: 1 min 30 s", "Method: none", until]
        );
        assert_eq!(filters[2].without, KeyQuery { method: None, ..query });
    }

    #[test]
    fn a_page_is_no_filter() {
        assert!(!narrows(&read("?page=2&limit=5&sort=age")));
        assert!(narrows(&read("?stuck=false")));
    }
}
