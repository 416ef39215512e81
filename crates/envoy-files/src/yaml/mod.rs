//! Reads YAML and JSON, with line numbers.

mod limits;
mod positions;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};
use serde_saphyr::{Location, Spanned};

pub(crate) use self::limits::check_limits;
use self::positions::{Position, Positions};
use crate::node::Unreadable;

/// The field in which a joined document has all parts but the first.
pub(crate) const FILES: &str = "files";

/// How many documents [`RECENT`] keeps.
const RECENT_MAX: usize = 4;

/// Why a text is not YAML, or is too large.
#[derive(Debug)]
pub(crate) struct ParseError {
    pub(crate) reason: String,
    /// The line at which the parser has stopped, from 1. `reason` names it too.
    pub(crate) line: Option<u64>,
}

thread_local! {
    /// The documents that were read last, each with its text. An edit reads its text, and then its
    /// result to verify it. The next step reads that result again.
    static RECENT: RefCell<VecDeque<(String, Yaml)>> = const { RefCell::new(VecDeque::new()) };
}

/// A document.
#[derive(Clone, Debug, Default)]
pub(crate) struct Yaml {
    /// Its content.
    pub(crate) value: Value,
    /// `None` for a dump.
    positions: Option<Arc<Positions>>,
    /// One for each item of [`FILES`].
    files: Vec<JoinedFile>,
    /// The values that checks have asked for but could not read, such as `timeout: ${TIMEOUT}`.
    pub(crate) unreadable: Unreadable,
}

#[derive(Clone, Debug)]
struct JoinedFile {
    name: String,
    positions: Option<Arc<Positions>>,
}

/// A value with its positions.
enum Tree {
    Scalar(Value),
    List(Vec<Spanned<Tree>>),
    Map(Vec<(Spanned<String>, Spanned<Tree>)>),
}

struct TreeVisitor;

impl Yaml {
    /// Reads a document.
    ///
    /// # Errors
    /// The reason, with the line.
    pub(crate) fn read(text: &str) -> Result<Self, ParseError> {
        RECENT.with_borrow_mut(|recent| {
            let known = recent.iter().position(|(known, _)| known == text);
            let (text, yaml) = match known.and_then(|index| recent.remove(index)) {
                Some(entry) => entry,
                None => (text.to_owned(), Self::parse(text)?),
            };
            recent.push_front((text, yaml.clone()));
            recent.truncate(RECENT_MAX);
            Ok(yaml)
        })
    }

    fn parse(text: &str) -> Result<Self, ParseError> {
        check_limits(text).map_err(|reason| ParseError { reason, line: None })?;
        let tree = serde_saphyr::from_str_with_options(text, limits::parser_options());
        let tree: Spanned<Tree> = tree.map_err(|error| {
            if error.budget_breach().is_some() {
                return ParseError { reason: limits::too_large(), line: None };
            }
            let reason = error.render_with_options(serde_saphyr::render_options! {
                snippets: serde_saphyr::SnippetMode::Off,
            });
            ParseError { reason, line: error.location().map(|location| location.line()) }
        })?;
        let (value, positions) = placed(text, tree, None);
        Ok(Self { value, positions: Some(Arc::new(positions)), ..Self::default() })
    }

    /// Reads Envoy's `/config_dump`, without line numbers. That is much faster than [`Self::read`].
    pub(crate) fn read_dump(text: &str) -> Option<Self> {
        let value: Value = serde_json::from_str(text.trim_start_matches('\u{feff}')).ok()?;
        value.get("configs")?;
        Some(Self { value, ..Self::default() })
    }

    /// The first of these named documents, with the others in its field [`FILES`].
    pub(crate) fn join(mut parts: impl Iterator<Item = (String, Self)>) -> Self {
        let mut joined = parts.next().map(|(_, first)| first).unwrap_or_default();
        let mut values = Vec::new();
        for (name, part) in parts {
            joined.files.push(JoinedFile { name, positions: part.positions });
            values.push(part.value);
        }

        if let Some(fields) = joined.value.as_object_mut()
            && !values.is_empty()
        {
            fields.insert(FILES.to_owned(), values.into());
        }
        joined
    }

    /// The same document, if all of it stands on one line of its file.
    pub(crate) fn on_line(mut self, line: u64) -> Self {
        if let Some(positions) = &mut self.positions {
            Arc::make_mut(positions).move_to_line(line);
        }
        self
    }

    /// The file of a field in [`FILES`].
    pub(crate) fn file_of(&self, path: &str) -> Option<&str> {
        self.joined_file(path).map(|(file, _)| file.name.as_str())
    }

    /// Whether two paths lead to one piece of text, so that no edit can make their values differ.
    pub(crate) fn is_written_once(&self, one: &str, other: &str) -> bool {
        let place = |path| Some((self.file_of(path), self.position(path)?.written_at));
        place(one).is_some() && place(one) == place(other)
    }

    /// The line of a field. If the field is missing, the line of its parent.
    pub(crate) fn line(&self, path: &str) -> Option<u64> {
        self.nearest(path).map(|(position, _)| position.line)
    }

    /// The line in the document of a block string's `nth` line, counted from 1.
    pub(crate) fn line_within(&self, path: &str, nth: u64) -> Option<u64> {
        let position = self.position(path)?;
        (nth <= position.lines).then(|| position.starts + nth - 1)
    }

    fn position(&self, path: &str) -> Option<Position> {
        let (position, rest) = self.nearest(path)?;
        rest.is_empty().then_some(position)
    }

    /// See [`Positions::nearest`]. `None` if not even the first field of the path exists.
    fn nearest<'p>(&self, path: &'p str) -> Option<(Position, &'p str)> {
        let (positions, path) = match self.joined_file(path) {
            Some((file, within)) => (&file.positions, within),
            None => (&self.positions, path),
        };
        let (position, rest) = positions.as_ref()?.nearest(path);
        (path.is_empty() || rest != path).then_some((position, rest))
    }

    /// The item of [`FILES`] that a path leads into, and the rest of the path.
    fn joined_file<'p>(&self, path: &'p str) -> Option<(&JoinedFile, &'p str)> {
        let (index, rest) = path.strip_prefix(FILES)?.strip_prefix('[')?.split_once(']')?;
        Some((self.files.get(index.parse::<usize>().ok()?)?, rest))
    }
}

/// Splits `tree` into its value and its positions. `named_on` is the line of the field's name, if
/// the value has one.
fn placed(text: &str, tree: Spanned<Tree>, named_on: Option<u64>) -> (Value, Positions) {
    // For an alias, `referenced` is where it is used, and `defined` is where its anchor stands.
    let at = tree.referenced;
    let is_scalar = matches!(tree.value, Tree::Scalar(_));
    let lines = match source(text, at) {
        Some(written) if is_scalar => written.lines().count(),
        Some(_) | None => 0,
    };
    let own = Position {
        line: named_on.unwrap_or_else(|| at.line()),
        starts: at.line(),
        lines: lines as u64,
        written_at: (tree.defined.line(), tree.defined.column()),
    };
    let mut positions = Positions { own, items: Vec::new(), fields: Vec::new() };

    let value = match tree.value {
        Tree::Scalar(Value::Number(number)) if number.is_f64() => {
            decimal(text, tree.defined, number)
        }
        Tree::Scalar(value) => value,
        Tree::List(items) => {
            let values;
            (values, positions.items) =
                items.into_iter().map(|item| placed(text, item, None)).unzip();
            Value::Array(values)
        }
        Tree::Map(entries) => {
            let mut map = Map::new();
            positions.fields.reserve_exact(entries.len());
            for (name, field) in entries {
                let (value, of_field) = placed(text, field, Some(name.referenced.line()));
                positions.fields.push((name.value.clone(), of_field));
                map.insert(name.value, value);
            }
            Value::Object(map)
        }
    };
    (value, positions)
}

/// A decimal as a value: its written text if parsing would change that, or else the number.
///
/// Envoy reads a decimal in YAML as text, so a header with the value `1.10` must not become `1.1`
/// when it is copied.
fn decimal(text: &str, at: Location, number: Number) -> Value {
    let is_json = text.trim_start().starts_with('{');
    match source(text, at) {
        Some(written) if !is_json && written != number.to_string() => written.into(),
        Some(_) | None => Value::Number(number),
    }
}

fn source(text: &str, at: Location) -> Option<&str> {
    let start = usize::try_from(at.span().byte_offset()?).ok()?;
    text.get(start..)?.get(..usize::try_from(at.span().byte_len()?).ok()?)
}

impl<'de> Deserialize<'de> for Tree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TreeVisitor)
    }
}

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = Tree;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_unit<E>(self) -> Result<Tree, E> {
        Ok(Tree::Scalar(Value::Null))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Tree, E> {
        Ok(Tree::Scalar(Value::Bool(value)))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Tree, E> {
        // JSON has no infinity. With any other number in its place, `decimal` keeps the text.
        Ok(Tree::Scalar(if value.is_finite() { value } else { f64::MAX }.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Tree, E> {
        Ok(Tree::Scalar(Value::String(value.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Tree, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element()? {
            items.push(item);
        }
        Ok(Tree::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Tree, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }
        Ok(Tree::Map(entries))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reads_values_and_lines() {
        let text = "a: { b: 1, 'c': [x, 2.5] }\nlist:\n- name: q\n  none:\n- on: true\n";
        let yaml = Yaml::read(text).unwrap();
        let list = json!([{ "name": "q", "none": null }, { "on": true }]);
        assert_eq!(yaml.value, json!({ "a": { "b": 1, "c": ["x", 2.5] }, "list": list }));
        let lines = ["a.c[1]", "list", "list[0].name", "list[1]", "list[1].on"];
        assert_eq!(lines.map(|it| yaml.line(it).unwrap()), [1, 2, 3, 5, 5]);
        assert_eq!(yaml.line("list[0].missing.deeper[4].x"), Some(3), "its parent");
    }

    #[test]
    fn finds_lines_in_block_strings() {
        let yaml = Yaml::read("a:\n  b: |\n    {\n      x\n    }\nc: \"1\\n2\"\n").unwrap();
        assert_eq!(
            [1, 2, 3, 4].map(|it| yaml.line_within("a.b", it)),
            [Some(3), Some(4), Some(5), None]
        );
        assert_eq!([1, 2].map(|it| yaml.line_within("c", it)), [Some(6), None]);
    }

    #[test]
    fn decimals_keep_their_digits() {
        let text = "a: &a 1.10\nb: *a\nc: &c [1e3, 0.5]\nd: *c\n";
        let list = json!(["1e3", 0.5]);
        for text in [text.to_owned(), format!("\u{feff}# é\n{text}")] {
            let value = Yaml::read(&text).unwrap().value;
            assert_eq!(value, json!({ "a": "1.10", "b": "1.10", "c": list, "d": list }));
        }
    }

    #[test]
    fn json_is_yaml() {
        let yaml = Yaml::read("{\n\t\"a\": [\n\t\t{ \"b\": \"\\u0041\" } ] }").unwrap();
        assert_eq!(yaml.value, json!({ "a": [{ "b": "A" }] }));
        assert_eq!(yaml.line("a[0].b"), Some(3));
    }

    #[test]
    fn follows_aliases() {
        let yaml = Yaml::read("a: &it { b: 1 }\nc: *it\nd: { <<: *it, e: 2 }\n").unwrap();
        assert_eq!(
            yaml.value,
            json!({ "a": { "b": 1 }, "c": { "b": 1 }, "d": { "b": 1, "e": 2 } })
        );
    }

    #[test]
    fn rejects_duplicate_names() {
        let error = Yaml::read("a: 1\nb: 2\na: 3\n").unwrap_err().reason;
        assert!(error.contains("line 3"), "{error}");
    }
}
