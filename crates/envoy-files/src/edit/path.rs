//! Parses and prints the paths by which edits address a value in YAML or JSON, such as
//! `listeners[0].name`.

use serde_json::Value;

use crate::node::lower_camel;

/// One part of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Field(String),
    Item(usize),
}

/// The path of a field that has dots in its name, such as `envoy.filters.http.cors`.
pub(crate) fn path_of_name(parent: &str, name: &str) -> String {
    format!("{parent}[{}]", Value::from(name))
}

pub(crate) fn path_of_steps(steps: &[Step]) -> String {
    let is_word = |name: &str| {
        name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
    };
    steps.iter().fold(String::new(), |path, step| match step {
        Step::Item(index) => format!("{path}[{index}]"),
        Step::Field(name) if !is_word(name) || name.is_empty() => path_of_name(&path, name),
        Step::Field(name) if path.is_empty() => name.clone(),
        Step::Field(name) => format!("{path}.{name}"),
    })
}

/// Splits off the first step, and returns it with the rest of the path. `None` if the path is
/// invalid.
///
/// `names` are the fields that exist there. They may contain dots, so the longest one that begins
/// the path wins. A name in snake case also finds a field in camel case.
pub(super) fn first_step<'a>(path: &'a str, names: &[&str]) -> Option<(Step, &'a str)> {
    if let Some(quoted) = path.strip_prefix('[').filter(|rest| rest.starts_with('"')) {
        let mut strings = serde_json::Deserializer::from_str(quoted).into_iter::<String>();
        let name = strings.next()?.ok()?;
        return Some((Step::Field(name), quoted[strings.byte_offset()..].strip_prefix(']')?));
    }
    if let Some(indexed) = path.strip_prefix('[') {
        let (index, rest) = indexed.split_once(']')?;
        return Some((Step::Item(index.parse().ok()?), rest));
    }

    let path = path.strip_prefix('.').unwrap_or(path);
    let starts_path = |name: &str| {
        path.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    };
    if let Some(name) = names.iter().filter(|name| starts_path(name)).max_by_key(|name| name.len())
    {
        return Some((Step::Field((*name).to_owned()), &path[name.len()..]));
    }

    let (name, rest) = path.split_at(path.find(['.', '[']).unwrap_or(path.len()));
    let camel = lower_camel(name);
    let name = if names.contains(&camel.as_str()) { camel } else { name.to_owned() };
    Some((Step::Field(name), rest))
}
