//! Reads the open problems for each kind of notification that the server posts to operators. All
//! open problems of one kind are a *situation*.
//!
//! Each problem has a digest, and people hear of each digest once. So a digest includes whatever
//! should cause another message. A *finding* is a problem on the status page. A *proposal* is an
//! operator's change of a key that waits for a second operator's approval.

use std::collections::BTreeSet;

use latchkey_api::Named as _;
use latchkey_api::data_loss::StoreLoss;
use latchkey_api::keys::retention::EXPIRY_WARNING;
use latchkey_api::overview::status::{Finding, FindingKind, Status};
use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Record, State};
use latchkey_core::time::{DAY, StoreTime};
use latchkey_state::StoreError;
use latchkey_state::driver::ReadLimits;
use latchkey_state::duplicates::{List, id_of};
use serde::Serialize;
use sha2::{Digest as _, Sha256};

use super::NotifyError;
use crate::Admin;
use crate::auth::scope::Scope;
use crate::keys::operations::{proposal, proposed_keys};
use crate::keys::view::View;
use crate::monitoring::data_loss::status;
use crate::monitoring::duplicates::unchecked_names;

/// How many keys of one kind are told apart. The store then has an entry of 150 kB. More keys are
/// only counted.
const ITEMS_MAX: usize = 10_000;

/// A kind of message. Each has its own limit of one message a minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    StuckKeys,
    Proposals,
    ExpiringKeys,
    SuspectedDuplicates,
    DataLoss,
    /// Any other finding of the status.
    Finding(FindingKind),
}

impl Kind {
    /// The `type` of its messages, from which its name in the store follows.
    pub(super) fn name(self) -> String {
        let name = match self {
            Self::StuckKeys => FindingKind::StuckKeys.name(),
            Self::Proposals => FindingKind::Proposals.name(),
            Self::ExpiringKeys => "expiring_keys",
            Self::SuspectedDuplicates => FindingKind::SuspectedDuplicates.name(),
            Self::DataLoss => FindingKind::DataLoss.name(),
            Self::Finding(kind) => kind.name(),
        };
        format!("latchkey.{name}")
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
    Finding(Finding),
    /// The message has only the number. Its link leads to the list.
    Duplicate,
}

/// What leaves the server about a key. The client's own key does not, because it opens the stored
/// response.
#[derive(Serialize)]
pub(super) struct NotifiedKey {
    pub(super) identity: String,
    pub(super) namespace: String,
    pub(super) rule: String,
    pub(super) client: String,
    pub(super) label: Option<String>,
    pub(super) expires_at: String,
    pub(super) proposed_by: Option<String>,
    #[serde(skip)]
    pub(super) is_held_after_503: bool,
}

impl Situation {
    const fn empty(kind: Kind, read_at: StoreTime) -> Self {
        Self { kind, read_at, items: Vec::new(), unnamed: 0 }
    }

    pub(super) fn total(&self) -> u64 {
        self.items.len() as u64 + self.unnamed
    }

    /// The digests that need no further message once people have heard of this situation.
    pub(super) fn digests(&self) -> BTreeSet<String> {
        let mut digests = BTreeSet::new();
        for item in &self.items {
            digests.insert(item.digest.clone());
            if let Details::Finding(finding) = &item.details {
                // Cover the finding's milder form too: it is no news that it is no longer urgent.
                let is_urgent = false;
                digests.insert(finding_digest(finding.kind, &finding.rule, is_urgent));
            }
        }
        digests
    }

    /// Adds a key. It is new again whenever `version` changes, or its fence, which rises with each
    /// attempt. `author` is who has proposed a change.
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
            expires_at: crate::time_text::rfc3339(record.expires_at()),
            proposed_by: author.map(str::to_owned),
            is_held_after_503: matches!(record.state, State::Held { last_status: Some(503), .. }),
        };
        let digest = digest(&format!("{} {} {version}", key.identity, record.fence.0));
        self.items.push(Item { digest, details: Details::Key(key) });
    }
}

/// The loss that no operator has acknowledged. It is new again if it grows, but not if a backup
/// shortens it.
pub(super) async fn data_loss(admin: &Admin) -> Result<Situation, StoreError> {
    let mut situation = Situation::empty(Kind::DataLoss, admin.driver.moment().now);
    if let Some(loss) = status(&admin.driver).await?.loss {
        let digest = digest(&loss.until_us.0.to_string());
        situation.items.push(Item { digest, details: Details::Loss(loss) });
    }
    Ok(situation)
}

/// The requests that may have run twice, and that no operator has checked.
pub(super) async fn suspected_duplicates(admin: &Admin) -> Result<Situation, StoreError> {
    let mut situation = Situation::empty(Kind::SuspectedDuplicates, admin.driver.moment().now);
    let (names, _is_cut) = unchecked_names(admin, &Scope::ALL, &[List::Suspected]).await?;
    for name in names {
        situation.items.push(Item { digest: digest(&id_of(name)), details: Details::Duplicate });
    }
    Ok(situation)
}

/// One situation for each kind of finding that no other function of this file reads. It is empty if
/// `status` has no such finding. A finding is new for each rule, and again if it becomes urgent.
pub(super) fn of_findings(status: &Status, read_at: StoreTime) -> Vec<Situation> {
    use FindingKind::{DataLoss, Other, Proposals, StuckKeys, SuspectedDuplicates};
    let mut situations = Vec::new();
    for kind in FindingKind::all() {
        if matches!(kind, DataLoss | SuspectedDuplicates | StuckKeys | Proposals | Other) {
            continue;
        }

        let mut situation = Situation::empty(Kind::Finding(kind), read_at);
        for finding in status.findings.iter().filter(|finding| finding.kind == kind) {
            let digest = finding_digest(kind, &finding.rule, finding.is_urgent);
            situation.items.push(Item { digest, details: Details::Finding(finding.clone()) });
        }
        situations.push(situation);
    }
    situations
}

/// The keys that need a person, that have a proposal, and that will soon expire.
pub(super) async fn of_keys(admin: &Admin) -> Result<[Situation; 3], NotifyError> {
    let read_at = admin.driver.moment().now;
    let mut stuck = Situation::empty(Kind::StuckKeys, read_at);
    let mut proposed = Situation::empty(Kind::Proposals, read_at);
    let mut expiring = Situation::empty(Kind::ExpiringKeys, read_at);

    // The scan below reads only stuck and running keys. An index has the proposals for the others.
    let from_index = proposed_keys::read(admin).await?.keys;
    for (identity, key) in &from_index {
        let author = key.proposed.author.as_deref();
        let version = format!("{} {}", key.record.revision, author.unwrap_or_default());
        proposed.add_key(identity, &key.record, &version, author);
    }

    let mut records = admin.driver.open_records(ReadLimits::STUCK);
    while let Some(page) = records.next().await? {
        let view = View::now(admin);
        let keys: Vec<_> = page.iter().collect();
        let proposals = proposal::of_keys(admin, &keys).await?;
        for (identity, record) in keys {
            if let Some(author) =
                proposals.get(identity).and_then(|proposal| proposal.author.as_ref())
                && !from_index.contains_key(identity)
            {
                let version = format!("{} {author}", record.revision);
                proposed.add_key(identity, record, &version, Some(author));
            }

            if !view.needs_person(record) {
                continue;
            }
            stuck.add_key(identity, record, "", None);
            let left = record.expires_at().since(view.moment.now);
            if left <= EXPIRY_WARNING {
                // People hear of it a week before, and again on the last day.
                let version = format!("{} {}", record.expires_at().0, left <= DAY);
                expiring.add_key(identity, record, &version, None);
            }
        }
    }
    Ok([stuck, proposed, expiring])
}

fn finding_digest(kind: FindingKind, rule: &str, is_urgent: bool) -> String {
    digest(&format!("{} {is_urgent} {rule}", kind.name()))
}

/// With 48 bits, a new key is taken for one of [`ITEMS_MAX`] others once in 28 billion times.
fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..6])
}
