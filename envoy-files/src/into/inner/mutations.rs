//! `envoy-config --into`: builds the `header_mutation` filters that pass values to and from the
//! internal listener.

use serde_json::{Value, json};

const KIND: &str =
    "type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation";

/// A mutation that replaces a header, unless the value is empty.
pub(super) fn overwrite(name: &str, value: &str) -> Value {
    json!({ "append": {
        "header": { "key": name, "value": value },
        "append_action": "OVERWRITE_IF_EXISTS_OR_ADD",
    } })
}

/// A filter with these mutations, if there are any.
pub(super) fn header_mutation(
    name: &str,
    requests: Vec<Value>,
    responses: Vec<Value>,
) -> Option<Value> {
    let lists = [("request_mutations", requests), ("response_mutations", responses)];
    let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
    let mutations: serde_json::Map<String, Value> =
        lists.map(|(field, list)| (field.to_owned(), list.into())).collect();
    if mutations.is_empty() {
        return None;
    }

    Some(json!({ "name": name, "typed_config": { "@type": KIND, "mutations": mutations } }))
}
