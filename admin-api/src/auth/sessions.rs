//! Stores browsers' sessions, and sets their longest life. The idle timeout is in
//! `crates/state/src/collections.rs`.
//!
//! Sessions are in the store, so they work on every server, and survive a restart.
//!
//! The browser has a session's random *id* in a cookie. The session's *name* in the store is the
//! digest of that id. Its *proof* says how the user signed in, such as with which token.

use std::collections::HashMap;
use std::time::Duration;

use latchkey_core::hex;
use latchkey_core::time::StoreTime;
use latchkey_state::collections::SESSION_IDLE;
use latchkey_state::tables::{Encoding, Json, RowChange, Table};
use latchkey_state::{Collection, Driver, Kept, Name, StoreError};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::Proof;
use super::tokens::digest;
use crate::Signer;
use crate::secrets::random::random_hex;

/// How long a session lasts: a shift.
pub(crate) const LIFE: Duration = Duration::from_secs(12 * 3600);

/// How often the store learns that a session is in use. An idle session ends up to this
/// much early.
const WRITE_INTERVAL: Duration = Duration::from_secs(120);

/// How many sessions are remembered for when the store is away.
const REMEMBERED_MAX: usize = 1024;

/// The sessions that this server has seen. It needs them only while the store is away, when
/// operators have to see what is wrong.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<HashMap<Name, Session>>);

/// A session, as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Session {
    proof: Proof,
    ends_at_us: StoreTime,
    used_at_us: StoreTime,
    /// From where the user signed in.
    #[serde(default)]
    address: String,
    /// Its name in the store, so that a copy under another name is not valid.
    name: String,
    /// Whether it was made with the gateways' secret.
    #[serde(skip)]
    is_signed: bool,
}

/// An open session.
pub(crate) struct Listed {
    pub(crate) name: Name,
    pub(crate) proof: Proof,
    pub(crate) used_at: StoreTime,
    pub(crate) address: String,
}

/// What a session is looked up for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Use {
    /// A request, which keeps the session open.
    Request,
    /// To see if it is still open.
    Check,
}

// === impl Sessions ===

impl Sessions {
    /// Stores a new session that lasts at most for `life`, and returns its id.
    pub(crate) async fn begin(
        &self,
        driver: &Driver,
        signer: &Signer,
        (proof, life): (Proof, Duration),
        address: &str,
    ) -> Result<String, StoreError> {
        let id = random_hex::<32>();
        let now = driver.moment().now;
        let session = Session {
            proof,
            ends_at_us: now.plus(life),
            used_at_us: now,
            address: address.to_owned(),
            name: hex::encode(&name(&id).0),
            is_signed: true,
        };

        table(driver, signer).add(name(&id), &session, Kept::Listed).await?;
        self.remember(name(&id), Some(session));
        Ok(id)
    }

    /// Whether this server has seen the session of this id.
    pub(crate) fn know(&self, id: &str) -> bool {
        self.0.lock().contains_key(&name(id))
    }

    /// How the session of this id began, and whether it is signed with the gateways' secret. `None`
    /// if it is over. A request also notes in the store that the session is in use.
    pub(super) async fn proof(
        &self,
        driver: &Driver,
        signer: &Signer,
        id: &str,
        use_of: Use,
    ) -> Result<Option<(Proof, bool)>, StoreError> {
        let name = name(id);
        let table = table(driver, signer);
        // The closure returns the change to the row (`None` for no write), and the open session.
        let read = table.update(name, |session, moment| {
            let Some(session) = session.filter(|session| session.is_open(moment.now)) else {
                return (None, None);
            };
            let is_write_due = moment.now >= session.used_at_us.plus(WRITE_INTERVAL);
            if use_of == Use::Check || !is_write_due {
                return (None, Some(session));
            }

            let session = Session { used_at_us: moment.now, ..session };
            (Some(RowChange::Put(session.clone(), Kept::Listed)), Some(session))
        });

        let session = match read.await {
            Ok(session) => {
                self.remember(name, session.clone());
                session
            }
            // The store is away, so go by this server's copy.
            Err(error) => match self.0.lock().get(&name) {
                Some(session) => Some(session.clone()),
                None => return Err(error),
            },
        };

        let now = driver.moment().now;
        Ok(session
            .filter(|session| session.is_open(now))
            .map(|session| (session.proof, session.is_signed)))
    }

    /// Replaces this server's copy of a session, or drops it for `None`. A full map starts again
    /// empty.
    fn remember(&self, name: Name, session: Option<Session>) {
        let mut remembered = self.0.lock();
        remembered.remove(&name);
        if remembered.len() >= REMEMBERED_MAX {
            remembered.clear();
        }
        remembered.extend(session.map(|session| (name, session)));
    }

    /// The open sessions.
    pub(crate) async fn list(&self, driver: &Driver) -> Result<Vec<Listed>, StoreError> {
        let mut open = Vec::new();
        for (name, session) in table(driver, &Signer::default()).rows(usize::MAX).await? {
            let Session { proof, used_at_us: used_at, address, .. } = session;
            open.push(Listed { name, proof, used_at, address });
        }
        Ok(open)
    }

    pub(crate) async fn end(&self, driver: &Driver, id: &str) -> Result<(), StoreError> {
        self.delete(driver, name(id)).await
    }

    pub(crate) async fn delete(&self, driver: &Driver, name: Name) -> Result<(), StoreError> {
        self.remember(name, None);
        let ended = table(driver, &Signer::default()).delete(name).await;
        ended.map(drop).inspect_err(|error| warn!(%error, "a session could not be ended"))
    }
}

// === impl Session ===

impl Session {
    fn end(&self) -> StoreTime {
        self.ends_at_us.min(self.used_at_us.plus(SESSION_IDLE))
    }

    fn is_open(&self, now: StoreTime) -> bool {
        now < self.end()
    }
}

/// JSON, and a signature after it if the session is signed.
struct SignedJson<'a>(&'a Signer);

impl Encoding<Session> for SignedJson<'_> {
    fn encode(&self, name: Name, session: &Session) -> String {
        let text = Json.encode(name, session);
        if session.is_signed { self.0.sign(text) } else { text }
    }

    fn decode(&self, name: Name, text: &str) -> Option<Session> {
        let (text, is_signed) = self.0.verify(text);
        let session: Session = Json.decode(name, text)?;
        let is_own = session.name == hex::encode(&name.0);
        Some(Session { is_signed: is_signed && is_own, ..session })
    }
}

fn table<'a>(driver: &Driver, signer: &'a Signer) -> Table<Session, SignedJson<'a>> {
    Table::with_encoding(driver.side_data(), Collection::Sessions, SignedJson(signer))
}

/// The id itself is not stored.
fn name(id: &str) -> Name {
    Name(digest(id.as_bytes()))
}
