//! Reads what people should know now, for each kind of message.

use latchkey_api::data_loss::StoreLoss;
use latchkey_api::keys::retention::{DAY_US, EXPIRY_WARNING_US};
use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_state::driver::ReadLimits;
use latchkey_state::{Moment, StoreError};
use serde::Serialize;
use sha2::{Digest as _, Sha256};

use super::NotifyError;
use crate::Admin;
use crate::keys::operations::{proposal, proposed_keys};
use crate::monitoring::data_loss::status;

/// How many keys of one kind are told apart. The store then has an entry of 150 kB. More keys are only counted.
const ITEMS_MAX: usize = 10_000;

/// A kind of message. Each has its own limit of one message a minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    StuckKeys,
    Proposals,
    ExpiringKeys,
    SuspectedDuplicates,
    DataLoss,
}

impl Kind {
    /// The `type` of its messages, from which its name in the store follows.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::StuckKeys => "latchkey.stuck_keys",
            Self::Proposals => "latchkey.proposals",
            Self::ExpiringKeys => "latchkey.expiring_keys",
            Self::SuspectedDuplicates => "latchkey.suspected_duplicates",
            Self::DataLoss => "latchkey.data_loss",
        }
    }
}

/// All that is open of one kind.
pub(super) struct Situation {
    pub(super) kind: Kind,
    /// When reading began.
    pub(super) read_at: StoreTime,
    pub(super) items: Vec<Item>,
    /// How many more there are, of which only the number is known.
    pub(super) unnamed: u64,
}

/// One thing to tell people.
pub(super) struct Item {
    /// Changes when people should hear of the thing again.
    pub(super) digest: String,
    pub(super) details: Details,
}

pub(super) enum Details {
    Key(NotifiedKey),
    Loss(StoreLoss),
}

/// What leaves the server about a key. The client's own key does not, because it opens the stored response.
#[derive(Serialize)]
pub(super) struct NotifiedKey {
    pub(super) identity: String,
    pub(super) namespace: String,
    pub(super) rule: String,
    pub(super) client: String,
    pub(super) label: Option<String>,
    pub(super) expires_at: String,
    pub(super) proposed_by: Option<String>,
}

impl Situation {
    const fn empty(kind: Kind, read_at: StoreTime) -> Self {
        Self { kind, read_at, items: Vec::new(), unnamed: 0 }
    }

    pub(super) fn total(&self) -> u64 {
        self.items.len() as u64 + self.unnamed
    }

    /// Adds a key, which is new again whenever its fence or `version` changes.
    fn add_key(
        &mut self,
        identity: &Identity,
        record: &Record,
        version: &str,
        author: Option<&str>,
    ) {
        if self.items.len() >= ITEMS_MAX {
            self.unnamed += 1;
            return;
        }
        let subject = &record.subject;
        let key = NotifiedKey {
            identity: identity.to_hex(),
            namespace: subject.namespace.clone(),
            rule: subject.rule.clone(),
            client: subject.client.clone(),
            label: Some(subject.label.clone()).filter(|label| !label.is_empty()),
            expires_at: crate::time_text::rfc3339(record.expires_at().0),
            proposed_by: author.map(str::to_owned),
        };
        let digest = digest(&format!("{} {} {version}", key.identity, record.fence.0));
        self.items.push(Item { digest, details: Details::Key(key) });
    }
}

/// The loss that no operator has acknowledged. It is new again if it grows, but not if a backup shortens it.
pub(super) async fn data_loss(admin: &Admin) -> Result<Situation, StoreError> {
    let mut situation = Situation::empty(Kind::DataLoss, admin.driver.moment().now);
    if let Some(loss) = status(&admin.driver).await?.loss {
        let digest = digest(&loss.until_us.to_string());
        situation.items.push(Item { digest, details: Details::Loss(loss) });
    }
    Ok(situation)
}

/// The message has only the number. Its link leads to the list.
pub(super) async fn suspected_duplicates(admin: &Admin) -> Result<Situation, StoreError> {
    let mut situation = Situation::empty(Kind::SuspectedDuplicates, admin.driver.moment().now);
    situation.unnamed = admin.driver.counts().await?.suspected_duplicates;
    Ok(situation)
}

/// The keys that need a person, that have a proposal, and that will soon expire.
pub(super) async fn of_keys(admin: &Admin) -> Result<[Situation; 3], NotifyError> {
    let read_at = admin.driver.moment().now;
    let mut stuck = Situation::empty(Kind::StuckKeys, read_at);
    let mut proposed = Situation::empty(Kind::Proposals, read_at);
    let mut expiring = Situation::empty(Kind::ExpiringKeys, read_at);
    let by_pointer = proposed_keys::read(admin).await?.keys;
    for (identity, key) in &by_pointer {
        let version = format!("{} {}", key.record.revision, key.author);
        proposed.add_key(identity, &key.record, &version, Some(key.author.as_str()));
    }
    let mut records = admin.driver.open_records(ReadLimits::STUCK);
    while let Some(page) = records.next().await? {
        let moment = admin.driver.moment();
        let keys: Vec<_> = page.iter().collect();
        let authors = proposal::authors(admin, &keys).await?;
        for (identity, record) in keys {
            if let Some(author) = authors.get(identity)
                && !by_pointer.contains_key(identity)
            {
                let version = format!("{} {author}", record.revision);
                proposed.add_key(identity, record, &version, Some(author));
            }
            if !needs_person(admin, record, moment) {
                continue;
            }
            stuck.add_key(identity, record, "", None);
            let left_us = record.expires_at().since(moment.now);
            if left_us <= EXPIRY_WARNING_US {
                // People hear of it a week before, and again on the last day.
                let version = format!("{} {}", record.expires_at().0, left_us <= DAY_US);
                expiring.add_key(identity, record, &version, None);
            }
        }
    }
    Ok([stuck, proposed, expiring])
}

/// Whether neither a retry, nor a late answer, nor a question will decide the key.
fn needs_person(admin: &Admin, record: &Record, moment: Moment) -> bool {
    let (now, resumed_at) = (moment.now, moment.resumed_at);
    let subject = &record.subject;
    let is_stuck =
        record.needs_decision(now, resumed_at) || record.is_out_of_attempts(now, resumed_at);
    let is_listening = record.listening_at(now).is_some();
    let is_asking = record.is_being_asked_about(now, resumed_at)
        && admin.settings.webhooks.asked.decides(&subject.namespace, &subject.rule);
    is_stuck && !is_listening && !is_asking
}

/// With 48 bits, a new key is taken for one of [`ITEMS_MAX`] others once in 28 billion times.
fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..6])
}
