//! A SQLite store under test, in its own temporary folder.

use std::path::Path;
use std::sync::Arc;

use latchkey_state::stores::sqlite::SqliteStore;
use latchkey_state::{Store, StoreError, StoreUrl};

use super::Fixture;

pub(crate) struct Sqlite {
    store: Arc<SqliteStore>,
    _folder: tempfile::TempDir,
}

impl Fixture for Sqlite {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = open(&folder.path().join("latchkey.sqlite")).unwrap();
        Self { store: Arc::new(store), _folder: folder }
    }

    fn store(&self) -> Arc<dyn Store> {
        Arc::clone(&self.store) as Arc<dyn Store>
    }
}

pub(crate) fn open(path: &Path) -> Result<SqliteStore, StoreError> {
    SqliteStore::open(&url(path))
}

fn url(path: &Path) -> StoreUrl {
    format!("sqlite:{}", path.display()).parse().unwrap()
}
