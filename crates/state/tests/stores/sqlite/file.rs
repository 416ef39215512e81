//! The file of a SQLite store.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use latchkey_state::{Change, Collection, Kept, Store as _, StoreError, Swapped, Write};
use rusqlite::Connection;

use crate::support::sqlite::open;
use crate::support::{get, put, swap, value};

/// The environment variable that tells the child process of the `kill -9` test which file to write to.
const WRITE_TO: &str = "LATCHKEY_TEST_WRITE_TO";

/// How many writes the child process must acknowledge before it is killed.
const ACKNOWLEDGED_MIN: usize = 20;

/// Writes entries and prints each, until it is killed.
async fn write_until_killed(path: &Path) {
    let store = open(path).unwrap();
    for n in 0..=u8::MAX {
        let answer = swap(&store, put(n, None, &value("kept"), Kept::Listed)).await;
        assert_eq!(answer, Swapped::Done);
        println!("acknowledged {n}");
    }
    std::thread::sleep(Duration::from_secs(60));
}

#[tokio::test]
async fn what_was_acknowledged_survives_kill_9() {
    if let Ok(path) = std::env::var(WRITE_TO) {
        return write_until_killed(Path::new(&path)).await;
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("latchkey.db");
    let output = directory.path().join("acknowledged");
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "sqlite::file::what_was_acknowledged_survives_kill_9", "--nocapture"])
        .env(WRITE_TO, &path)
        .stdout(std::fs::File::create(&output).unwrap())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let acknowledged = || {
        let text = std::fs::read_to_string(&output).unwrap();
        let keys = text.lines().filter_map(|line| line.strip_prefix("acknowledged "));
        keys.filter_map(|key| key.parse::<u8>().ok()).collect::<Vec<_>>()
    };
    let deadline = Instant::now() + Duration::from_secs(60);
    while acknowledged().len() < ACKNOWLEDGED_MIN {
        assert!(Instant::now() < deadline, "the child writes nothing");
        assert!(child.try_wait().unwrap().is_none(), "the child has ended");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    child.kill().unwrap();
    child.wait().unwrap();

    let store = open(&path).unwrap();
    for key in acknowledged() {
        assert!(get(&store, key).await.is_some(), "{key} was acknowledged");
    }
}

#[tokio::test]
async fn replaced_and_deleted_values_are_gone_from_the_sqlite_files_after_an_expiry_sweep() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory.path().join("latchkey.db")).unwrap();
    let secrets = ["replaced secret", "deleted secret"].map(|text| value(&text.repeat(1_000)));
    for (n, secret) in (0..).zip(&secrets) {
        swap(&store, put(n, None, secret, Kept::Listed)).await;
    }
    let is_there = |text: &str| {
        let files = std::fs::read_dir(directory.path()).unwrap();
        let mut files = files.map(|file| std::fs::read(file.unwrap().path()).unwrap());
        files.any(|bytes| bytes.windows(text.len()).any(|it| it == text.as_bytes()))
    };
    assert!(is_there("replaced secret") && is_there("deleted secret"));
    swap(&store, put(0, Some(secrets[0].version), &value("new"), Kept::Listed)).await;
    let change = Change::Delete;
    swap(&store, Write { change, ..put(1, Some(secrets[1].version), &secrets[1], Kept::Listed) })
        .await;
    store.drop_expired(1).await.unwrap();
    assert!(!is_there("replaced secret") && !is_there("deleted secret"));
}

/// The environment variable that tells the child process of the full-disk test which file to fill.
const FILL: &str = "LATCHKEY_TEST_FILL";

/// Writes entries until one fails. Then checks that the entry before is readable, and prints the failed entry's number.
async fn fill(path: &Path) {
    let store = open(path).unwrap();
    let large = latchkey_state::Value::new(vec![7; 100_000]);
    for n in 0..=u8::MAX {
        let write = put(n, None, &large, Kept::Listed);
        let answer = store.swap(Collection::Records, vec![write]).await.remove(0);
        if let Err(error) = answer {
            assert!(error.is_temporary(), "{error}");
            assert!(n > 0 && get(&store, n - 1).await == Some(large));
            return println!("refused {n}");
        }
    }
}

#[tokio::test]
async fn a_full_disk_is_an_error_and_loses_nothing() {
    if let Ok(path) = std::env::var(FILL) {
        return fill(Path::new(&path)).await;
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("latchkey.db");
    // No file may become larger than 1,024 blocks: to SQLite, that is a full disk.
    let limited = r#"ulimit -f 1024; trap "" XFSZ; exec "$0" "$@""#;
    let output = Command::new("bash")
        .args(["-c", limited])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "sqlite::file::a_full_disk_is_an_error_and_loses_nothing", "--nocapture"])
        .env(FILL, &path)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let refused = said.lines().find_map(|line| line.split("refused ").nth(1)?.parse::<u8>().ok());
    let refused = refused.unwrap_or_else(|| panic!("{said}"));
    let store = open(&path).unwrap();
    for n in 0..refused {
        assert!(get(&store, n).await.is_some(), "{n} was acknowledged");
    }
}

#[test]
fn a_sqlite_file_of_another_schema_version_is_rejected_and_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("latchkey.db");
    drop(open(&path).unwrap());
    let raise = |connection: &Connection| connection.pragma_update(None, "user_version", 99);
    raise(&Connection::open(&path).unwrap()).unwrap();

    let Err(StoreError::Unfit(why)) = open(&path) else { panic!("opened") };
    assert!(why.contains("another version of Latchkey (schema 99"), "{why}");
    let version: i64 = Connection::open(&path)
        .unwrap()
        .pragma_query_value(None, "user_version", |row| row.get(0))
        .unwrap();
    assert_eq!(version, 99);
}

#[test]
fn a_file_of_another_program_is_rejected_and_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let text = directory.path().join("notes.txt");
    std::fs::write(&text, "my notes ".repeat(1000)).unwrap();
    let Err(StoreError::Unfit(why)) = open(&text) else { panic!("opened") };
    assert!(why.contains("not a SQLite file"), "{why}");
    assert_eq!(std::fs::read_to_string(&text).unwrap(), "my notes ".repeat(1000));

    let other = directory.path().join("other.db");
    Connection::open(&other).unwrap().execute_batch("CREATE TABLE theirs (id)").unwrap();
    let Err(StoreError::Unfit(why)) = open(&other) else { panic!("opened") };
    assert!(why.contains("of another program"), "{why}");
}

#[test]
fn a_directory_that_cannot_be_made_is_an_error_that_names_it() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("file");
    std::fs::write(&file, "").unwrap();
    let Err(StoreError::Down(why)) = open(&file.join("latchkey.db")) else {
        panic!("opened");
    };
    assert!(why.contains("file/latchkey.db"), "{why}");
}

#[cfg(unix)]
#[tokio::test]
async fn only_the_owner_can_read_the_store_file() {
    use std::os::unix::fs::PermissionsExt;
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data/deep");
    let store = open(&data.join("latchkey.db")).unwrap();
    store.counts().await.unwrap();
    let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&data), 0o700);
    for entry in std::fs::read_dir(&data).unwrap() {
        let path = entry.unwrap().path();
        assert_eq!(mode(&path), 0o600, "{}", path.display());
    }
}

#[tokio::test]
async fn two_servers_share_a_sqlite_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("latchkey.db");
    let (one, two) = (open(&path).unwrap(), open(&path).unwrap());
    let first = value("first");
    assert_eq!(swap(&one, put(1, None, &first, Kept::Listed)).await, Swapped::Done);
    let refused = swap(&two, put(1, None, &value("second"), Kept::Listed)).await;
    assert_eq!(refused, Swapped::Changed(Some(first)));
}

#[tokio::test]
async fn writes_fail_after_the_sqlite_files_are_removed_but_not_after_their_folder_is_moved() {
    for (command, goes_on) in [
        ("mv data moved", true),
        ("rm data/db", false),
        ("rm data/db-wal", false),
        ("rm -r data", false),
        ("touch new; mv new data/db", false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let store = open(&folder.path().join("data/db")).unwrap();
        assert!(
            Command::new("sh")
                .args(["-c", command])
                .current_dir(&folder)
                .status()
                .unwrap()
                .success()
        );
        let write = put(1, None, &value("1"), Kept::Listed);
        let answer = store.swap(Collection::Records, vec![write]).await.remove(0);
        assert_eq!(answer.is_ok(), goes_on, "{command}: {answer:?}");
    }
}

#[test]
fn servers_that_start_at_once_share_a_new_sqlite_file() {
    for _ in 0..50 {
        let (directory, start) = (tempfile::tempdir().unwrap(), std::sync::Barrier::new(2));
        let server = || {
            start.wait();
            open(&directory.path().join("latchkey.db"))
        };
        std::thread::scope(|threads| {
            let other = threads.spawn(server);
            (server().unwrap(), other.join().unwrap().unwrap())
        });
    }
}
