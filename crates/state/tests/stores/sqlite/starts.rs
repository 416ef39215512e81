//! When a server checks a large SQLite file before it serves, and when in the background.
//!
//! Each test hides damage in the file, as a failing disk does. A start that fails has checked first.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use latchkey_state::stores::sqlite::{ALWAYS_CHECKED_BYTES, SqliteStore};
use latchkey_state::{Collection, Inventory as _, Kept, Store as _, StoreError, Swapped, Value};
use rusqlite::Connection;

use crate::support::sqlite::open;
use crate::support::{EVER, put, swap, value};

const PAGE: u64 = 512;

/// The entries that fill the SQLite file.
const ENTRIES: u8 = 20;

/// A SQLite file that a server has checked for damage and filled with entries.
struct StoreFile {
    path: PathBuf,
    folder: tempfile::TempDir,
}

impl StoreFile {
    async fn stopped_with(bytes: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = Self { path: folder.path().join("state.sqlite"), folder };
        let server = file.serve().await.unwrap();
        let filling = Value::new(vec![7; (bytes / u64::from(ENTRIES)) as usize]);
        for n in 0..ENTRIES {
            let kept = if n % 2 == 0 { Kept::Listed } else { Kept::Until(EVER) };
            assert_eq!(swap(&server, put(n, None, &filling, kept)).await, Swapped::Done);
        }
        drop(server);
        file
    }

    async fn large() -> Self {
        Self::stopped_with(ALWAYS_CHECKED_BYTES + PAGE).await
    }

    async fn serve(&self) -> Result<SqliteStore, StoreError> {
        let store = open(&self.path)?;
        store.verify_to_serve().await?;
        Ok(store)
    }

    /// Where the first page of a table or an index begins.
    fn offset_of(&self, name: &str) -> u64 {
        let select = "SELECT rootpage FROM sqlite_schema WHERE name = ?1";
        let connection = Connection::open(&self.path).unwrap();
        let page: u64 = connection.query_row(select, [name], |row| row.get(0)).unwrap();
        (page - 1) * PAGE
    }

    /// Changes the SQLite file, but keeps its modification time.
    fn write_unnoticed(&self, offset: u64, bytes: &[u8]) {
        let file = File::options().write(true).open(&self.path).unwrap();
        let modified = file.metadata().unwrap().modified().unwrap();
        file.write_all_at(bytes, offset).unwrap();
        file.set_modified(modified).unwrap();
    }

    /// Damages the table `counts`. Only a full integrity check reads it in these tests.
    fn hide_damage(&self) {
        self.write_unnoticed(self.offset_of("counts"), &[0xab; 16]);
    }

    fn touch(&self) {
        let file = File::options().write(true).open(&self.path).unwrap();
        let modified = file.metadata().unwrap().modified().unwrap();
        file.set_modified(modified + Duration::from_secs(5)).unwrap();
    }

    async fn assert_is_checked_first(&self) {
        let started = self.serve().await;
        assert!(matches!(started, Err(StoreError::Damaged(_))), "{started:?}");
    }
}

async fn assert_writes(store: &SqliteStore, n: u8) {
    assert_eq!(swap(store, put(n, None, &value("new"), Kept::Listed)).await, Swapped::Done);
}

#[tokio::test]
async fn after_each_clean_stop_a_large_sqlite_file_is_served_without_a_full_integrity_check() {
    let file = StoreFile::large().await;
    file.hide_damage();
    for n in 100..103 {
        assert_writes(&file.serve().await.unwrap(), n).await;
    }
}

#[tokio::test]
async fn a_cli_command_between_server_stop_and_start_causes_no_full_sqlite_integrity_check() {
    let file = StoreFile::large().await;
    file.hide_damage();
    assert_writes(&open(&file.path).unwrap(), 100).await;
    assert_writes(&file.serve().await.unwrap(), 101).await;
}

#[tokio::test]
async fn a_second_server_opens_a_sqlite_file_in_use_without_a_full_integrity_check() {
    let file = StoreFile::large().await;
    file.hide_damage();
    let first = file.serve().await.unwrap();
    assert_writes(&first, 100).await;
    let second = file.serve().await.unwrap();
    drop(first);
    assert_writes(&second, 101).await;
    drop(second);
    assert_writes(&file.serve().await.unwrap(), 102).await;
}

#[tokio::test]
async fn a_small_sqlite_file_is_always_checked_for_damage_before_serving() {
    let file = StoreFile::stopped_with(PAGE).await;
    file.hide_damage();
    file.assert_is_checked_first().await;
}

#[tokio::test]
async fn a_sqlite_file_changed_after_shutdown_is_checked_before_serving_even_if_the_cli_used_it() {
    let file = StoreFile::large().await;
    file.hide_damage();
    file.touch();
    assert_writes(&open(&file.path).unwrap(), 100).await;
    file.assert_is_checked_first().await;
}

#[tokio::test]
async fn a_copied_sqlite_file_with_the_same_size_and_mtime_is_checked_for_damage_before_serving() {
    let file = StoreFile::large().await;
    file.hide_damage();
    let modified = std::fs::metadata(&file.path).unwrap().modified().unwrap();
    let copy = file.folder.path().join("copy");
    std::fs::copy(&file.path, &copy).unwrap();
    File::options().write(true).open(&copy).unwrap().set_modified(modified).unwrap();
    std::fs::rename(&copy, &file.path).unwrap();
    file.assert_is_checked_first().await;
}

#[tokio::test]
async fn a_sqlite_file_that_got_a_wal_after_shutdown_is_checked_for_damage_before_serving() {
    let file = StoreFile::large().await;
    file.hide_damage();
    std::fs::write(file.folder.path().join("state.sqlite-wal"), [1; 100]).unwrap();
    file.assert_is_checked_first().await;
}

#[tokio::test]
async fn after_a_crash_the_sqlite_file_is_checked_for_damage_before_serving() {
    let file = StoreFile::large().await;
    file.hide_damage();
    let note = file.folder.path().join("state.sqlite-checked");
    let server = file.serve().await.unwrap();
    let left_by_a_crash = std::fs::read(&note).unwrap();
    drop(server);
    std::fs::write(&note, left_by_a_crash).unwrap();
    file.assert_is_checked_first().await;
}

#[tokio::test]
async fn sqlite_damage_that_a_cli_command_has_found_stops_the_next_server_start() {
    let file = StoreFile::large().await;
    file.hide_damage();
    SqliteStore::open_to_read(&file.path).unwrap().verify(true).await.unwrap_err();
    file.assert_is_checked_first().await;
}

#[tokio::test]
async fn sqlite_damage_that_the_background_check_finds_fails_requests_and_the_next_start() {
    // The header of an index's page without entries. Looking up a key there finds nothing, and gives no error.
    let no_entries = [0x0a, 0, 0, 0, 0, 0x02, 0, 0];
    let cases = [
        ("sqlite_autoindex_entries_1", no_entries),
        ("entries_listed", no_entries),
        ("entries_ending", no_entries),
        ("entries", [0xab; 8]),
    ];
    for (part, bytes) in cases {
        let file = StoreFile::large().await;
        file.write_unnoticed(file.offset_of(part), &bytes);
        let server = file.serve().await.unwrap();
        let deadline = Instant::now() + Duration::from_secs(60);
        while server.counts().await.is_ok() {
            assert!(Instant::now() < deadline, "the damage in {part} was not found");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let write = put(100, None, &value("new"), Kept::Listed);
        let answer = server.swap(Collection::Records, vec![write]).await.remove(0);
        assert!(matches!(answer, Err(StoreError::Damaged(_))), "{part}: {answer:?}");
        drop(server);
        // A supervisor starts the server again and again.
        for _ in 0..2 {
            file.assert_is_checked_first().await;
        }
    }
}
