//! `cargo xtask record`: writes the folder of a release in `tests/released`.

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use crate::command::{self, output, workspace};
use crate::{Outcome, fail, test};

/// The programs and tests that write a recording. The quick one is first, so that its failure costs no time.
const STEPS: [(&str, &str); 2] =
    [("compatibility", "record_the_names"), ("behaviour", "record_the_behaviour_and_the_stores")];

/// Lists the public items of our crates, and fails if a released one is gone.
const PUBLIC_ITEMS: &str = "tests/released/recorder/public_items.py";

/// Tells the [`STEPS`] where to write. The folder's name is the version.
const FOLDER_VARIABLE: &str = "LATCHKEY_RECORDING";

/// The file of a recording that names its commit.
pub(crate) const COMMIT_FILE: &str = "commit.txt";

/// In `tests/released`, so that one rename moves a whole recording into its place. No test reads it.
const UNFINISHED: &str = ".unfinished";

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    let version = match arguments {
        [version] if is_version(version) => version,
        _ => return Err(fail!("`record` needs a version, as in `cargo xtask record 0.4.0`")),
    };
    let commit = output(Command::new("git").current_dir(workspace()?).args(["rev-parse", "HEAD"]))
        .ok_or_else(|| {
            fail!("cannot read the commit. Record a release in a clone, with git installed")
        })?;
    record(&workspace()?.join("tests/released"), version, |folder| {
        fs::write(folder.join(COMMIT_FILE), &commit)
            .map_err(|error| fail!("cannot write {COMMIT_FILE}: {error}"))?;

        let mut python = Command::new("python3");
        python.current_dir(workspace()?).args(["-B", PUBLIC_ITEMS, "--record"]).arg(folder);
        command::run(&mut python, "record the public items")?;

        for (program, step) in STEPS {
            let arguments = ["--test", program, step, "--", "--ignored"].map(str::to_owned);
            let code = test::run(&arguments, &[(FOLDER_VARIABLE, folder.display().to_string())])?;
            if code != ExitCode::SUCCESS {
                return Ok(code);
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn is_version(text: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    text.split('.').count() == 3 && text.split('.').all(is_number)
}

/// Lets `write` fill a folder, and keeps that folder only if `write` succeeds.
fn record(
    released: &Path,
    version: &str,
    write: impl FnOnce(&Path) -> Outcome<ExitCode>,
) -> Outcome<ExitCode> {
    let (finished, unfinished) = (released.join(version), released.join(UNFINISHED));
    if finished.exists() {
        return Err(fail!("{version} is recorded already, and a recording never changes"));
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

    use super::{is_version, record};
    use crate::fail;

    #[test]
    fn only_a_whole_recording_leaves_a_folder() {
        let released = std::env::temp_dir().join(format!("xtask-record-{}", std::process::id()));
        let record_with = |outcome| {
            record(&released, "0.4.0", |folder: &Path| {
                fs::write(folder.join("names.txt"), "metric").unwrap();
                outcome
            })
        };
        let folders = || fs::read_dir(&released).unwrap().count();
        assert_eq!(record_with(Ok(ExitCode::FAILURE)).unwrap(), ExitCode::FAILURE);
        assert!(record_with(Err(fail!("interrupted"))).is_err());
        assert_eq!(folders(), 0);
        assert_eq!(record_with(Ok(ExitCode::SUCCESS)).unwrap(), ExitCode::SUCCESS);
        assert_eq!(folders(), 1);
        assert!(released.join("0.4.0/names.txt").exists());
        assert!(record_with(Ok(ExitCode::SUCCESS)).is_err(), "a recording was replaced");
        fs::remove_dir_all(&released).unwrap();
    }

    #[test]
    fn a_version_has_three_numbers() {
        assert!(is_version("0.10.0"));
        for other in ["0.4", "v0.4.0", "0..4", "../0.4", ""] {
            assert!(!is_version(other), "{other}");
        }
    }
}
