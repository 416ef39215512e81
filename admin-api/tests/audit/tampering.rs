//! Logs that were changed directly in the store, without the secret.

use std::path::Path;
use std::sync::Arc;

use latchkey_admin_api::FlawKind::{
    Broken, Changed, Emptied, Missing, Moved, Trimmed, Unchained, Unsigned,
};
use latchkey_admin_api::Integrity::{Intact, NotCovered, NotIntact};
use latchkey_api::audit::Action;
use latchkey_state::Collection::{Audit, Chain};
use latchkey_state::open::drive;
use latchkey_state::stores::sqlite::SqliteStore;
use latchkey_state::tables::Text;
use latchkey_state::tables::{Log, LogRow};
use latchkey_state::{Collection, Kept, Name, StoreUrl};
use rusqlite::{Connection, params};
use serde_json::json;

use crate::history::{DAY_US, History, digest, next_number};

/// Writes a row, whether or not it exists.
async fn write(history: &History, collection: Collection, name: Name, text: &str) {
    let put = |_: Option<&str>, _| (Some(Text::Put(text.to_owned(), Kept::Listed)), ());
    history.driver.side_data().update(collection, name, put).await.unwrap();
}

async fn change_actor(history: &History, place: usize) {
    let row = history.rows(Audit).await.remove(place);
    write(history, Audit, row.name, &row.text.replace("anna", "bert")).await;
}

#[tokio::test]
async fn a_missing_or_changed_entry_is_found_at_any_place() {
    for place in 0..5 {
        let history = History::of_days(5).await;
        change_actor(&history, place).await;
        assert_eq!(history.findings().await, (NotIntact, vec![Changed]));

        let known = history.verify(None).await.latest_block;
        let is_earliest = place == 4;
        history.delete(Audit, place).await;
        let expected =
            if is_earliest { (NotCovered, vec![Trimmed]) } else { (NotIntact, vec![Missing]) };
        assert_eq!(history.findings().await, expected);

        history.delete(Chain, place).await;
        let (result, kinds) = history.findings().await;
        match place {
            0 => assert_eq!(result, Intact, "only a known block shows that the end is gone"),
            4 => assert_eq!((result, kinds), (NotCovered, vec![Trimmed])),
            _ => assert_eq!((result, kinds[0]), (NotIntact, Broken)),
        }
        assert_ne!(history.verify(known.as_deref()).await.result, Intact);
    }
}

#[tokio::test]
async fn no_retention_explains_that_the_first_entry_of_today_is_gone() {
    let history = History::start().await;
    history.append(1).await;
    history.append(1).await;
    history.delete(Audit, 1).await;
    history.delete(Chain, 1).await;
    assert_eq!(history.findings().await, (NotIntact, vec![Broken]));
}

#[tokio::test]
async fn a_block_that_is_moved_back_in_time_does_not_excuse_the_blocks_before_it() {
    for (is_of_0_3_0, expected) in [(false, (NotIntact, Moved)), (true, (NotCovered, Trimmed))] {
        let history = History::of_days(3).await;
        if is_of_0_3_0 {
            history.append_as_0_3_0().await;
        }
        let blocks = history.rows(Chain).await;
        for _ in 1..blocks.len() {
            history.delete(Audit, 1).await;
            history.delete(Chain, 1).await;
        }
        history.delete(Chain, 0).await;
        write(&history, Chain, Log::name(1), &blocks[0].text).await;
        let verified = history.verify(Some(&digest(&blocks[0].text))).await;
        assert_eq!((verified.result, verified.flaws[0].kind), expected);
    }
}

#[tokio::test]
async fn an_unsigned_record_of_a_trimming_excuses_nothing() {
    let history = History::of_days(5).await;
    let trimmed_before = history.rows(Audit).await[2].number;
    for place in [4, 3] {
        history.delete(Audit, place).await;
        history.delete(Chain, place).await;
    }
    let latest = history.rows(Chain).await.remove(0);
    let previous = digest(&latest.text);
    let record = json!({ "previous": previous, "entries": [], "trimmed_before": trimmed_before });
    write(&history, Chain, Log::name(next_number(&latest)), &record.to_string()).await;
    history.append(1).await;
    assert_eq!(history.findings().await, (NotCovered, vec![Trimmed]));
}

#[tokio::test]
async fn a_chain_that_begins_again_does_not_cover_the_entries_before_it() {
    let history = History::of_days(3).await;
    change_actor(&history, 1).await;
    for _ in 0..3 {
        history.delete(Chain, 0).await;
    }
    history.append(1).await;
    assert_eq!(history.findings().await, (NotCovered, vec![Unchained]));
}

#[tokio::test]
async fn an_added_entry_is_found_whatever_time_it_claims() {
    for age_us in [0, 1_000_000, 2 * DAY_US + 7, 500 * DAY_US] {
        let history = History::of_days(3).await;
        let known = history.verify(None).await.latest_block;
        let genuine = history.rows(Audit).await.remove(0);
        let number = history.clock.now().0 + 2_000_000 - age_us;
        write(&history, Audit, Log::name(number), &genuine.text).await;
        assert_eq!(history.verify(known.as_deref()).await.result, NotCovered);
    }
}

#[tokio::test]
async fn a_second_row_with_the_number_of_a_genuine_entry_is_found() {
    let history = History::of_days(3).await;
    let mut genuine = history.rows(Audit).await.remove(1);
    genuine.name.0[31] = 1;
    write(&history, Audit, genuine.name, &genuine.text).await;
    assert_eq!(history.findings().await, (NotIntact, vec![Moved]));
}

#[tokio::test]
async fn a_rotation_signs_neither_added_nor_changed_entries() {
    let mut history = History::of_days(3).await;
    history.log_with("a-guess").append(&[history.entry(Action::Release)]).await.unwrap();
    history.rotate("the-second-secret").await;
    assert_eq!(history.findings().await, (NotCovered, vec![Unsigned]));
    change_actor(&history, 4).await;
    history.rotate("the-third-secret").await;
    assert_eq!(history.findings().await, (NotIntact, vec![Unsigned, Changed]));
}

#[tokio::test]
async fn an_emptied_log_of_a_store_with_tokens_does_not_pass() {
    let history = History::start().await;
    history.create_token(&history.secrets).await;
    history.delete(Audit, 0).await;
    history.delete(Chain, 0).await;
    assert_eq!(history.findings().await, (NotCovered, vec![Emptied]));
    history.append(1).await;
    assert_eq!(history.findings().await, (NotCovered, vec![Emptied]));
}

#[tokio::test]
async fn entries_that_expired_because_the_stores_clock_was_set_ahead_are_reported() {
    let mut history = History::of_days(3).await;
    history.append(1).await;
    let (true_time_us, known) = (history.clock.now().0, history.verify(None).await.latest_block);
    history.wait(500 * DAY_US).await;
    history.trim().await;
    assert!(history.rows(Audit).await.is_empty());
    assert_eq!(history.verify_at(true_time_us, known.as_deref()).await.result, NotCovered);

    history.rotate("the-first-new-secret").await;
    let verified = history.verify_at(true_time_us, known.as_deref()).await;
    assert_eq!((verified.result, verified.flaws[0].kind), (NotCovered, Trimmed));
    history.log().accept(verified, history.entry(Action::AcceptAudit)).await.unwrap();
    history.rotate("the-second-secret").await;
    assert_eq!(history.verify_at(true_time_us, known.as_deref()).await.result, Intact);
}

#[tokio::test]
async fn fields_and_actions_that_this_version_does_not_know_are_covered_too() {
    let mut history = History::of_days(1).await;
    let text = json!({ "action": "of_a_later_version", "despite": ["a doubt"] }).to_string();
    let number =
        history.driver.side_data().audit_entries().append(vec![text.clone()]).await.unwrap()[0];
    history.add_block_as_0_3_0(number, &text).await;
    history.rotate("the-second-secret").await;
    assert_eq!(history.findings().await, (Intact, vec![]));
    write(&history, Audit, Log::name(number), &text.replace("a doubt", "")).await;
    assert_eq!(history.findings().await, (NotIntact, vec![Changed]));
}

/// A second connection to a store's file, as its administrator has it.
struct SqliteFile(Connection);

impl SqliteFile {
    fn open(path: &Path) -> Self {
        let connection = Connection::open(path).unwrap();
        connection.pragma_update(None, "synchronous", "off").unwrap();
        Self(connection)
    }

    fn write(&self, collection: Collection, name: Name, text: &[u8]) {
        let statement =
            "INSERT OR REPLACE INTO entries (collection, name, version, value) VALUES (?, ?, 1, ?)";
        let value = [&[1], text].concat();
        self.0.execute(statement, params![collection as u8, name.0, value]).unwrap();
    }

    fn delete(&self, collection: Collection, rows: &[LogRow]) {
        for row in rows {
            let statement = "DELETE FROM entries WHERE collection = ? AND name = ?";
            self.0.execute(statement, params![collection as u8, row.name.0]).unwrap();
        }
    }

    /// The row can still be read by its name, but no list has it.
    fn hide(&self, collection: Collection, row: &LogRow) {
        let statement = "UPDATE entries SET ends_at_us = 1 << 60 WHERE collection = ? AND name = ?";
        self.0.execute(statement, params![collection as u8, row.name.0]).unwrap();
    }

    /// Adds a block after `previous`, with the right number and digests, but without a signature.
    fn forge_block(&self, previous: Option<&LogRow>, entry_number: u64, entry_text: &str) {
        let number = previous.map_or(entry_number, next_number);
        let block = json!({
            "previous": previous.map(|row| digest(&row.text)),
            "entries": [[entry_number, digest(entry_text)]],
            "number": number,
            "trimmed_before": entry_number,
        });
        self.write(Chain, Log::name(number), block.to_string().as_bytes());
    }
}

async fn change_at_random(history: &History, file: &SqliteFile, random: &mut fastrand::Rng) {
    let (entries, blocks) = (history.rows(Audit).await, history.rows(Chain).await);
    if entries.is_empty() || blocks.is_empty() {
        return;
    }
    let (collection, rows) = if random.bool() { (Audit, &entries) } else { (Chain, &blocks) };
    let (place, other) = (random.usize(..rows.len()), random.choice(rows).unwrap());
    let row = &rows[place];
    let entry = random.choice(&entries).unwrap();
    let forged = entry.text.replace("anna", "bert").replace("127.0.0.1", "local");
    let now_us = history.clock.now().0;
    let any_number = random.choice([1, entry.number + 1, now_us, now_us + DAY_US]).unwrap();
    match random.u8(0..12) {
        0 => file.delete(collection, &rows[place..=place]),
        1 => file.hide(collection, row),
        2 => {
            let mut bytes = row.text.clone().into_bytes();
            if let Some(byte) = random.choice(bytes.iter_mut()) {
                *byte ^= 1 << random.u8(0..8);
            }
            file.write(collection, row.name, &bytes);
        }
        3 => {
            file.write(collection, row.name, other.text.as_bytes());
            file.write(collection, other.name, row.text.as_bytes());
        }
        4 => {
            file.delete(collection, &rows[place..=place]);
            file.write(collection, Log::name(any_number), row.text.as_bytes());
        }
        5 => {
            let mut name = entry.name;
            name.0[random.usize(8..32)] = 1;
            file.write(Audit, name, forged.as_bytes());
        }
        6 => file.write(Audit, Log::name(any_number), forged.as_bytes()),
        7 => {
            file.write(Audit, Log::name(any_number), forged.as_bytes());
            file.forge_block(blocks.first(), any_number, &forged);
        }
        // The beginning, the end, and a new chain for a changed entry.
        8 | 9 => {
            let later_entries = entries.partition_point(|row| row.number > entry.number);
            let later_blocks = blocks.partition_point(|row| row.number >= entry.number);
            if random.bool() {
                file.delete(Audit, &entries[later_entries..]);
                file.delete(Chain, &blocks[later_blocks..]);
            } else {
                file.delete(Audit, &entries[..later_entries]);
                file.delete(Chain, &blocks[..later_blocks]);
            }
        }
        10 => {
            file.delete(Chain, &blocks);
            file.write(Audit, entry.name, forged.as_bytes());
            if random.bool() {
                file.forge_block(None, entry.number, &forged);
            }
        }
        _ => file.delete(collection, &rows[place..]),
    }
}

/// A log with blocks of both versions, a rotation and a trimming. None of its entries has expired.
async fn varied_history(random: &mut fastrand::Rng) -> History {
    let mut history = History::start().await;
    history.retention_days = 10;
    let rotation_day = random.usize(0..20);
    for day in 0..random.usize(4..16) {
        if day == rotation_day {
            history.rotate("the-second-secret").await;
        }
        if random.bool() {
            history.append(random.usize(1..4)).await;
        } else {
            history.append_as_0_3_0().await;
        }
        history.wait(DAY_US).await;
        history.trim().await;
    }
    history
}

/// What the API would show, the earliest first.
async fn shown_entries(history: &History) -> Vec<(Name, String)> {
    history.rows(Audit).await.into_iter().rev().map(|row| (row.name, row.text)).collect()
}

#[tokio::test]
async fn random_changes_of_a_sqlite_file_pass_only_if_they_cut_off_the_end() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.sqlite");
    let url: StoreUrl = format!("sqlite:{}?synchronous=normal", path.display()).parse().unwrap();
    let store = Arc::new(SqliteStore::open(&url).unwrap());
    let driver = drive(store.clone()).await.unwrap();
    let file = SqliteFile::open(&path);
    let (mut rejected, mut cut_off) = (0, 0);
    for seed in 0..1_000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let in_memory = varied_history(&mut random).await;
        let backup = in_memory.backup().await;
        let mut history = History { store: store.clone(), driver: driver.clone(), ..in_memory };
        file.0.execute("DELETE FROM entries", []).unwrap();
        history.restore(&backup).await;
        let untouched = history.verify(None).await;
        assert_eq!(untouched.result, Intact, "seed {seed}: {untouched:?}");
        let genuine = shown_entries(&history).await;

        for _ in 0..random.usize(1..4) {
            change_at_random(&history, &file, &mut random).await;
        }
        let shown = shown_entries(&history).await;
        // Servers go on, and must not make the change look genuine. They fail if a hidden block has their number.
        if random.bool() {
            let _ = history.log().append(&[history.entry(Action::Release)]).await;
        }
        if random.u8(0..3) == 0 {
            let both = history.log_with(&format!("the-third-secret {}", history.secrets));
            let _ = both.sign_again().await;
            history.secrets = "the-third-secret".to_owned();
        }

        if history.verify(untouched.latest_block.as_deref()).await.result == Intact {
            assert_eq!(shown, genuine, "seed {seed}");
        }
        let verified = history.verify(None).await;
        // A block that a server has logged after the change must not excuse the change.
        let with_later_block = history.verify(verified.latest_block.as_deref()).await;
        assert_eq!(with_later_block.result, verified.result, "seed {seed}");
        if verified.result == Intact {
            assert!(genuine.starts_with(&shown), "seed {seed}");
            cut_off += usize::from(shown != genuine);
        } else {
            rejected += 1;
        }
    }
    assert!(rejected > 800 && cut_off > 0, "{rejected} were rejected, {cut_off} were cut off");
}
