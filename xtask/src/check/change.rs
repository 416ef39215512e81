//! Asks git which files have changed, and which sources read a changed page.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::output;
use crate::{Outcome, fail};

/// A changed file. All paths start at the repository's root.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ChangedFile {
    /// Any Markdown file, or any file in `docs/`, with the sources that name it.
    Page {
        path: PathBuf,
        readers: Vec<PathBuf>,
    },
    Other(PathBuf),
}

/// All files that differ from the commit at which the checkout has left `base`, and all new files.
pub(super) fn files_since(root: &Path, base: &str) -> Outcome<Vec<ChangedFile>> {
    // A moved file changes its old crate too, so it must appear under both names.
    let changed =
        git(root, &["diff", "-z", "--name-only", "--no-renames", "--merge-base", base, "--"]);
    let new = git(root, &["ls-files", "-z", "--others", "--exclude-standard"]);
    let (changed, new) = changed.zip(new).ok_or_else(|| {
        fail!("git cannot compare this folder with `{base}`. Name another revision, such as HEAD")
    })?;
    Ok(changed.into_iter().chain(new).map(|path| classify(root, path)).collect())
}

fn classify(root: &Path, path: PathBuf) -> ChangedFile {
    let is_page = path.starts_with("docs") || path.extension().is_some_and(|it| it == "md");
    if !is_page {
        return ChangedFile::Other(path);
    }

    // A source that reads a page has a string that ends with its name, as in `include_str!`.
    let end_of_string = format!("{}\"", path.file_name().unwrap_or_default().display());
    let search = ["grep", "-z", "-l", "--untracked", "-F", "-e", &end_of_string, "*.rs", "*.py"];
    // git fails if it finds nothing.
    let readers = git(root, &search).unwrap_or_default();
    ChangedFile::Page { path, readers }
}

/// The paths that git prints, or `None` if it fails.
fn git(root: &Path, arguments: &[&str]) -> Option<Vec<PathBuf>> {
    let printed = output(Command::new("git").current_dir(root).args(arguments))?;
    Some(printed.split_terminator('\0').map(PathBuf::from).collect())
}
