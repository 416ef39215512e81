//! `cargo xtask record`: writes the folder of a release in `tests/released`, and keeps only the stored data of the others.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{fs, io};

use crate::command::{output, workspace};
use crate::{Outcome, fail, test};

/// The arguments of each `cargo xtask test`. The first two compare with the recording that the last two replace.
const STEPS: [&str; 4] = [
    "--test compatibility what_a_release_offered",
    "--test behaviour what_a_release_did",
    "--test compatibility record_the_names -- --ignored",
    "--test behaviour record_the_behaviour_and_the_stores -- --ignored",
];

/// What only the last release's folder has. All else there is stored data, which stays.
const ONLY_IN_LAST_RELEASE: [&str; 4] =
    ["names", "behaviour", "manual-exceptions.txt", "fleet-exceptions.txt"];

/// Tells the [`STEPS`] where to write. The folder's name is the version.
const FOLDER_VARIABLE: &str = "LATCHKEY_RECORDING";

/// The file of a recording that names its commit.
pub(crate) const COMMIT_FILE: &str = "commit.txt";

/// In `tests/released`, so that one rename moves a whole recording into its place. No test reads it.
const UNFINISHED: &str = ".unfinished";

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    let version = match arguments {
        [version] if version_numbers(version).is_some() => version,
        _ => return Err(fail!("`record` needs a version, as in `cargo xtask record 1.2.0`")),
    };
    let commit = output(Command::new("git").current_dir(workspace()?).args(["rev-parse", "HEAD"]))
        .ok_or_else(|| {
            fail!("cannot read the commit. Record a release in a clone, with git installed")
        })?;
    record(&workspace()?.join("tests/released"), version, |folder| {
        fs::write(folder.join(COMMIT_FILE), &commit)
            .map_err(|error| fail!("cannot write {COMMIT_FILE}: {error}"))?;

        for step in STEPS {
            let arguments: Vec<_> = step.split(' ').map(str::to_owned).collect();
            let code = test::run(&arguments, &[(FOLDER_VARIABLE, folder.display().to_string())])?;
            if code != ExitCode::SUCCESS {
                return Ok(code);
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn version_numbers(text: &str) -> Option<[u32; 3]> {
    let numbers: Result<Vec<u32>, _> = text.split('.').map(str::parse).collect();
    numbers.ok()?.try_into().ok()
}

/// The folder in `released` with the highest version.
pub(crate) fn last_release(released: &Path) -> Outcome<PathBuf> {
    let folders = fs::read_dir(released).into_iter().flatten().flatten().map(|entry| entry.path());
    let last = folders.filter_map(|folder| Some((version_of(&folder)?, folder))).max();
    last.map(|(_, folder)| folder).ok_or_else(|| fail!("{} has no release", released.display()))
}

fn version_of(folder: &Path) -> Option<[u32; 3]> {
    version_numbers(folder.file_name()?.to_str()?)
}

fn keep_only_stored_data(release: &Path) -> io::Result<()> {
    for path in ONLY_IN_LAST_RELEASE.map(|name| release.join(name)) {
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else if path.exists() {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Lets `write` fill a folder, and keeps that folder only if `write` succeeds.
fn record(
    released: &Path,
    version: &str,
    write: impl FnOnce(&Path) -> Outcome<ExitCode>,
) -> Outcome<ExitCode> {
    let (finished, unfinished) = (released.join(version), released.join(UNFINISHED));
    let previous = last_release(released)?;
    if version_of(&finished) <= version_of(&previous) {
        return Err(fail!("{} is recorded already. Pass a later version", previous.display()));
    }

    let unwritable = |error| fail!("cannot write to {}: {error}", released.display());
    // A run that was killed has left its files.
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(unwritable)?;
    }
    let folder = unfinished.join(version);
    fs::create_dir_all(&folder).map_err(unwritable)?;
    let written = write(&folder);
    if written.as_ref().is_ok_and(|code| *code == ExitCode::SUCCESS) {
        fs::rename(&folder, &finished).map_err(unwritable)?;
        keep_only_stored_data(&previous).map_err(unwritable)?;
        eprintln!("xtask: recorded {}", finished.display());
    } else {
        eprintln!("xtask: nothing is recorded");
    }
    fs::remove_dir_all(&unfinished).map_err(unwritable)?;
    written
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::process::ExitCode;

    use super::{record, version_numbers};
    use crate::fail;

    #[test]
    fn only_a_whole_recording_replaces_the_previous_one_and_stored_data_stays() {
        let released = std::env::temp_dir().join(format!("xtask-record-{}", std::process::id()));
        let replaced = ["names/names.txt", "behaviour/exceptions.txt", "manual-exceptions.txt"];
        let stored = ["sqlite.sql", "tokens.json", "installations/redis/files.json"];
        let in_previous = |name: &str| released.join("1.9.0").join(name);
        for file in [replaced, stored].concat().into_iter().map(in_previous) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "recorded").unwrap();
        }
        let record_with = |version, outcome| {
            record(&released, version, |folder: &Path| {
                fs::write(folder.join("redis.txt"), "recorded").unwrap();
                outcome
            })
        };
        let folders = || fs::read_dir(&released).unwrap().count();

        assert_eq!(record_with("1.10.0", Ok(ExitCode::FAILURE)).unwrap(), ExitCode::FAILURE);
        assert!(record_with("1.10.0", Err(fail!("interrupted"))).is_err());
        for version in ["1.8.0", "1.9.0"] {
            assert!(record_with(version, Ok(ExitCode::SUCCESS)).is_err(), "{version}");
        }
        assert_eq!(folders(), 1);
        assert!(replaced.iter().all(|name| in_previous(name).exists()));

        assert_eq!(record_with("1.10.0", Ok(ExitCode::SUCCESS)).unwrap(), ExitCode::SUCCESS);
        assert_eq!(folders(), 2);
        assert!(released.join("1.10.0/redis.txt").exists());
        assert!(!replaced.iter().any(|name| in_previous(name).exists()));
        assert!(stored.iter().all(|name| in_previous(name).exists()));
        fs::remove_dir_all(&released).unwrap();
    }

    #[test]
    fn a_version_has_three_numbers() {
        assert_eq!(version_numbers("1.10.0"), Some([1, 10, 0]));
        for other in ["1.4", "v1.4.0", "1..4", "../1.4", ""] {
            assert_eq!(version_numbers(other), None, "{other}");
        }
    }
}
