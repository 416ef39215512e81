//! Lints the Python files, shell files and workflows: ruff, mypy, shellcheck and actionlint.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::{Led, target, workspace};
use crate::{Outcome, fail, tools};

/// The files that are older than these lints.
const UNLINTED: &str = include_str!("../unlinted.txt");

/// Folders with what others wrote. Cargo's and the linters' folders have a `CACHEDIR.TAG`.
const FOREIGN_FOLDERS: [&str; 3] = [".git", "node_modules", "target"];
const FOREIGN_MARKS: [&str; 2] = ["CACHEDIR.TAG", "pyvenv.cfg"];

/// Enough of a file for a first line such as `#!/usr/bin/env bash`.
const FIRST_LINE_BYTES: u64 = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Language {
    Python,
    Shell,
    Workflow,
}

/// Runs the linters, which print their findings. Returns the names of those that found something.
pub(crate) fn lint() -> Outcome<Vec<&'static str>> {
    let (workspace, target) = (workspace()?, target()?);
    let mut scripts = Vec::new();
    find(&workspace, Path::new(""), &mut scripts)
        .map_err(|error| fail!("cannot list the scripts in {}: {error}", workspace.display()))?;
    scripts.sort_by(|(one, _), (other, _)| one.cmp(other));
    let files_in = |wanted| -> Vec<&PathBuf> {
        scripts.iter().filter(|(_, language)| *language == wanted).map(|(file, _)| file).collect()
    };
    let (python, shell) = (files_in(Language::Python), files_in(Language::Shell));
    let passes = |command: &mut Command| {
        Outcome::Ok(Led::start(command.current_dir(&workspace))?.wait()?.success())
    };

    let mut failed = Vec::new();
    let mut ruff = Command::new(tools::ruff()?);
    if !python.is_empty() && !passes(ruff.args(["check", "--quiet", "--no-cache"]).args(&python))? {
        failed.push("ruff");
    }
    if !shell.is_empty() && !passes(Command::new(tools::shellcheck()?).args(&shell))? {
        failed.push("shellcheck");
    }
    let workflows = files_in(Language::Workflow);
    if !workflows.is_empty() {
        let mut actionlint = Command::new(tools::actionlint()?);
        if !passes(actionlint.arg("-shellcheck").arg(tools::shellcheck()?).args(&workflows))? {
            failed.push("actionlint");
        }
    }
    // One by one, because mypy rejects two files with the same name.
    for file in python.iter().filter(|file| !is_test(file)) {
        let mut mypy = Command::new(tools::mypy()?);
        mypy.args(["--no-error-summary", "--cache-dir"]).arg(target.join("mypy")).arg(file);
        if !passes(&mut mypy)? && !failed.contains(&"mypy") {
            failed.push("mypy");
        }
    }
    eprintln!(
        "xtask: linted {} Python files, {} shell files and {} workflows",
        python.len(),
        shell.len(),
        workflows.len()
    );
    Ok(failed)
}

/// Adds the scripts below `folder`, as paths from `root`. It asks no git, so new files count too.
fn find(root: &Path, folder: &Path, found: &mut Vec<(PathBuf, Language)>) -> std::io::Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let (path, kind) = (folder.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() {
            if !is_foreign(&entry.path()) {
                find(root, &path, found)?;
            }
        } else if kind.is_file() && !UNLINTED.lines().any(|line| Path::new(line) == path) {
            let mut start = Vec::new();
            File::open(entry.path())?.take(FIRST_LINE_BYTES).read_to_end(&mut start)?;
            let language = language(&path, &String::from_utf8_lossy(&start));
            found.extend(language.map(|language| (path, language)));
        }
    }
    Ok(())
}

pub(crate) fn is_foreign(folder: &Path) -> bool {
    FOREIGN_FOLDERS.iter().any(|name| folder.ends_with(name))
        || FOREIGN_MARKS.iter().any(|mark| folder.join(mark).exists())
}

/// Whether the linters may read this file. Without an extension, only its first line could tell.
pub(crate) fn may_be_script(path: &Path) -> bool {
    path.extension().is_none() || language(path, "").is_some()
}

/// The extension decides, or else the interpreter in the first line.
fn language(path: &Path, start: &str) -> Option<Language> {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("py" | "pyi") => return Some(Language::Python),
        Some("sh" | "bash") => return Some(Language::Shell),
        Some("yml" | "yaml") if path.starts_with(".github/workflows") => {
            return Some(Language::Workflow);
        }
        _ => {}
    }
    let interpreter = start.lines().next()?.strip_prefix("#!")?;
    interpreter.split([' ', '/']).find_map(|word| match word {
        "sh" | "bash" | "dash" | "ksh" => Some(Language::Shell),
        _ => word.starts_with("python").then_some(Language::Python),
    })
}

/// Tests need no type annotations. What users copy does, in whatever folder it is.
fn is_test(file: &Path) -> bool {
    let is_copied = file.starts_with("docs") || file.starts_with("deploy");
    !is_copied && file.iter().any(|folder| folder == "tests")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Language, is_test, language};

    #[test]
    fn a_script_is_known_by_its_extension_or_its_first_line() {
        for (file, start, expected) in [
            ("pay.py", "", Some(Language::Python)),
            ("start.sh", "", Some(Language::Shell)),
            (".ci/run", "#!/usr/bin/env bash\nset -e", Some(Language::Shell)),
            ("postinst", "#!/bin/sh -e", Some(Language::Shell)),
            ("settle", "#!/usr/bin/python3", Some(Language::Python)),
            (".github/workflows/ci.yml", "", Some(Language::Workflow)),
            ("deploy/envoy.yaml", "", None),
            ("lib.rs", "#![no_std]", None),
            ("notes", "Run it with\n#!/bin/sh", None),
        ] {
            assert_eq!(language(Path::new(file), start), expected, "{file}");
        }
    }

    #[test]
    fn only_tests_need_no_annotations() {
        assert!(is_test(Path::new("latchkey/tests/deploy/run.py")));
        for file in ["docs/examples/tests/pay.py", "deploy/hook.py", "xtask/src/tools/conda.py"] {
            assert!(!is_test(Path::new(file)), "{file}");
        }
    }
}
