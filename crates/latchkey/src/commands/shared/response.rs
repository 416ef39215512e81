//! Reads `--body-file` and `--header`, with which you supply the response that retries get, as in
//! `keys resolve`.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use latchkey_api::keys::HeaderLine;

use super::failure::Failure;

/// The longest body that is sent, in bytes. The server takes less.
const BODY_BYTES_MAX: u64 = 2 << 20;

pub(crate) fn read_body_file(path: &Path) -> Result<String, Failure> {
    read_text_file("--body-file", path)
}

/// Reads the file that `flag` names.
pub(crate) fn read_text_file(flag: &str, path: &Path) -> Result<String, Failure> {
    let wrong = |why: String| Failure::Usage(format!("{flag} {}: {why}.", path.display()));
    let mut body = String::new();
    let read = File::open(path)
        .and_then(|file| file.take(BODY_BYTES_MAX + 1).read_to_string(&mut body))
        .map_err(|why| wrong(why.to_string()))?;
    if read as u64 > BODY_BYTES_MAX {
        return Err(wrong("the file is too large".to_owned()));
    }
    Ok(body)
}

pub(crate) fn header_line(line: &str) -> Result<HeaderLine, String> {
    match line.split_once(':') {
        Some((name, value)) if !name.trim().is_empty() => Ok(HeaderLine {
            name: name.trim().to_ascii_lowercase(),
            value: value.trim().to_owned(),
        }),
        Some(_) | None => Err("write it as 'name: value'".to_owned()),
    }
}
