//! Filters are in the URL: you can share a view, bookmark it, and go back to it.

use latchkey_api::Named as _;
use latchkey_api::keys::KeyState;
use latchkey_api::keys::list::KeyQuery;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The states that keys in a list can have. Completed keys are found by name.
pub fn listed() -> impl Iterator<Item = KeyState> {
    KeyState::all().filter(|state| *state != KeyState::Completed)
}

/// The content of a filter's field, unless it is empty.
#[must_use]
pub fn given(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

/// The filters in an address. An invalid address has none.
#[must_use]
pub fn read<T: DeserializeOwned + Default>(query: &str) -> T {
    serde_urlencoded::from_str(query.trim_start_matches('?')).unwrap_or_default()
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

#[cfg(test)]
mod tests {
    use latchkey_api::audit::{Action, AuditQuery};
    use latchkey_api::keys::Cause;
    use latchkey_api::keys::list::SortBy;

    use super::*;

    #[test]
    fn filters_come_back_from_the_address() {
        let query = KeyQuery {
            cursor: None,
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
    fn an_invalid_address_has_no_filters() {
        for query in ["?stuck=maybe", "?age_min_s=-1", "?colour=red"] {
            assert_eq!(read::<KeyQuery>(query), KeyQuery::default());
        }
    }

    #[test]
    fn a_page_is_no_filter() {
        assert!(!narrows(&read("?page=2&limit=5&sort=age")));
        assert!(narrows(&read("?stuck=false")));
    }
}
