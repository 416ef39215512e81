//! Archives that depend only on the files in them.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::Path;

use anyhow::Context as _;
use flate2::Compression;
use flate2::write::GzEncoder;

/// Files and folders, sorted by path.
#[derive(Default)]
pub(crate) struct Tree(BTreeMap<String, Entry>);

struct Entry {
    /// None for a folder.
    file: Option<Vec<u8>>,
    mode: u32,
    owner: u64,
}

impl Tree {
    /// The files below `folder`.
    pub(crate) fn read(folder: impl AsRef<Path>) -> anyhow::Result<Self> {
        let mut tree = Self::default();
        tree.read_below(folder.as_ref(), "")?;
        Ok(tree)
    }

    /// Adds the files below `folder`, with `prefix` before their paths.
    pub(crate) fn read_below(&mut self, folder: &Path, prefix: &str) -> anyhow::Result<()> {
        for entry in
            fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))?
        {
            let entry = entry?;
            let path = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if entry.file_type()?.is_dir() {
                self.read_below(&entry.path(), &format!("{path}/"))?;
            } else {
                self.file(&path, fs::read(entry.path())?);
            }
        }
        Ok(())
    }

    /// Adds a file.
    pub(crate) fn file(&mut self, path: &str, bytes: impl Into<Vec<u8>>) {
        self.add(path, Entry { file: Some(bytes.into()), mode: 0o644, owner: 0 });
    }

    /// Adds a file that can be executed.
    pub(crate) fn program(&mut self, path: &str, bytes: impl Into<Vec<u8>>) {
        self.add(path, Entry { file: Some(bytes.into()), mode: 0o755, owner: 0 });
    }

    /// Adds an empty folder.
    pub(crate) fn folder(&mut self, path: &str) {
        self.add(path, Entry { file: None, mode: 0o755, owner: 0 });
    }

    /// Adds an empty folder that only this user can read.
    pub(crate) fn private_folder(&mut self, path: &str, owner: u64) {
        self.add(path, Entry { file: None, mode: 0o700, owner });
    }

    /// Adds the files of another tree.
    pub(crate) fn extend(&mut self, other: &Self) {
        for (path, entry) in &other.0 {
            if let Some(bytes) = &entry.file {
                self.file(path, bytes.clone());
            }
        }
    }

    /// The files with their paths, without the folders.
    pub(crate) fn into_files(self) -> impl Iterator<Item = (String, Vec<u8>)> {
        self.0.into_iter().filter_map(|(path, entry)| Some((path, entry.file?)))
    }

    fn add(&mut self, path: &str, entry: Entry) {
        for (end, _) in path.match_indices('/') {
            let folder = Entry { file: None, mode: 0o755, owner: 0 };
            self.0.entry(path[..end].to_owned()).or_insert(folder);
        }
        self.0.insert(path.to_owned(), entry);
    }

    /// The tree as a tar archive, with this time for all files.
    pub(crate) fn tar(&self, time: u64) -> anyhow::Result<Vec<u8>> {
        let mut archive = tar::Builder::new(Vec::new());
        for (path, Entry { file, mode, owner }) in &self.0 {
            let bytes = file.as_deref().unwrap_or_default();
            let mut header = tar::Header::new_ustar();
            header.set_entry_type(match file {
                Some(_) => tar::EntryType::Regular,
                None => tar::EntryType::Directory,
            });
            header.set_size(bytes.len() as u64);
            header.set_mode(*mode);
            header.set_mtime(time);
            header.set_uid(*owner);
            header.set_gid(*owner);
            archive.append_data(&mut header, path, bytes)?;
        }
        Ok(archive.into_inner()?)
    }
}

/// Compresses `bytes`, without a time or a name.
pub(crate) fn gzip(bytes: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut compressor = GzEncoder::new(Vec::new(), Compression::default());
    compressor.write_all(bytes)?;
    Ok(compressor.finish()?)
}
