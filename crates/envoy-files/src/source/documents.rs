//! Finds Envoy's configuration in a file, for `latchkey check` and `envoy-config`: the whole file,
//! some of its YAML documents, or entries of a ConfigMap. Each find is a `Part`, which remembers
//! its place and its quoting, so that an edited text can be written back.

use std::ops::Range;

use serde_json::Value;

use super::kind::{Kind, unparsable};
use crate::edit::{Step, double_quoted, string_at};
use crate::input::{Document, InputError};
use crate::yaml::Yaml;

/// The top-level fields of a bootstrap, in both spellings.
const BOOTSTRAP_FIELDS: [&str; 4] =
    ["static_resources", "staticResources", "dynamic_resources", "dynamicResources"];

/// How the types of listeners and clusters begin in a file for discovery.
const RESOURCE_TYPE: &str = "type.googleapis.com/envoy.config.";

/// A configuration of Envoy within a file.
#[derive(Clone)]
pub(super) struct Part {
    pub(super) kind: Kind,
    /// Its own text. Empty lines come first, so that its lines have the numbers of the file.
    pub(super) document: Document,
    /// Its name in a ConfigMap.
    pub(super) key: Option<String>,
    pub(super) line: usize,
    /// What it replaces in the file.
    pub(super) range: Range<usize>,
    wrapping: Wrapping,
}

/// How a part's text is embedded in its file.
#[derive(Clone, Copy)]
enum Wrapping {
    /// The file or one of its documents.
    None,
    /// A block after `|` with this indentation.
    Block(usize),
    /// Any other string. All of it counts as one line.
    Quoted,
}

/// What a file has.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) parts: Vec<(Part, Yaml)>,
    /// The documents that are not for Envoy.
    pub(super) others: Vec<Value>,
}

impl Contents {
    pub(super) fn of(file: &Document) -> Result<Self, InputError> {
        let mut contents = Self::default();
        if let Some(dump) = Yaml::read_dump(&file.text) {
            contents.parts.push((Part::whole(file, Kind::Dump), dump));
            return Ok(contents);
        }

        for range in documents(&file.text) {
            let text = &file.text[range.clone()];
            let unread_part = || Part::new(file, range.clone(), Wrapping::None);
            // Parse the bare text first. Padding it with empty lines, for true line numbers, is
            // only worth it for an error or for Envoy's documents: a file can have thousands of
            // others.
            let yaml = Yaml::read(text).or_else(|_| unread_part().read())?;
            if let Some(kind) = Kind::of(&yaml.value) {
                let part = Part { kind, ..unread_part() };
                let yaml = if range.start == 0 { yaml } else { part.read()? };
                contents.parts.push((part, yaml));
                continue;
            }
            for (steps, entry) in entries(&yaml.value) {
                contents.add_entry(file, &range, &steps, entry)?;
            }
            contents.others.push(yaml.value);
        }
        Ok(contents)
    }

    /// Adds the entry of a ConfigMap, if it is Envoy's. `outer` is the byte range of its YAML
    /// document, `steps` lead from there to the entry, and `entry` is its parsed string.
    fn add_entry(
        &mut self,
        file: &Document,
        outer: &Range<usize>,
        steps: &[Step],
        entry: &str,
    ) -> Result<(), InputError> {
        // An alias has no place of its own, and changes with its anchor.
        let Some(place) = string_at(&file.text[outer.clone()], steps) else { return Ok(()) };
        let range = outer.start + place.range.start..outer.start + place.range.end;
        // A block after `|` is edited in place, from the line after the `|`. Any other string is
        // replaced as a whole.
        let (mut part, yaml) = if place.is_literal
            && let Some(header_length) = file.text[range.clone()].find('\n')
        {
            let part = Part::block(file, range.start + header_length + 1..range.end);
            let yaml = part.read()?;
            (part, yaml)
        } else {
            let mut part = Part::new(file, range, Wrapping::Quoted);
            entry.clone_into(&mut part.document.text);
            let line = part.line as u64;
            let yaml = part.read().map_err(|error| InputError { line: Some(line), ..error })?;
            (part, yaml.on_line(line))
        };

        if let (Some(kind), Some(Step::Field(key))) = (Kind::of(&yaml.value), steps.last()) {
            part.kind = kind;
            part.key = Some(key.clone());
            self.parts.push((part, yaml));
        }
        Ok(())
    }
}

impl Part {
    pub(super) fn whole(file: &Document, kind: Kind) -> Self {
        Self { kind, ..Self::new(file, 0..file.text.len(), Wrapping::None) }
    }

    /// The part in the lines of a block after `|`, without the line breaks at its end.
    fn block(file: &Document, lines: Range<usize>) -> Self {
        let start = lines.start;
        let text = file.text[lines].trim_end_matches(['\r', '\n']);
        let filled = text.lines().filter(|line| !line.trim().is_empty());
        let indentation = filled.map(|line| line.len() - line.trim_start_matches(' ').len()).min();
        Self::new(file, start..start + text.len(), Wrapping::Block(indentation.unwrap_or_default()))
    }

    /// The part at `range`. Its `kind` is a placeholder, which the caller sets once it is known.
    fn new(file: &Document, range: Range<usize>, wrapping: Wrapping) -> Self {
        let line = file.text[..range.start].matches('\n').count() + 1;
        let own = &file.text[range.clone()];
        let newline = if own.contains("\r\n") { "\r\n" } else { "\n" };
        let mut text = newline.repeat(line - 1);
        match wrapping {
            Wrapping::Block(width) => {
                text += &each_filled_line(own, |line| line[width..].to_owned());
                text += newline;
            }
            Wrapping::None | Wrapping::Quoted => text += own,
        }

        let document = Document { name: file.name.clone(), text };
        Self { kind: Kind::Bootstrap, document, key: None, line, range, wrapping }
    }

    fn read(&self) -> Result<Yaml, InputError> {
        Yaml::read(&self.document.text).map_err(|error| unparsable(&self.document, error))
    }

    /// What stands in the file if the part gets this text.
    pub(super) fn wrap(&self, text: &str) -> String {
        // Drop the empty lines that `new` has put in front.
        let own = || text.splitn(self.line, '\n').last().unwrap_or_default();
        match self.wrapping {
            Wrapping::None => own().to_owned(),
            Wrapping::Block(width) => {
                let lines = own().trim_end_matches(['\r', '\n']);
                each_filled_line(lines, |line| " ".repeat(width) + line)
            }
            Wrapping::Quoted => double_quoted(text),
        }
    }
}

fn each_filled_line(text: &str, change: impl Fn(&str) -> String) -> String {
    let changed = |line: &str| if line.trim().is_empty() { line.to_owned() } else { change(line) };
    text.split_inclusive('\n').map(changed).collect()
}

/// The documents that have a value. YAML allows `---` and `...` at the start of a line only as
/// markers.
fn documents(text: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut start = 0;
    let mut end = 0;
    // About the document that begins at `start`: whether it has a value, and a `---`, so far.
    let mut has_value = false;
    let mut has_marker = false;
    for line in text.split_inclusive(['\r', '\n']) {
        let content = line.trim_start_matches('\u{feff}');
        let is_start_marker = is_marker(content, "---");
        let is_end_marker = is_marker(content, "...");

        if is_start_marker && (has_value || has_marker) {
            if has_value {
                ranges.push(start..end);
            }
            start = end;
            has_value = false;
        }
        has_marker |= is_start_marker;

        // Skip the marker, `---` or `...`.
        let rest = if is_start_marker || is_end_marker { &content[3..] } else { content };
        let rest = rest.trim();
        has_value |= !rest.is_empty() && !rest.starts_with(['#', '%']);
        end += line.len();

        if is_end_marker {
            if has_value {
                ranges.push(start..end);
            }
            start = end;
            has_value = false;
            has_marker = false;
        }
    }

    if has_value {
        ranges.push(start..end);
    }
    ranges
}

fn is_marker(line: &str, marker: &str) -> bool {
    let Some(rest) = line.strip_prefix(marker) else { return false };
    rest.is_empty() || rest.starts_with(char::is_whitespace)
}

/// The entries that may be Envoy's, of a ConfigMap or of those in a `List`.
fn entries(document: &Value) -> Vec<(Vec<Step>, &str)> {
    let field = |name: &str| Step::Field(name.to_owned());
    let mut objects = vec![(Vec::new(), document)];
    for (index, item) in document["items"].as_array().into_iter().flatten().enumerate() {
        objects.push((vec![field("items"), Step::Item(index)], item));
    }

    let mut entries = Vec::new();
    for (steps, object) in objects {
        let data = match object["kind"].as_str() {
            Some("ConfigMap") => "data",
            Some("Secret") => "stringData",
            _ => continue,
        };
        for (key, entry) in object[data].as_object().into_iter().flatten() {
            if let Some(text) = entry.as_str()
                && may_be_envoys(text)
            {
                entries.push(([&steps[..], &[field(data), field(key)]].concat(), text));
            }
        }
    }
    entries
}

fn may_be_envoys(entry: &str) -> bool {
    let mentions_envoy =
        BOOTSTRAP_FIELDS.iter().any(|field| entry.contains(field)) || entry.contains(RESOURCE_TYPE);
    // A script or a note can mention these words too, but does not start a line with them.
    mentions_envoy && (entry.starts_with('{') || entry.lines().any(starts_with_envoy_field))
}

fn starts_with_envoy_field(line: &str) -> bool {
    let line = line.trim_start_matches([' ', '\t', '{', '"', '\'']);
    line.starts_with("resources") || BOOTSTRAP_FIELDS.iter().any(|field| line.starts_with(field))
}
