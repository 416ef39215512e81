//! Links from a key to other tools, such as traces and logs.

use latchkey_api::access::LinkTemplate;
use latchkey_api::keys::KeySummary;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// The address of `link` for `key`.
#[must_use]
pub fn address(link: &LinkTemplate, key: &KeySummary) -> String {
    let values = [
        ("{identity}", &key.identity),
        ("{namespace}", &key.namespace),
        ("{rule}", &key.rule),
        ("{client}", &key.client),
        ("{gateway}", &key.gateway),
        ("{upstream_key}", &key.upstream_key),
        ("{request_id}", &key.request_id),
        ("{label}", &key.label),
    ];
    values.iter().fold(link.address.clone(), |address, (field, value)| {
        address.replace(field, &utf8_percent_encode(value, NON_ALPHANUMERIC).to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logic::gateways::tests::key;
    use latchkey_api::access::LINK_FIELDS;
    use latchkey_api::keys::KeyState;

    #[test]
    fn values_of_the_key_are_inserted_and_escaped() {
        let mut key = key("ab12", KeyState::Held);
        key.client = "a/b&c".to_owned();
        let link = LinkTemplate {
            name: "Logs".to_owned(),
            rule: None,
            address: "https://l.example/{rule}?q={identity}&c={client}#x".to_owned(),
        };
        assert_eq!(address(&link, &key), "https://l.example/payments?q=ab12&c=a%2Fb%26c#x");
    }

    #[test]
    fn every_field_is_known() {
        let key = key("ab12", KeyState::Held);
        for field in LINK_FIELDS {
            let address = format!("https://l.example/{{{field}}}");
            let link = LinkTemplate { name: String::new(), rule: None, address };
            assert!(!super::address(&link, &key).contains('{'), "{field}");
        }
    }
}
