//! A SQLite store on a small disk, which its keys or another program fill.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use latchkey_core::operation::{FilterEvent, Reply, Verdict};
use latchkey_core::time::StoreTime;
use latchkey_harness::tools::skip;
use latchkey_state::stores::sqlite::SqliteStore;
use latchkey_state::{Change, Collection, Kept, Name, Purpose, Store as _, Swapped, Value, Write};

use super::size;
use crate::support::sqlite::open;

/// The environment variable that tells a child process where its small disk is.
const DISK: &str = "LATCHKEY_TEST_DISK";

const RESPONSE_BYTES: usize = 200_000;

/// Runs the calling test again in a child process that has a disk of 8 MiB, and returns that disk
/// only in the child. A user namespace can mount it without root.
fn small_disk() -> Option<PathBuf> {
    if let Some(disk) = std::env::var_os(DISK) {
        return Some(disk.into());
    }

    let folder = tempfile::tempdir().unwrap();
    let with_disk = || {
        let mount = format!(r#"mount -t tmpfs -o size=8m tmpfs "${DISK}" && exec "$0" "$@""#);
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", &mount]).env(DISK, folder.path());
        command
    };
    if !with_disk().arg("true").status().is_ok_and(|status| status.success()) {
        skip("a small disk", "this machine allows no user namespaces");
        return None;
    }

    let mut child = with_disk();
    child.arg(std::env::current_exe().unwrap());
    let output = child.args(["--exact", std::thread::current().name().unwrap()]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("ok. 1 passed"), "{said}");
    None
}

/// Opens the store, and sweeps it once, as a server does.
async fn start(disk: &Path) -> SqliteStore {
    let store = open(&disk.join("state.sqlite")).unwrap();
    store.drop_expired(0).await.unwrap();
    store
}

fn fill_with_another_file(disk: &Path) {
    let mut options = std::fs::File::options();
    let mut filler = options.create(true).append(true).open(disk.join("filler")).unwrap();
    while filler.write_all(&[0; 4096]).is_ok() {}
}

fn new_claim() -> Write {
    let name = Name(std::array::from_fn(|_| fastrand::u8(..)));
    let change = Change::Put(Value::new(vec![1; 400]), Kept::Listed);
    Write { change, purpose: Purpose::Claim, ..Write::check(name, None) }
}

/// The result of the request that `claim` has begun. It has expired already.
fn result(claim: &Write, bytes: usize) -> Write {
    let Change::Put(running, _) = &claim.change else { panic!("not a claim") };
    let change = Change::Put(Value::new(vec![7; bytes]), Kept::Until(StoreTime(1)));
    Write { change, purpose: Purpose::Response, ..Write::check(claim.name, Some(running.version)) }
}

async fn takes(store: &SqliteStore, write: &Write) -> bool {
    let answer = store.swap(Collection::Records, vec![write.clone()]).await.remove(0);
    answer.is_ok_and(|answer| answer.result == Swapped::Done)
}

/// Claims keys until the store refuses one, or there are `most`.
async fn claim_up_to(store: &SqliteStore, most: usize) -> Vec<Write> {
    let mut claims = Vec::new();
    for claim in std::iter::repeat_with(new_claim).take(most) {
        if !takes(store, &claim).await {
            break;
        }
        claims.push(claim);
    }
    claims
}

/// Runs ever more requests at once, until the store refuses claims. Every result must be stored.
/// Returns how many there are.
async fn pay_until_refused(store: &SqliteStore) -> usize {
    let mut stored = 0;
    loop {
        let claims = claim_up_to(store, 1 + 50 * stored).await;
        if claims.is_empty() {
            return stored;
        }
        let results = claims.iter().map(|claim| result(claim, RESPONSE_BYTES)).collect();
        for answer in store.swap(Collection::Records, results).await {
            assert_eq!(answer.unwrap().result, Swapped::Done);
            stored += 1;
        }
    }
}

async fn sweep(store: &SqliteStore) -> usize {
    let mut entries = 0;
    loop {
        let dropped = store.drop_expired(500).await.unwrap();
        entries += dropped.entries;
        if !dropped.has_more {
            return entries;
        }
    }
}

#[tokio::test]
async fn keys_stop_before_their_results_would_be_lost_and_go_on_after_they_expire() {
    let Some(disk) = small_disk() else { return };
    let store = start(&disk).await;
    let stored = pay_until_refused(&store).await;
    assert!(stored > 20, "{stored}");

    // Other entries, such as statistics, must not use up the rest.
    let other = || {
        let change = Change::Put(Value::new(vec![1; 20_000]), Kept::Listed);
        Write { change, purpose: Purpose::Other, ..new_claim() }
    };
    while takes(&store, &other()).await {}
    assert_eq!(store.space().await.unwrap().limit.unwrap().free, 0);

    assert_eq!(sweep(&store).await, stored);
    assert!(pay_until_refused(&store).await > stored * 2 / 3);
}

#[tokio::test]
async fn a_store_opens_and_frees_itself_on_a_disk_that_was_filled_while_it_was_closed() {
    let Some(disk) = small_disk() else { return };
    let stored = pay_until_refused(&start(&disk).await).await;
    fill_with_another_file(&disk);

    let store = start(&disk).await;
    assert_eq!(sweep(&store).await, stored);
    assert!(pay_until_refused(&store).await > stored * 2 / 3);
}

#[tokio::test]
async fn a_running_request_stores_its_result_after_another_program_has_filled_the_disk() {
    let Some(disk) = small_disk() else { return };
    let store = start(&disk).await;
    let claims = claim_up_to(&store, 1).await;
    fill_with_another_file(&disk);
    assert!(takes(&store, &result(&claims[0], RESPONSE_BYTES)).await);
}

#[tokio::test]
async fn results_that_overflow_the_disk_fail_no_replay_and_the_disk_frees_itself() {
    let Some(disk) = small_disk() else { return };
    let store = start(&disk).await;
    // The store has seen no result yet, so it cannot know that these will not fit.
    let claims = claim_up_to(&store, 20).await;
    let mut writes: Vec<_> = claims.iter().map(|claim| result(claim, 900_000)).collect();
    let retry = claim_up_to(&store, 1).await.remove(0);
    writes.push(retry);

    let mut answers = store.swap(Collection::Records, writes).await;
    let replay = answers.pop().unwrap().unwrap();
    assert!(matches!(replay.result, Swapped::Changed(Some(_))));
    let stored = answers.iter().filter(|answer| answer.is_ok()).count();
    assert!((6..9).contains(&stored), "{stored}");
    assert_eq!(sweep(&store).await, stored);
}

#[tokio::test]
async fn an_expired_key_is_deleted_although_it_is_larger_than_the_free_space() {
    let Some(disk) = small_disk() else { return };
    let store = start(&disk).await;
    let claims = claim_up_to(&store, 1).await;
    assert!(takes(&store, &result(&claims[0], 2_000_000)).await);
    drop(store);
    fill_with_another_file(&disk);
    assert_eq!(sweep(&start(&disk).await).await, 1);
}

#[tokio::test]
async fn a_server_refuses_new_keys_as_soon_as_it_reports_a_full_store_and_replays_old_ones() {
    let Some(disk) = small_disk() else { return };
    let driver = size::driver(&disk.join("state.sqlite")).await;
    let paid = size::pay(&driver, 1, RESPONSE_BYTES).await.remove(0);
    while driver.space().await.unwrap().limit.unwrap().free > 0 {
        size::pay(&driver, 1, RESPONSE_BYTES).await;
    }

    let claims = [size::new_claim(), paid]
        .map(|claim| size::operation(&claim.subject.clone(), FilterEvent::Claim(claim)));
    let results = driver.apply(claims.into()).await.unwrap().results;
    assert!(
        matches!(results[..], [Err(_), Ok(Reply::NotClaimed(Verdict::Completed { .. }))]),
        "{results:?}"
    );
    assert!(driver.probe().await.is_err());
}
