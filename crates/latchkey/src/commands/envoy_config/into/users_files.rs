//! Reads, compares and replaces the user's files: Envoy's main file, and the files from which it
//! loads listeners, clusters or routes.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, iter, ptr};

use latchkey_envoy_files::{Document, FOLDER, read_resources};
use similar::TextDiff;

use crate::commands::envoy_config::files::file_of_output;
use crate::commands::shared::replace::{create_like, overwrite, replace};
use crate::environment::hide_from_git;

/// After this time, a diff is still right but may be longer than needed.
const DIFF_TIMEOUT: Duration = Duration::from_secs(5);

/// The user's files, before and after a change.
pub(super) struct UsersFiles {
    pub(super) main: UsersFile,
    pub(super) resources: Vec<UsersFile>,
}

pub(super) struct UsersFile {
    pub(super) path: PathBuf,
    pub(super) old: Document,
    pub(super) new: String,
}

// === impl UsersFiles ===

impl UsersFiles {
    /// Reads the file at `path` and its resources. They are unchanged until [`Self::update`].
    pub(super) fn read(
        path: &Path,
        resource_paths: &[PathBuf],
        will_write: bool,
    ) -> Result<Self, String> {
        let main = read_main_file(path, will_write)?;
        let resources =
            read_resources(path, &main, resource_paths).map_err(|error| error.to_string())?;

        Ok(Self {
            main: UsersFile::new(path.to_owned(), main),
            resources: resources.into_iter().map(|(path, old)| UsersFile::new(path, old)).collect(),
        })
    }

    pub(super) fn old_resources(&self) -> Vec<Document> {
        self.resources.iter().map(|file| file.old.clone()).collect()
    }

    /// Takes the new texts, and writes nothing yet.
    pub(super) fn update(&mut self, main: &str, resources: &[Document]) {
        main.clone_into(&mut self.main.new);
        for (file, new) in self.resources.iter_mut().zip(resources) {
            file.new.clone_from(&new.text);
        }
    }

    /// Takes the files for our folder. Those that do not exist yet count as empty.
    pub(super) fn update_folder(&mut self, filter_files: Vec<Document>) {
        for Document { name, text } in filter_files {
            let path = self.main.path.with_file_name(FOLDER).join(name);
            if self.resources.iter().all(|file| file.path != path) {
                let old = fs::read_to_string(&path).unwrap_or_default();
                let old = Document { name: path.display().to_string(), text: old };
                self.resources.push(UsersFile::new(path.clone(), old));
            }
            for file in self.resources.iter_mut().filter(|file| file.path == path) {
                file.new.clone_from(&text);
            }
        }
    }

    pub(super) fn is_changed(&self) -> bool {
        self.all().any(UsersFile::is_changed)
    }

    /// The changed files of resources that the user has written.
    pub(super) fn changed_resources(&self) -> impl Iterator<Item = &UsersFile> {
        self.resources.iter().filter(|file| file.is_changed() && !self.is_in_our_folder(file))
    }

    pub(super) fn has_changed_folder(&self) -> bool {
        self.resources.iter().any(|file| file.is_changed() && self.is_in_our_folder(file))
    }

    fn is_in_our_folder(&self, file: &UsersFile) -> bool {
        file.path.parent() == Some(&self.main.path.with_file_name(FOLDER))
    }

    /// Whether any file had `text` before the change.
    pub(super) fn mentioned(&self, text: &str) -> bool {
        self.all().any(|file| file.old.text.contains(text))
    }

    /// The folder of the main file.
    pub(super) fn folder(&self) -> PathBuf {
        self.main.path.parent().unwrap_or_else(|| Path::new(".")).to_owned()
    }

    /// A unified diff, which `patch -p0` applies. It is empty if nothing changes.
    pub(super) fn diff(&self) -> String {
        self.all().map(UsersFile::diff).collect()
    }

    /// Changes all files or none, and returns notes for the user. The main file comes last, because
    /// only it can be replaced in one step.
    pub(super) fn write(&self) -> Result<Vec<String>, String> {
        let mut notes = Vec::new();
        let mut written = Vec::new();

        // Nothing loads a new file until the main one names it, so it can stay after an error.
        let changed = self.all().rev().filter(|file| file.is_changed());
        let (new_files, old_files): (Vec<_>, Vec<_>) =
            changed.partition(|file| !file.path.exists());
        let folder = self.main.path.with_file_name(FOLDER);
        for UsersFile { path, new, .. } in &new_files {
            let result = create_like(path, new, &self.main.path);
            result.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
        if !new_files.is_empty() {
            let (folder, main) = (folder.display(), &self.main.old.name);
            notes.push(format!(
                "wrote files to the folder {folder}. Deploy it together with {main}"
            ));
        }

        for file in old_files {
            let UsersFile { path, old, new } = file;
            let is_main = ptr::eq(file, &self.main);
            let result = if is_main {
                replace(path, &old.text, new)
            } else {
                overwrite(path, &old.text, new)
            };
            let backup = match result {
                Ok(backup) => backup,
                Err(error) => {
                    let advice = self.roll_back(&written);
                    return Err(format!("cannot replace {}: {error}. {advice}", old.name));
                }
            };

            // Envoy's file can have API keys.
            hide_from_git(&backup);
            notes.push(format!("changed {}. The old file is {}", old.name, backup.display()));
            written.push(file);
        }
        Ok(notes)
    }

    /// Restores the `written` files, and returns what the user can do next.
    fn roll_back(&self, written: &[&UsersFile]) -> String {
        for file in written {
            if fs::write(&file.path, &file.old.text).is_err() {
                return format!("Restore {} from its copy, which ends with .bak", file.old.name);
            }
        }

        if self.resources.is_empty() {
            "Leave out --write to print the new file".to_owned()
        } else {
            "Use --diff to see the changes".to_owned()
        }
    }

    fn all(&self) -> impl DoubleEndedIterator<Item = &UsersFile> {
        iter::once(&self.main).chain(&self.resources)
    }
}

// === impl UsersFile ===

impl UsersFile {
    fn new(path: PathBuf, old: Document) -> Self {
        Self { path, new: old.text.clone(), old }
    }

    pub(super) fn is_changed(&self) -> bool {
        self.new != self.old.text
    }

    fn diff(&self) -> String {
        let Document { name, text } = &self.old;
        let lines = TextDiff::configure()
            .timeout(DIFF_TIMEOUT)
            .diff_lines(text.as_str(), self.new.as_str());
        lines.unified_diff().header(name, name).to_string()
    }
}

fn read_main_file(path: &Path, will_write: bool) -> Result<Document, String> {
    let is_stdin = path == Path::new("-");
    let read = if is_stdin { Document::read_envoy(path) } else { Document::read(path) };
    let document = read.map_err(|error| error.to_string())?;
    let name = &document.name;
    let is_file = !is_stdin && path.is_file();

    if document.text.trim().is_empty() {
        return Err(if is_file {
            format!(
                "{name} is empty. If you ran this with `> {name}`, your shell emptied the file \
                 before Latchkey started. Restore it from version control or a backup, and use \
                 --write instead"
            )
        } else {
            format!("{name} is empty. Pass Envoy's configuration")
        });
    }
    if is_file && is_stdout(path) {
        return Err(format!("the output would be added to {name} itself. Use --write instead"));
    }
    if will_write && !is_file {
        return Err(format!("--write cannot replace {name}. Pass a file, or leave out --write"));
    }

    Ok(document)
}

/// Whether the shell has redirected our output to the file at `path`.
fn is_stdout(path: &Path) -> bool {
    file_of_output().is_some_and(|output| fs::canonicalize(path).ok() == Some(output))
}
