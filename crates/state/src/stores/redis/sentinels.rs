//! Which master the Sentinels have chosen.
//!
//! In a network partition, the Sentinels cannot demote the old master, and a Sentinel on that
//! master's side still names it. The highest epoch is the latest choice (Redis' manual for
//! Sentinel, "Configuration epochs"). The `sentinel` feature of the crate `redis` does not compare
//! epochs, so it is not used.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use redis::Value;
use tokio::time::{Instant, timeout, timeout_at};

use super::connection::{Connection, late};
use super::connections::{Connected, Connections};
use super::locate;
use super::settings::{Address, Settings};
use crate::StoreError;
use crate::stores::url::Login;

pub(super) struct Sentinels {
    settings: Arc<Settings>,
    connections: Connections<Address>,
    /// The Sentinels' latest configuration epoch, and its master.
    latest: Mutex<Option<Vote>>,
}

/// The master that a Sentinel names, and the configuration epoch in which it was chosen.
#[derive(Clone, PartialEq, Eq)]
struct Vote {
    epoch: u64,
    master: Address,
}

impl Sentinels {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        Self { settings, connections: Connections::new(), latest: Mutex::default() }
    }

    /// Asks all Sentinels until `deadline`, and returns the master with the highest epoch. Votes
    /// break a tie.
    pub(super) async fn master(
        &self,
        name: &str,
        deadline: Instant,
    ) -> Result<Address, StoreError> {
        let requests = self.settings.hosts.iter().map(|host| self.ask(host, name, deadline));
        let replies = join_all(requests).await;

        let votes: Vec<&Vote> = replies.iter().flatten().collect();
        let winner = votes.iter().copied().max_by_key(|vote| {
            let supporters = votes.iter().filter(|other| *other == vote).count();
            (vote.epoch, supporters)
        });
        let Some(winner) = winner else {
            return Err(no_master(replies.into_iter().filter_map(Result::err)));
        };

        // An epoch below the known one usually comes from a Sentinel that is cut off. But epochs
        // also begin again if all Sentinels are replaced. So accept it only if most have answered.
        let most_have_answered = 2 * votes.len() > replies.len();
        let mut latest = self.latest.lock();
        if let Some(known) = &*latest
            && winner.epoch < known.epoch
            && !most_have_answered
        {
            return Ok(known.master.clone());
        }

        *latest = Some(winner.clone());
        Ok(winner.master.clone())
    }

    /// Asks the Sentinel at `address` for the master of this `name`.
    async fn ask(
        &self,
        address: &Address,
        name: &str,
        deadline: Instant,
    ) -> Result<Vote, StoreError> {
        let connecting = self
            .connections
            .get(address.clone(), || connect(Arc::clone(&self.settings), address.clone()));
        let sentinel = timeout_at(deadline, connecting).await.map_err(|_| late())??;
        sentinel.until(deadline, read_vote(&sentinel, name)).await
    }
}

async fn read_vote(sentinel: &Connection, name: &str) -> Result<Vote, StoreError> {
    // During a failover, only `GET-MASTER-ADDR-BY-NAME` returns the new address.
    let get_fields = redis::cmd("SENTINEL").arg("MASTER").arg(name).take();
    let get_master = redis::cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg(name).take();
    let (fields, master) =
        tokio::join!(biased; sentinel.send(&get_fields), sentinel.send(&get_master));

    let master = master.map_err(|error| sentinel.give_up(&error))?;
    let address = sentinel.address();
    let Some(master) = locate::address(&master, address) else {
        return Err(StoreError::Unfit(format!("the Sentinel at {address} knows no `{name}`")));
    };

    // The ACL may forbid `SENTINEL MASTER`. Without epochs, the majority decides.
    let epoch = fields.ok().and_then(parse_epoch).unwrap_or(0);
    Ok(Vote { epoch, master })
}

/// The configuration epoch in a reply to `SENTINEL MASTER`.
fn parse_epoch(reply: Value) -> Option<u64> {
    let fields: HashMap<String, String> = redis::from_redis_value(reply).ok()?;
    fields.get("config-epoch")?.parse().ok()
}

/// The error to report when all Sentinels have failed. Prefers a configuration error.
fn no_master(errors: impl Iterator<Item = StoreError>) -> StoreError {
    let mut error =
        errors.max_by_key(|error| matches!(error, StoreError::Unfit(_))).unwrap_or_else(late);
    if let StoreError::Down(why) | StoreError::Late(why) | StoreError::Unfit(why) = &mut error {
        why.insert_str(0, "no Sentinel names a master: ");
    }
    error
}

/// Connects to the Sentinel at `address`.
pub(super) async fn connect(settings: Arc<Settings>, address: Address) -> Connected {
    // Sentinels use the same credentials as the Redis servers, or need none.
    let connect = async {
        match Connection::open(&settings, &address, &settings.login()?, 0).await {
            // The Sentinel may have refused the login, so try without one. Sentinels have only the
            // database 0.
            Err(StoreError::Unfit(_)) => {
                Connection::open(&settings, &address, &Login::default(), 0).await
            }
            connected => connected,
        }
    };
    timeout(settings.connect_timeout(), connect).await.map_err(|_| late())?.map(Arc::new)
}
