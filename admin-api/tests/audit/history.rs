//! A store with a clock that tests move, and what servers of each version do to its audit log.

use std::sync::Arc;
use std::time::Duration;

use latchkey_admin_api::{
    Actor, AuditLog, COMMAND_ADDRESS, FlawKind, GatewaySecrets, Integrity, Rights, Verified,
    VerifyOptions, audit_entry, create_token,
};
use latchkey_api::access::Role;
use latchkey_api::audit::{Action, AuditEntry};
use latchkey_core::fingerprint::Secret;
use latchkey_core::hex;
use latchkey_core::time::StoreTime;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::tables::{Log, LogRow};
use latchkey_state::transfer::put;
use latchkey_state::{Collection, Driver, Entry, Kept, Store, StoreClock};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub(crate) const DAY_US: u64 = 86_400_000_000;
pub(crate) const SECRET: &str = "the-first-secret";

/// Long before today, so that entries which get the system's time come later.
const START_US: u64 = 1_000_000_000_000_000;

pub(crate) struct History {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) driver: Arc<Driver>,
    pub(crate) clock: StoreClock,
    /// As in `LATCHKEY_SECRET`.
    pub(crate) secrets: String,
    pub(crate) retention_days: u64,
}

impl History {
    pub(crate) async fn start() -> Self {
        let clock = StoreClock::manual(StoreTime(START_US));
        let store = Arc::new(MemoryStore::new(clock.clone()));
        let driver = Arc::new(Driver::new(store.clone(), clock.clone()));
        driver.ping().await.unwrap();
        Self { store, driver, clock, secrets: SECRET.to_owned(), retention_days: 400 }
    }

    /// One release on each of so many days.
    pub(crate) async fn of_days(days: usize) -> Self {
        let history = Self::start().await;
        for _ in 0..days {
            history.append(1).await;
            history.wait(DAY_US).await;
        }
        history
    }

    pub(crate) async fn wait(&self, us: u64) {
        self.clock.advance(us);
        self.driver.ping().await.unwrap();
    }

    pub(crate) fn log(&self) -> AuditLog {
        self.log_with(&self.secrets)
    }

    pub(crate) fn log_with(&self, secrets: &str) -> AuditLog {
        AuditLog::new(self.driver.clone(), GatewaySecrets::Text(secrets.to_owned()))
    }

    pub(crate) fn entry(&self, action: Action) -> AuditEntry {
        audit_entry(&self.driver, &Actor::without_token("anna", "127.0.0.1"), action)
    }

    pub(crate) async fn append(&self, count: usize) {
        self.log().append(&vec![self.entry(Action::Release); count]).await.unwrap();
        self.wait(1_000).await;
    }

    /// As `latchkey token create` does it.
    pub(crate) async fn create_token(&self, secrets: &str) {
        let signer = GatewaySecrets::Text(secrets.to_owned()).signer().await;
        let rights = Rights::everywhere(Role::Viewer, false);
        let (token, _) = create_token(&self.driver, &signer, "vic", rights, None).await.unwrap();
        self.wait(1_000).await;
        let entry = AuditEntry {
            subject: Some(token.id),
            address: COMMAND_ADDRESS.to_owned(),
            ..self.entry(Action::CreateToken)
        };
        self.log_with(secrets).append(&[entry]).await.unwrap();
        self.wait(1_000).await;
    }

    /// As a server before 0.3.0 does it, or one that crashes before it adds the block.
    pub(crate) async fn append_without_block(&self) -> (u64, String) {
        let text = serde_json::to_string(&self.entry(Action::Release)).unwrap();
        let numbers =
            self.driver.side_data().audit_entries().append(vec![text.clone()]).await.unwrap();
        self.wait(1_000).await;
        (numbers[0], text)
    }

    /// Its blocks have no number, and it reads nothing but the entries of a later version's block.
    pub(crate) async fn append_as_0_3_0(&self) {
        let (entry_number, text) = self.append_without_block().await;
        self.add_block_as_0_3_0(entry_number, &text).await;
    }

    pub(crate) async fn add_block_as_0_3_0(&self, entry_number: u64, text: &str) {
        let latest = self.rows(Collection::Chain).await.into_iter().next();
        let number = latest.as_ref().map_or(entry_number / 10_000_000 * 10_000_000, next_number);
        let previous = latest.map(|row| digest(&row.text));
        let block = json!({ "previous": previous, "entries": [[entry_number, digest(text)]] });
        let secret = self.secrets.split(' ').next().unwrap();
        let signature = Secret::new(String::new(), secret.as_bytes()).sign(&block.to_string());
        let signed = format!("{block}\n{}", hex::encode(&signature));
        assert!(self.driver.side_data().audit_blocks().add_at(number, signed).await.unwrap());
    }

    pub(crate) fn expired_before_us(&self) -> u64 {
        self.clock.now().0 - self.retention_days * DAY_US
    }

    pub(crate) async fn trim(&self) {
        self.log().trim(self.expired_before_us()).await.unwrap();
    }

    /// It records nothing, and keeps the latest block with an expired number.
    pub(crate) async fn trim_as_0_3_0(&self) {
        let before = self.expired_before_us();
        self.driver.side_data().audit_entries().drop_before(before, 100_000).await.unwrap();
        let blocks = self.rows(Collection::Chain).await;
        let expired = blocks.iter().filter(|row| row.number < before).skip(1);
        self.driver
            .side_data()
            .audit_blocks()
            .drop_rows(&expired.map(|row| row.name).collect::<Vec<_>>())
            .await
            .unwrap();
    }

    /// The manual's steps: add the new secret, swap, and remove the old one.
    pub(crate) async fn rotate(&mut self, new_secret: &str) {
        let old_secret = self.secrets.clone();
        for secrets in [format!("{old_secret} {new_secret}"), format!("{new_secret} {old_secret}")]
        {
            self.secrets = secrets;
            self.log().sign_again().await.unwrap();
            self.append(1).await;
        }
        self.secrets = new_secret.to_owned();
    }

    /// The latest first.
    pub(crate) async fn rows(&self, collection: Collection) -> Vec<LogRow> {
        Log::new(self.driver.side_data(), collection).rows(None, 100_000).await.unwrap()
    }

    /// Deletes a row. The latest has the place 0.
    pub(crate) async fn delete(&self, collection: Collection, place: usize) {
        let name = self.rows(collection).await[place].name;
        assert!(self.driver.side_data().delete(collection, name).await.unwrap());
    }

    pub(crate) async fn backup(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for collection in [Collection::Audit, Collection::Chain, Collection::Tokens] {
            for (name, value) in self.store.list(collection, None, 100_000).await.unwrap() {
                entries.push(Entry { collection, name, value, kept: Kept::Listed });
            }
        }
        entries
    }

    /// As `latchkey store restore` does it: it adds what the store lacks.
    pub(crate) async fn restore(&self, backup: &[Entry]) {
        let mut displaced_blocks = Vec::new();
        let keep_present = |entry: &mut Entry, _: &latchkey_state::Value| {
            displaced_blocks.push(entry.clone());
            false
        };
        put(&*self.store, backup.to_vec(), keep_present).await.unwrap();
        for block in displaced_blocks {
            assert_eq!(block.collection, Collection::Chain);
            self.driver.side_data().audit_blocks().add_displaced(&block).await.unwrap();
        }
    }

    /// The store loses all that was written after `backup`.
    pub(crate) async fn go_back_to(&self, backup: &[Entry]) {
        for entry in self.backup().await {
            self.driver.side_data().delete(entry.collection, entry.name).await.unwrap();
        }
        self.restore(backup).await;
    }

    pub(crate) async fn verify(&self, known: Option<&str>) -> Verified {
        self.verify_at(self.clock.now().0, known).await
    }

    /// Verifies on a machine whose clock differs from the store's.
    pub(crate) async fn verify_at(&self, now_us: u64, known: Option<&str>) -> Verified {
        let options = VerifyOptions {
            now_us,
            retention: Duration::from_micros(self.retention_days * DAY_US),
            known,
            block_wait: Duration::ZERO,
        };
        self.log().verify(options, drop).await.unwrap()
    }

    /// The result, and each kind of flaw once.
    pub(crate) async fn findings(&self) -> (Integrity, Vec<FlawKind>) {
        let verified = self.verify(None).await;
        let mut kinds: Vec<_> = verified.flaws.iter().map(|flaw| flaw.kind).collect();
        kinds.dedup();
        (verified.result, kinds)
    }

    pub(crate) async fn accept(&self) {
        let verified = self.verify(None).await;
        assert_eq!(verified.result, Integrity::NotCovered, "{verified:?}");
        self.log().accept(verified, self.entry(Action::AcceptAudit)).await.unwrap();
        self.wait(1_000).await;
    }
}

pub(crate) fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text))
}

/// The number of the block after `row`, as 0.3.0 computes it.
pub(crate) fn next_number(row: &LogRow) -> u64 {
    let json = row.text.lines().next().unwrap_or_default();
    let block: Value = serde_json::from_str(json).unwrap_or_default();
    let entries = block["entries"].as_array().into_iter().flatten();
    let latest_entry = entries.filter_map(|entry| entry[0].as_u64()).max();
    latest_entry.unwrap_or(0).max(row.number + 1)
}
