//! `latchkey.env`: a gateway's secrets and token, for shells, systemd and Docker.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use latchkey_core::hex;

use crate::output::print_aside;

pub(crate) const FILE: &str = "latchkey.env";

/// The values of `names` in the file at `path`. Adds random ones for missing names, and never
/// changes a value, because stored keys need their secret.
pub(crate) fn keep(path: &Path, names: &[String]) -> io::Result<Vec<String>> {
    let mut file =
        OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    hide_from_git(path);
    file.lock()?;

    let mut text = String::new();
    file.read_to_string(&mut text)?;
    let old_length = text.len();
    for name in names {
        if value(&text, name).is_none() {
            let mut random = [0; 32];
            getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
            let start = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
            text += &format!("{start}{name}={}\n", hex::encode(&random));
        }
    }

    file.write_all(&text.as_bytes()[old_length..])?;
    file.sync_all()?;
    Ok(names.iter().filter_map(|name| value(&text, name)).map(str::to_owned).collect())
}

/// Lists a file with secrets in the `.gitignore` next to it, because its folder may become a
/// repository.
pub(crate) fn hide_from_git(file: &Path) {
    let list = file.with_file_name(".gitignore");
    let entry = format!("/{}", file.file_name().unwrap_or_default().display());
    let text = String::from_utf8_lossy(&std::fs::read(&list).unwrap_or_default()).into_owned();
    // A package must be able to remove its folder in /etc.
    if file.starts_with("/etc") || text.lines().any(|line| line == entry) {
        return;
    }

    let start = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    let opened = OpenOptions::new().append(true).create(true).open(&list);
    if let Err(error) = opened.and_then(|mut opened| writeln!(opened, "{start}{entry}")) {
        print_aside(&format!("latchkey: cannot add {entry} to {}: {error}\n", list.display()));
    }
}

/// The values of `names` in `file`, if it has them all.
pub(crate) fn read(file: &Path, names: &[String]) -> Option<Vec<String>> {
    let text = std::fs::read_to_string(file).ok()?;
    names.iter().map(|name| value(&text, name).map(str::to_owned)).collect()
}

pub(crate) fn value<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    assignments(text).rfind(|(other, _)| *other == name).map(|(_, value)| value)
}

/// All variables in `text`. As in a shell, a variable's last line counts.
pub(crate) fn all(text: &str) -> BTreeMap<String, String> {
    assignments(text).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(crate) fn assignments(text: &str) -> impl DoubleEndedIterator<Item = (&str, &str)> {
    text.trim_start_matches('\u{feff}').lines().filter_map(assignment)
}

/// The name and the value in a line such as `export NAME='value' # comment`.
fn assignment(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.split_once('=')?;
    let name = name.trim().trim_start_matches("export ");
    let value = rest.split(" #").next()?.trim().trim_matches(['"', '\'']);
    Some((name, value))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_secret_survives_however_the_file_was_edited() {
        for text in
            ["A=s", "export A=s\n", "\u{feff}A=s\r\n", "A=\"s\" # mine\n", "A=old\n A='s' \n# A=x"]
        {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let keep = || super::keep(file.path(), &["A", "B"].map(str::to_owned)).unwrap();
            let values = keep();
            assert_eq!((values[0].as_str(), values[1].len()), ("s", 64), "{text:?}");
            assert_eq!(keep(), values);
        }
    }
}
