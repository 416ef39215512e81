//! Navigation in Envoy's configuration. A value of an unexpected type counts as missing.

use serde_json::Value;

/// A wrapper for types that Envoy was not built with.
const TYPED_STRUCT: &str = "TypedStruct";

/// A value and its path in the document.
#[derive(Clone, Debug)]
pub(crate) struct Node<'a> {
    value: &'a Value,
    path: String,
}

impl<'a> Node<'a> {
    pub(crate) const fn root(value: &'a Value) -> Self {
        Self { value, path: String::new() }
    }

    /// Its path in the document.
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// The path of a field, which may be missing.
    pub(crate) fn path_of(&self, field: &str) -> String {
        if self.path.is_empty() { field.to_owned() } else { format!("{}.{field}", self.path) }
    }

    pub(crate) const fn value(&self) -> &'a Value {
        self.value
    }

    /// A nested field, as `route.retry_policy`.
    pub(crate) fn at(&self, fields: &str) -> Option<Self> {
        fields.split('.').try_fold(self.clone(), |node, field| node.get(field))
    }

    /// A field, in snake case or in the camel case of protobuf's JSON.
    pub(crate) fn get(&self, field: &str) -> Option<Self> {
        let camel = lower_camel(field);
        let (field, value) = [field, camel.as_str()]
            .into_iter()
            .find_map(|name| self.value.get(name).map(|value| (name, value)))?;
        (!value.is_null()).then(|| Self { value, path: self.path_of(field) })
    }

    /// The items of a list in this field.
    pub(crate) fn items(&self, fields: &str) -> Vec<Self> {
        self.at(fields).map(|it| it.list()).unwrap_or_default()
    }

    /// The items of this list.
    pub(crate) fn list(&self) -> Vec<Self> {
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items.map(|(at, value)| Self { value, path: format!("{}[{at}]", self.path) }).collect()
    }

    /// The entries of a map.
    pub(crate) fn entries(&self, field: &str) -> Vec<(&'a str, Self)> {
        let Some(map) = self.at(field) else { return Vec::new() };
        let entries = map.value.as_object().into_iter().flatten();
        let entry = |(name, value): (&'a String, &'a Value)| {
            (name.as_str(), Node { value, path: format!("{}.{name}", map.path) })
        };
        entries.map(entry).collect()
    }

    pub(crate) fn text(&self, fields: &str) -> Option<&'a str> {
        self.at(fields)?.value.as_str()
    }

    /// The strings of a list.
    pub(crate) fn texts(&self, fields: &str) -> Vec<&'a str> {
        self.items(fields).iter().filter_map(|it| it.value.as_str()).collect()
    }

    pub(crate) fn is_true(&self, fields: &str) -> bool {
        self.at(fields).is_some_and(|it| {
            it.value.as_bool().unwrap_or_else(|| it.value.as_str() == Some("true"))
        })
    }

    pub(crate) fn number(&self, fields: &str) -> Option<u64> {
        let value = self.at(fields)?.value;
        value.as_u64().or_else(|| value.as_str()?.parse().ok())
    }

    /// A duration, as `1.5s`, in ms.
    pub(crate) fn milliseconds(&self, fields: &str) -> Option<u64> {
        let (seconds, fraction) = {
            let seconds = self.text(fields)?.strip_suffix('s')?;
            seconds.split_once('.').unwrap_or((seconds, ""))
        };
        let thousandths: String = fraction.chars().chain("000".chars()).take(3).collect();
        let whole = seconds.parse::<u64>().ok()?.checked_mul(1_000)?;
        whole.checked_add(thousandths.parse().ok()?)
    }

    /// Its type without the package, as `Router`.
    pub(crate) fn kind(&self) -> Option<&'a str> {
        let url = self.value.get("@type")?.as_str()?;
        let kind = url.rsplit(['.', '/']).next()?;
        if kind != TYPED_STRUCT {
            return Some(kind);
        }
        self.text("type_url")?.rsplit(['.', '/']).next()
    }

    /// The message in the field `typed_config`.
    pub(crate) fn typed_config(&self) -> Option<Self> {
        let config = self.get("typed_config")?;
        let wrapped = config.value.get("@type")?.as_str()?.ends_with(TYPED_STRUCT);
        if wrapped { config.get("value") } else { Some(config) }
    }

    /// The message in the field `typed_config`, if it has this type.
    pub(crate) fn typed_config_of(&self, kind: &str) -> Option<Self> {
        self.get("typed_config").filter(|it| it.kind() == Some(kind))?;
        self.typed_config()
    }
}

pub(crate) fn lower_camel(field: &str) -> String {
    let mut words = field.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        let (head, tail) = word.split_at_checked(1).unwrap_or((word, ""));
        name + &head.to_ascii_uppercase() + tail
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reads_protobuf_durations() {
        let value =
            json!({ "a": "60s", "b": "0.25s", "c": "1.0005s", "d": "1m", "e": 3, "f": "s" });
        let node = Node::root(&value);
        let read = ["a", "b", "c", "d", "e", "f"].map(|field| node.milliseconds(field));
        assert_eq!(read, [Some(60_000), Some(250), Some(1_000), None, None, None]);
    }

    #[test]
    fn finds_fields_in_snake_case_and_camel_case() {
        let value = json!({ "typedConfig": { "retryOn": ["x"] } });
        let node = Node::root(&value).at("typed_config.retry_on").unwrap();
        assert_eq!(node.path(), "typedConfig.retryOn");
    }

    #[test]
    fn unwraps_typed_structs() {
        let value = json!({ "typed_config": {
            "@type": "type.googleapis.com/xds.type.v3.TypedStruct",
            "type_url": "type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm",
            "value": { "config": { "name": "a" } },
        } });
        let node = Node::root(&value);
        assert_eq!(node.get("typed_config").unwrap().kind(), Some("Wasm"));
        assert_eq!(node.typed_config().unwrap().text("config.name"), Some("a"));
    }
}
