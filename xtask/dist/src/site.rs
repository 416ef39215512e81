//! The manual's site, which `cargo xtask docs` has built.

use std::path::Path;

use latchkey::manual::{ManualFiles, append};

use crate::archive::{Tree, gzip};

/// The server sends a larger script compressed. That is the index for search.
const PLAIN_SCRIPT_BYTES_MAX: usize = 256 * 1024;

/// Puts the site into the program, which then shows it at `/docs`.
pub(crate) fn add_to(program: &mut Vec<u8>, site: &Path) -> anyhow::Result<()> {
    let mut files = ManualFiles::new();
    for (name, bytes) in Tree::read(site)?.into_files() {
        if name.ends_with(".js") && bytes.len() > PLAIN_SCRIPT_BYTES_MAX {
            files.insert(format!("{name}.gz"), gzip(&bytes)?);
        } else {
            files.insert(name, bytes);
        }
    }
    Ok(append(program, &files)?)
}
