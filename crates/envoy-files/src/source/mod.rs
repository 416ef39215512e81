//! Joins the configuration files of one Envoy into one value, a `Source`, for `latchkey check` and
//! `envoy-config`.
//!
//! Users keep a bootstrap alone, among other documents, or in a ConfigMap, and its listeners can
//! have a file of their own. Everything above this module sees the bootstrap, with the other parts
//! in the field `files`. Changes to that value go back into the right place of the right file.
//!
//! A *part* is one such configuration: the bootstrap, or a file for discovery (`Kind::Resources`)
//! such as `lds.yaml`. A *spelling* is how a value is written in YAML, such as `*alias` or in
//! quotes.

mod documents;
mod filter_files;
mod kind;
mod neighbours;
mod statistics;

use self::documents::{Contents, Part};
pub use self::filter_files::FOLDER;
pub(crate) use self::filter_files::{Stub, filters_by_file};
pub(crate) use self::kind::Kind;
pub use self::neighbours::read_resources;
pub(crate) use self::statistics::{STATE_REACHED_AT, Statistics};
use crate::edit::{self, Change, Spelling, Step};
use crate::input::{Document, InputError};
use crate::node::Node;
use crate::yaml::{FILES, Yaml};

/// Envoy's configuration, and the files that it came from.
#[derive(Clone)]
pub(crate) struct Source {
    /// The file that the user has named, and then those with resources.
    pub(crate) files: Vec<Document>,
    /// The bootstrap comes first.
    parts: Vec<FilePart>,
    pub(crate) yaml: Yaml,
    /// The filters whose settings are in files of their own.
    pub(crate) stubs: Vec<Stub>,
    /// Only if it was read from a running Envoy.
    pub(crate) statistics: Option<Statistics>,
}

/// A part, and the file that has it.
#[derive(Clone)]
struct FilePart {
    /// An index into `Source::files`.
    file: usize,
    part: Part,
}

impl Source {
    /// # Errors
    /// If a file is not Envoy's configuration, or if the files have those of several Envoys.
    pub(crate) fn new(envoy: &Document, resources: &[Document]) -> Result<Self, InputError> {
        Self::of_files([std::slice::from_ref(envoy), resources].concat())
    }

    /// Takes the whole document for a bootstrap, without checking that it is Envoy's.
    pub(crate) fn whole(envoy: &Document) -> Result<Self, InputError> {
        let parts = vec![FilePart { file: 0, part: Part::whole(envoy, Kind::Bootstrap) }];
        let files = vec![envoy.clone()];
        Ok(Self { files, parts, yaml: envoy.yaml()?, stubs: Vec::new(), statistics: None })
    }

    fn of_files(files: Vec<Document>) -> Result<Self, InputError> {
        let mut found = Vec::new();
        for (index, file) in files.iter().enumerate() {
            let Contents { parts, others } = Contents::of(file)?;
            if parts.is_empty() {
                return Err(kind::foreign(file, &others));
            }
            found.extend(
                parts.into_iter().map(|(part, yaml)| (FilePart { file: index, part }, yaml)),
            );
        }

        // Sort the files for discovery last. If the second part then is a bootstrap or a dump, the
        // input has two Envoys.
        found.sort_by_key(|(FilePart { part, .. }, _)| part.kind == Kind::Resources);
        let (parts, yamls): (Vec<FilePart>, Vec<Yaml>) = without_unused(found).into_iter().unzip();
        if let [first, second, ..] = &parts[..]
            && second.part.kind != Kind::Resources
        {
            return Err(several(&first.part, &second.part));
        }

        let names = parts.iter().map(|FilePart { part, .. }| part.document.name.clone());
        let mut yaml = Yaml::join(names.zip(yamls));
        let stubs = filter_files::fill_in(&mut yaml.value);
        Ok(Self { files, parts, yaml, stubs, statistics: None })
    }

    /// The file that the user has named.
    pub(crate) fn file(&self) -> &Document {
        &self.files[0]
    }

    fn bootstrap(&self) -> &Part {
        &self.parts[0].part
    }

    pub(crate) fn kind(&self) -> Kind {
        self.bootstrap().kind
    }

    /// Whether the bootstrap is an entry of a ConfigMap.
    pub(crate) fn is_in_config_map(&self) -> bool {
        self.bootstrap().key.is_some()
    }

    /// Whether a file for discovery has a resource of this type.
    pub(crate) fn has_resource(&self, kind: &str) -> bool {
        let files = Node::root(&self.yaml.value).items(FILES);
        files
            .iter()
            .flat_map(|file| file.items("resources"))
            .any(|resource| resource.kind() == Some(kind))
    }

    pub(crate) fn has_same_text(&self, other: &Self) -> bool {
        self.files.iter().map(|file| &file.text).eq(other.files.iter().map(|file| &file.text))
    }

    /// Gives an error about a field the file and the line of that field.
    pub(crate) fn locate(&self, error: InputError) -> InputError {
        if error.document != self.file().name || error.path.is_empty() {
            return error;
        }

        // An error within the filter's embedded JSON has the path `ENVOY_FIELD: JSON_FIELD`.
        let field = error.path.split(": ").next().unwrap_or_default();
        let document = self.yaml.file_of(field).unwrap_or(&error.document).to_owned();
        let line = self.yaml.line(field).or(error.line);
        let others = error.others.into_iter().map(|other| self.locate(other)).collect();
        InputError { document, line, others, ..error }
    }

    /// The configuration after these changes.
    pub(crate) fn changed(&self, changes: &[Change]) -> Result<Self, InputError> {
        let mut of_parts = vec![Vec::new(); self.parts.len()];
        for change in changes {
            let (index, path) = part_of(&change.path);
            if let Some(own) = of_parts.get_mut(index) {
                own.push(Change { path: path.to_owned(), ..change.clone() });
            }
        }

        let mut texts = Vec::new();
        for (FilePart { part, .. }, changes) in self.parts.iter().zip(of_parts) {
            let document = &part.document;
            let is_same = changes.is_empty();
            texts.push(if is_same {
                document.text.clone()
            } else {
                edit::apply(document, &changes)?
            });
        }
        self.with_texts(&texts)
    }

    /// The configuration in which the field `copy` repeats `original`, as an alias where that is
    /// possible.
    pub(crate) fn repeating(
        &self,
        original: &Node<'_>,
        copy: &Node<'_>,
    ) -> Result<Self, InputError> {
        if self.yaml.is_written_once(original.path(), copy.path()) {
            return Ok(self.clone());
        }
        let equal = self.changed(&[Change::set(copy.path(), original.value().clone())])?;

        let ((index, original), (of_copy, copy)) = (part_of(original.path()), part_of(copy.path()));
        let mut texts = equal.texts();
        if index == of_copy
            && let Some(text) = texts.get_mut(index)
            && let Some(with_alias) = edit::with_alias(text, original, copy)
        {
            *text = with_alias;
        }
        equal.with_texts(&texts)
    }

    fn texts(&self) -> Vec<String> {
        self.parts.iter().map(|FilePart { part, .. }| part.document.text.clone()).collect()
    }

    /// The pieces of `wanted` that this configuration spells in another way. Both have the same
    /// value.
    pub(crate) fn spellings(&self, wanted: &Self) -> Vec<Spelling> {
        let mut all = Vec::new();
        for (index, (own, wanted)) in self.parts.iter().zip(&wanted.parts).enumerate() {
            for mut spelling in edit::spellings(&own.part.document.text, &wanted.part.document.text)
            {
                // Part 0 is the root of the joined value, and part 1 is at `files[0]`.
                if let Some(file) = index.checked_sub(1) {
                    spelling.steps.splice(..0, [Step::Field(FILES.to_owned()), Step::Item(file)]);
                }
                all.push(spelling);
            }
        }
        all
    }

    /// The configuration with those of the spellings that change no value.
    pub(crate) fn respelled(&self, spellings: Vec<Spelling>) -> Result<Self, InputError> {
        let mut texts = self.texts();
        for Spelling { steps, text } in spellings {
            let (index, steps) = match &steps[..] {
                [Step::Field(name), Step::Item(file), rest @ ..] if name == FILES => {
                    (file.saturating_add(1), rest)
                }
                all => (0, all),
            };
            let spelling = Spelling { steps: steps.to_vec(), text };
            if let Some(new) = texts.get(index).and_then(|old| edit::respell(old, &spelling)) {
                texts[index] = new;
            }
        }
        self.with_texts(&texts)
    }

    /// Writes one new text for each part back into its file, and parses the files again.
    fn with_texts(&self, texts: &[String]) -> Result<Self, InputError> {
        let mut changed: Vec<_> = self.parts.iter().zip(texts).collect();
        changed.retain(|(FilePart { part, .. }, text)| part.document.text != **text);
        if changed.is_empty() {
            return Ok(self.clone());
        }
        // From the end of each file, so that the earlier ranges stay right.
        changed.sort_by_key(|(FilePart { part, .. }, _)| std::cmp::Reverse(part.range.start));

        let mut files = self.files.clone();
        for (FilePart { file, part }, text) in changed {
            files[*file].text.replace_range(part.range.clone(), &part.wrap(text));
        }
        Self::of_files(files)
    }
}

/// The index of the part that a path leads into, and the path within that part. The bootstrap is
/// part 0, so `files[0].resources` gives `(1, "resources")`.
fn part_of(path: &str) -> (usize, &str) {
    if let Some(rest) = path.strip_prefix(FILES)
        && let Some(rest) = rest.strip_prefix('[')
        && let Some((index, within)) = rest.split_once(']')
        && let Ok(index) = index.parse::<usize>()
    {
        return (index.saturating_add(1), within.trim_start_matches('.'));
    }
    (0, path)
}

/// Leaves out the entries of a ConfigMap that Envoy does not load, such as `lds-old.yaml`.
fn without_unused(mut found: Vec<(FilePart, Yaml)>) -> Vec<(FilePart, Yaml)> {
    let has_bootstrap = found.first().is_some_and(|(first, _)| first.part.kind == Kind::Bootstrap);
    if found.len() == 1 || !has_bootstrap {
        return found;
    }

    let texts: Vec<String> = found.iter().map(|(_, yaml)| yaml.value.to_string()).collect();
    // An entry is loaded if some part has a string that is its name, or a path that ends in it.
    let is_loaded = |key: &String| {
        let paths = [format!("/{key}\""), format!("\"{key}\"")];
        texts.iter().any(|text| paths.iter().any(|path| text.contains(path)))
    };
    found.retain(|(FilePart { part, .. }, _)| {
        part.kind != Kind::Resources || part.key.as_ref().is_none_or(is_loaded)
    });
    found
}

fn several(first: &Part, second: &Part) -> InputError {
    let reason = format!(
        "this is a second configuration of Envoy, after the one at {}:{}. Put each into a file of \
         its own, and pass one at a time",
        first.document.name, first.line
    );
    let line = Some(second.line as u64);
    InputError { line, ..InputError::whole(&second.document.name, reason) }
}
