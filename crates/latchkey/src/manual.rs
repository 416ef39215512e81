//! The manual's site, which a packaged program has at the end of its own file.
//!
//! `cargo xtask dist` appends the site to the finished program. So no build needs mdBook, and a
//! change of a page compiles nothing. Linux does not look at what follows a program.
//!
//! Each file is its name, a line break, its length, a line break, and its bytes. After the last
//! file come the length of all that, and a mark.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::LazyLock;

pub use latchkey_admin_api::ManualFiles;

const MARK: &[u8; 16] = b"latchkey manual\n";

/// A damaged length must not fill the memory.
const BYTES_MAX: u32 = 64 << 20;

/// Appends the site to a program.
///
/// # Errors
/// If the site is larger than a server would read.
pub fn append(program: &mut Vec<u8>, files: &ManualFiles) -> io::Result<()> {
    let start = program.len();
    for (name, bytes) in files {
        program.extend_from_slice(format!("{name}\n{}\n", bytes.len()).as_bytes());
        program.extend_from_slice(bytes);
    }

    let length = u32::try_from(program.len() - start).ok().filter(|length| *length <= BYTES_MAX);
    let length = length.ok_or_else(|| io::Error::other("the manual has more than 64 MiB"))?;
    program.extend_from_slice(&length.to_le_bytes());
    program.extend_from_slice(MARK);
    Ok(())
}

/// The site of this program, or no files. It is read when the first reader asks for it.
pub(crate) fn files() -> &'static ManualFiles {
    static FILES: LazyLock<ManualFiles> = LazyLock::new(|| {
        // This is the running program, also after an upgrade has replaced its file.
        let program = File::open("/proc/self/exe");
        program.ok().and_then(read).unwrap_or_default()
    });
    &FILES
}

/// Reads the files at the end of `program`. `None` if it has no site, or a damaged one.
fn read(mut program: impl Read + Seek) -> Option<ManualFiles> {
    let mut length = [0; size_of::<u32>()];
    let mut mark = [0; MARK.len()];
    // A negative offset from the end of the file: only the length and the mark follow the site.
    let end_of_site = -i64::try_from(length.len() + mark.len()).ok()?;
    program.seek(SeekFrom::End(end_of_site)).ok()?;
    program.read_exact(&mut length).ok()?;
    program.read_exact(&mut mark).ok()?;

    let length = u32::from_le_bytes(length);
    if mark != *MARK || length > BYTES_MAX {
        return None;
    }

    let mut site = vec![0; usize::try_from(length).ok()?];
    program.seek(SeekFrom::End(end_of_site - i64::from(length))).ok()?;
    program.read_exact(&mut site).ok()?;

    let mut files = ManualFiles::new();
    let mut rest = site.as_slice();
    while !rest.is_empty() {
        let mut parts = rest.splitn(3, |byte| *byte == b'\n');
        let name = str::from_utf8(parts.next()?).ok()?;
        let size = str::from_utf8(parts.next()?).ok()?.parse().ok()?;
        let (bytes, after) = parts.next()?.split_at_checked(size)?;
        files.insert(name.to_owned(), bytes.to_vec());
        rest = after;
    }
    Some(files)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::{ManualFiles, append, read};

    fn packaged() -> (Vec<u8>, ManualFiles) {
        let files = [("a.html", "1\n2\n"), ("css/b c.css", "\0"), ("empty", "")];
        let files = ManualFiles::from(files.map(|(name, text)| (name.into(), text.into())));
        let mut program = b"program".to_vec();
        append(&mut program, &files).unwrap();
        (program, files)
    }

    #[test]
    fn a_program_reads_the_files_that_were_appended() {
        let (program, files) = packaged();
        assert!(program.starts_with(b"program"));
        assert_eq!(read(Cursor::new(program)), Some(files));
    }

    #[test]
    fn a_program_that_is_cut_off_anywhere_has_no_manual() {
        let (program, _) = packaged();
        for length in 0..program.len() {
            assert_eq!(read(Cursor::new(&program[..length])), None, "{length}");
        }
    }
}
