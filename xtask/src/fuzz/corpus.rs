//! The repository has one text file of seeds per target, and libFuzzer needs a file per seed.
//!
//! Each line is a seed in hex. It can have a comment after `#`.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

/// Replaces the content of `folder` with the seeds in `file`.
pub(super) fn unpack(file: &Path, folder: &Path) -> io::Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    for (line, text) in (1..).zip(fs::read_to_string(file)?.lines()) {
        let invalid = || io::Error::other(format!("line {line} is not hex"));
        fs::write(folder.join(format!("line-{line}")), decode(text).ok_or_else(invalid)?)?;
    }
    Ok(())
}

/// Appends the new seeds in `folder` to `file`, and returns their number.
pub(super) fn pack(folder: &Path, file: &Path) -> io::Result<usize> {
    let text = fs::read_to_string(file)?;
    let known: BTreeSet<_> = text.lines().filter_map(decode).collect();
    let found = fs::read_dir(folder)?.map(|entry| fs::read(entry?.path()));
    let found: BTreeSet<_> = found.collect::<io::Result<_>>()?;
    let new: Vec<_> = found.difference(&known).map(|seed| encode(seed)).collect();
    let lines = text.lines().chain(new.iter().map(String::as_str));
    fs::write(file, lines.flat_map(|line| [line, "\n"]).collect::<String>())?;
    Ok(new.len())
}

fn encode(seed: &[u8]) -> String {
    seed.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn decode(line: &str) -> Option<Vec<u8>> {
    let hex = line.split('#').next()?.trim();
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packing_adds_only_new_seeds_and_keeps_comments() {
        let root = std::env::temp_dir().join(format!("latchkey-corpus-{}", std::process::id()));
        let (file, folder) = (root.join("key.txt"), root.join("seeds"));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("stale"), "from an earlier run").unwrap();
        fs::write(&file, "ff0a # a name\n00").unwrap();
        unpack(&file, &folder).unwrap();
        assert_eq!(fs::read(folder.join("line-1")).unwrap(), b"\xff\n");

        fs::write(folder.join("found"), b"\x01a").unwrap();
        assert_eq!(pack(&folder, &file).unwrap(), 1);
        assert_eq!(fs::read_to_string(&file).unwrap(), "ff0a # a name\n00\n0161\n");

        fs::write(&file, "00\nabc\n").unwrap();
        assert_eq!(unpack(&file, &folder).unwrap_err().to_string(), "line 2 is not hex");
        fs::remove_dir_all(root).unwrap();
    }
}
