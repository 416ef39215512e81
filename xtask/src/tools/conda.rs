//! Downloads from conda-forge.

use std::path::PathBuf;
use std::process::Command;

use super::HAS_DOWNLOADS;
use super::folder::{filled, pins, step, write};
use super::python::{self, PYTHON};
use crate::{Outcome, fail};

/// The `program` in the packages of `NAME.conda.txt`.
pub(super) fn program(name: &str, program: &str) -> Outcome<PathBuf> {
    if !HAS_DOWNLOADS {
        return Err(fail!(
            "no suitable {name} is on the path, and its download is only pinned for Linux on x86_64. \
             Install the version that xtask/pins/{name}.conda.txt names"
        ));
    }
    let pins = pins(&format!("{name}.conda.txt"))?;
    let folder = filled(name, "conda-forge", &pins, |folder| {
        let file = folder.join("packages.txt");
        write(&file, &pins)?;
        let mut python = Command::new(PYTHON);
        python.env("PYTHONPATH", python::modules("rattler")?).current_dir(folder);
        python.args(["-c", include_str!("conda.py")]).arg(file).arg(folder);
        step(&mut python, &format!("install {name} from conda-forge"))
    })?;
    Ok(folder.join(program))
}
