//! `Node` reads the fields of Envoy's configuration in snake case or camel case, and tracks their
//! paths for messages.
//!
//! A reader gets `None` both for a missing value and for one that it cannot read, such as
//! `timeout: ${PAY_TIMEOUT}`. The second kind is noted here, so that no reader can forget to report
//! it.
//!
//! A *reader* is any code that asks a `Node` for a value. A parameter `fields` is a dotted path,
//! such as `route.timeout`.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

/// A wrapper for types that Envoy was not built with.
const TYPED_STRUCT: &str = "TypedStruct";

/// Fields with the user's own data, in which another spelling is another key.
const DATA: [&str; 3] = ["filter_context", "filter_metadata", "json_format"];

/// Maps whose keys the user has chosen. Their values are texts or messages.
const MAPS: [&str; 4] =
    ["context_extensions", "key_values", "source_codes", "typed_per_filter_config"];

/// How the placeholders of `envsubst`, Helm, Jinja and ERB begin.
const PLACEHOLDERS: [&str; 3] = ["${", "{{", "<%="];

/// What a reader has expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    Text,
    Number,
    Duration,
    Boolean,
    List,
    Map,
}

/// The paths of the values that readers could not read.
pub(crate) type Unreadable = RefCell<BTreeMap<String, Expected>>;

/// See [`Node::id`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct NodeId(usize);

/// A value and its path in the document.
#[derive(Clone, Debug)]
pub(crate) struct Node<'a> {
    value: &'a Value,
    /// `None` for the root.
    path: Option<Rc<Path<'a>>>,
    unreadable: Option<&'a Unreadable>,
}

/// The way to a value. Few paths are ever shown, so the text is made on demand.
#[derive(Debug)]
struct Path<'a> {
    parent: Option<Rc<Self>>,
    member: Member<'a>,
    text: OnceCell<String>,
}

#[derive(Debug)]
enum Member<'a> {
    Field(&'a str),
    Item(usize),
}

impl Path<'_> {
    fn text(&self) -> &str {
        self.text.get_or_init(|| {
            let parent = self.parent.as_deref().map_or("", Self::text);
            match self.member {
                Member::Field(name) => join(parent, name),
                Member::Item(index) => format!("{parent}[{index}]"),
            }
        })
    }
}

impl<'a> Node<'a> {
    pub(crate) const fn root(value: &'a Value) -> Self {
        Self { value, path: None, unreadable: None }
    }

    /// A root that notes what its readers cannot read.
    pub(crate) const fn noting(value: &'a Value, unreadable: &'a Unreadable) -> Self {
        Self { value, path: None, unreadable: Some(unreadable) }
    }

    fn child(&self, value: &'a Value, member: Member<'a>) -> Self {
        let path = Path { parent: self.path.clone(), member, text: OnceCell::new() };
        Self { value, path: Some(Rc::new(path)), unreadable: self.unreadable }
    }

    fn note(&self, expected: Expected) {
        if let Some(unreadable) = self.unreadable {
            unreadable.borrow_mut().insert(self.path().to_owned(), expected);
        }
    }

    /// Runs a reader that only builds an index, and so notes nothing. `None` if the reader meets a
    /// value that it cannot read.
    pub(crate) fn peek<T>(&self, read: impl FnOnce(&Node<'_>) -> T) -> Option<T> {
        let unreadable = Unreadable::default();
        let result = read(&Node::noting(self.value, &unreadable));
        unreadable.take().is_empty().then_some(result)
    }

    /// Tells this value from all others in its document.
    pub(crate) fn id(&self) -> NodeId {
        NodeId(std::ptr::from_ref(self.value).addr())
    }

    /// Passes on what a reader has made of this value, and notes if that is nothing.
    fn read<T>(&self, expected: Expected, read: Option<T>) -> Option<T> {
        if read.is_none() {
            self.note(expected);
        }
        read
    }

    /// Its path in the document.
    pub(crate) fn path(&self) -> &str {
        self.path.as_deref().map_or("", Path::text)
    }

    /// The path of a field, which may be missing.
    pub(crate) fn path_of(&self, field: &str) -> String {
        join(self.path(), field)
    }

    pub(crate) const fn value(&self) -> &'a Value {
        self.value
    }

    /// Its value with the names of all fields in snake case, for a comparison with another.
    ///
    /// Only Envoy's schema tells a field from a key that the user has chosen. So a key changes too,
    /// unless it is in one of the common places that [`DATA`], [`MAPS`] and [`has_data`] name.
    pub(crate) fn in_snake_case(&self) -> Value {
        in_snake_case(self.value)
    }

    /// A nested field, as `route.retry_policy`.
    pub(crate) fn at(&self, fields: &str) -> Option<Self> {
        match fields.split_once('.') {
            Some((field, rest)) => self.get(field)?.at(rest),
            None => self.get(fields),
        }
    }

    /// A field, in snake case or in the camel case of protobuf's JSON.
    pub(crate) fn get(&self, field: &str) -> Option<Self> {
        if self.value.as_str().is_some_and(has_placeholder) {
            self.note(Expected::Map);
        }
        let fields = self.value.as_object()?;
        let (name, value) = fields
            .get_key_value(field)
            .or_else(|| fields.iter().find(|(name, _)| is_in_camel_case(name, field)))?;
        (!value.is_null()).then(|| self.child(value, Member::Field(name)))
    }

    /// One item of this list.
    pub(crate) fn item(&self, index: usize) -> Option<Self> {
        Some(self.child(self.value.get(index)?, Member::Item(index)))
    }

    /// The items of a list in this field.
    pub(crate) fn items(&self, fields: &str) -> Vec<Self> {
        self.at(fields).map(|node| node.list()).unwrap_or_default()
    }

    /// Like [`Self::items`], for a list that may stay unreadable, because no guarantee depends on
    /// it.
    pub(crate) fn items_if_list(&self, fields: &str) -> Vec<Self> {
        self.at(fields).filter(|list| list.value.is_array()).iter().flat_map(Self::list).collect()
    }

    /// The items of this list.
    pub(crate) fn list(&self) -> Vec<Self> {
        let items = self.read(Expected::List, self.value.as_array()).into_iter().flatten();
        let item = |(index, value)| self.child(value, Member::Item(index));
        items.enumerate().map(item).collect()
    }

    /// The entries of a map.
    pub(crate) fn entries(&self, field: &str) -> Vec<(&'a str, Self)> {
        let Some(map) = self.at(field) else { return Vec::new() };
        let entries = map.read(Expected::Map, map.value.as_object()).into_iter().flatten();
        let entry = |(name, value): (&'a String, &'a Value)| {
            (name.as_str(), map.child(value, Member::Field(name)))
        };
        entries.map(entry).collect()
    }

    /// The fields of this message, with their names in snake case. Empty lists count as missing.
    pub(crate) fn fields(&self) -> Vec<(String, Self)> {
        let mut fields = Vec::new();
        let all = self.read(Expected::Map, self.value.as_object());
        for name in all.into_iter().flat_map(|map| map.keys()) {
            let Some(field) = self.get(name) else { continue };
            if name != "@type" && !field.value.as_array().is_some_and(Vec::is_empty) {
                fields.push((snake_case(name), field));
            }
        }
        fields
    }

    pub(crate) fn text(&self, fields: &str) -> Option<&'a str> {
        self.at(fields)?.own_text()
    }

    /// This node's value as a text. One with a placeholder is noted as unreadable, but still
    /// returned: it can be compared, because equal placeholders get equal values.
    fn own_text(&self) -> Option<&'a str> {
        let text = self.value.as_str();
        // Note a value that is no text, or has a placeholder. A text of several lines is taken for
        // a script, whose braces and dollars are its own.
        if text.is_none_or(|text| has_placeholder(text) && !text.contains('\n')) {
            self.note(Expected::Text);
        }
        text
    }

    /// The strings of a list.
    pub(crate) fn texts(&self, fields: &str) -> Vec<&'a str> {
        self.items(fields).iter().filter_map(Self::own_text).collect()
    }

    pub(crate) fn boolean(&self, fields: &str) -> Option<bool> {
        let node = self.at(fields)?;
        let read = node.value.as_bool().or_else(|| node.value.as_str()?.parse().ok());
        node.read(Expected::Boolean, read)
    }

    pub(crate) fn is_true(&self, fields: &str) -> bool {
        self.boolean(fields) == Some(true)
    }

    pub(crate) fn number(&self, fields: &str) -> Option<u64> {
        let node = self.at(fields)?;
        node.read(Expected::Number, number(node.value))
    }

    /// The value of an enum: its name in capitals, or its number.
    pub(crate) fn variant(&self, fields: &str) -> Option<String> {
        let node = self.at(fields)?;
        let name = || node.own_text().map(str::to_ascii_uppercase);
        node.value.as_u64().map(|number| number.to_string()).or_else(name)
    }

    /// A duration, as `1.5s` or `{ seconds: 1, nanos: 500000000 }`, in ms.
    pub(crate) fn milliseconds(&self, fields: &str) -> Option<u64> {
        let node = self.at(fields)?;
        node.read(Expected::Duration, milliseconds(node.value))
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
        self.get("typed_config").filter(|config| config.kind() == Some(kind))?;
        self.typed_config()
    }
}

fn in_snake_case(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(in_snake_case).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, field)| {
                let name = snake_case(name);
                let is_data = DATA.contains(&name.as_str()) || (name == "value" && has_data(value));
                let field = if is_data {
                    field.clone()
                } else if let Some(map) = field.as_object()
                    && MAPS.contains(&name.as_str())
                {
                    map.iter().map(|(key, entry)| (key, in_snake_case(entry))).collect()
                } else {
                    in_snake_case(field)
                };
                (name, field)
            });
            fields.collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Whether the field `value` of this message has the user's own data, and not another message. That
/// is so in a `google.protobuf.Struct`, and in the settings of the filter `set_metadata`.
fn has_data(message: &Value) -> bool {
    let message = Node::root(message);
    message.kind() == Some("Struct") || message.get("metadata_namespace").is_some()
}

fn join(path: &str, field: &str) -> String {
    if path.is_empty() { field.to_owned() } else { [path, field].join(".") }
}

/// Whether `name` is [`lower_camel`] of `field`. Most names differ in their first letters.
fn is_in_camel_case(name: &str, field: &str) -> bool {
    name.len() < field.len()
        && name.as_bytes().first() == field.as_bytes().first()
        && name.contains(|letter: char| !letter.is_ascii_lowercase() && letter != '_')
        && name == lower_camel(field)
}

/// Whether a template still has to fill in a part of this text, as in `${HOST}` or `$HOST`.
pub(crate) fn has_placeholder(text: &str) -> bool {
    // After `$`, a variable begins with two capitals or underscores. So `$1` is not a variable.
    let is_variable = |rest: &str| {
        let name = rest.as_bytes().first_chunk::<2>();
        name.is_some_and(|start| {
            start.iter().all(|sign| sign.is_ascii_uppercase() || *sign == b'_')
        })
    };
    let has_sign = text.bytes().any(|byte| matches!(byte, b'$' | b'{' | b'<'));
    has_sign
        && (PLACEHOLDERS.iter().any(|start| text.contains(start))
            || text.split('$').skip(1).any(is_variable))
}

fn number(value: &Value) -> Option<u64> {
    // Some programs write `8080.0`, which Envoy accepts.
    let parse = |text: &str| text.strip_suffix(".0").unwrap_or(text).parse().ok();
    value.as_u64().or_else(|| value.as_str().map_or_else(|| parse(&value.to_string()), parse))
}

fn milliseconds(value: &Value) -> Option<u64> {
    let (seconds, thousandths) = if let Some(fields) = value.as_object() {
        let field = |name: &str| fields.get(name).map_or(Some(0), number);
        (field("seconds")?, field("nanos")? / 1_000_000)
    } else {
        let seconds = value.as_str()?.strip_suffix('s')?;
        let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
        let thousandths: String = fraction.chars().chain("000".chars()).take(3).collect();
        (whole.parse().ok()?, thousandths.parse().ok()?)
    };
    seconds.checked_mul(1_000)?.checked_add(thousandths)
}

pub(crate) fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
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
    fn snake_case_changes_the_names_of_fields_and_not_the_users_keys() {
        let data = json!({ "tenantId": { "shopId": "aB" } });
        for (camel, snake) in [
            (json!([{ "filterContext": data }]), json!([{ "filter_context": data }])),
            (json!({ "value": { "nullMatch": {} } }), json!({ "value": { "null_match": {} } })),
            (
                json!({ "metadataNamespace": "a", "value": data }),
                json!({ "metadata_namespace": "a", "value": data }),
            ),
            (
                json!({ "sourceCodes": { "signV": { "inlineString": "" } } }),
                json!({ "source_codes": { "signV": { "inline_string": "" } } }),
            ),
        ] {
            assert_eq!(Node::root(&camel).in_snake_case(), snake);
        }

        let wrapped =
            json!({ "@type": "type.googleapis.com/google.protobuf.Struct", "value": data });
        assert_eq!(Node::root(&wrapped).in_snake_case(), wrapped);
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
