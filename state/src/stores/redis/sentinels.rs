//! Which master the Sentinels have chosen.
//!
//! In a network partition, the Sentinels cannot demote the old master, and a Sentinel on that master's side still names
//! it. The highest epoch is the latest choice (Redis' manual for Sentinel, "Configuration epochs"). The `sentinel`
//! feature of the crate `redis` does not compare epochs, so it is not used.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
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
    latest: Mutex<Option<(u64, Address)>>,
}

impl Sentinels {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        Self { settings, connections: Connections::new(), latest: Mutex::default() }
    }

    /// Asks all Sentinels until `deadline`, and returns the master with the highest epoch. Votes break a tie.
    pub(super) async fn master(
        &self,
        name: &str,
        deadline: Instant,
    ) -> Result<Address, StoreError> {
        let answers =
            join_all(self.settings.hosts.iter().map(|it| self.ask(it, name, deadline))).await;
        let named: Vec<_> = answers.iter().flatten().collect();
        let votes =
            |it: &&&(u64, Address)| (it.0, named.iter().filter(|other| other == it).count());
        let Some((epoch, master)) = named.iter().max_by_key(votes) else {
            let errors = answers.into_iter().filter_map(Result::err);
            let error = errors.max_by_key(|it| matches!(it, StoreError::Unfit(_)));
            let mut error = error.unwrap_or_else(late);
            if let StoreError::Down(why) | StoreError::Late(why) | StoreError::Unfit(why) =
                &mut error
            {
                why.insert_str(0, "no Sentinel names a master: ");
            }
            return Err(error);
        };
        let mut latest = self.latest.lock();
        // Accept a lower epoch only if most Sentinels have answered. Epochs begin again if all Sentinels are replaced.
        latest.take_if(|(known, _)| *known <= *epoch || 2 * named.len() > answers.len());
        Ok(latest.get_or_insert_with(|| (*epoch, master.clone())).1.clone())
    }

    async fn ask(
        &self,
        at: &Address,
        name: &str,
        deadline: Instant,
    ) -> Result<(u64, Address), StoreError> {
        let connecting =
            self.connections.get(at.clone(), || connect(Arc::clone(&self.settings), at.clone()));
        let sentinel = timeout_at(deadline, connecting).await.map_err(|_| late())??;
        let talk = async {
            // During a failover, only `GET-MASTER-ADDR-BY-NAME` returns the new address.
            let commands = ["MASTER", "GET-MASTER-ADDR-BY-NAME"]
                .map(|it| redis::cmd("SENTINEL").arg(it).arg(name).take());
            let (fields, master) =
                tokio::join!(biased; sentinel.send(&commands[0]), sentinel.send(&commands[1]));
            let master = locate::address(&master.map_err(|error| sentinel.give_up(&error))?, at);
            let unknown = || StoreError::Unfit(format!("the Sentinel at {at} knows no `{name}`"));
            // The ACL may forbid `SENTINEL MASTER`. Without epochs, the majority decides.
            let fields = fields
                .ok()
                .and_then(|it| redis::from_redis_value::<HashMap<String, String>>(it).ok());
            let epoch = fields.and_then(|it| it.get("config-epoch")?.parse().ok());
            Ok((epoch.unwrap_or(0), master.ok_or_else(unknown)?))
        };
        sentinel.until(deadline, talk).await
    }
}

pub(super) async fn connect(settings: Arc<Settings>, at: Address) -> Connected {
    // Sentinels use the same credentials as the Redis servers, or need none.
    let connect = async {
        match Connection::open(&settings, &at, &settings.login()?, 0).await {
            Err(StoreError::Unfit(_)) => {
                Connection::open(&settings, &at, &Login::default(), 0).await
            }
            connected => connected,
        }
    };
    timeout(settings.connect_timeout(), connect).await.map_err(|_| late())?.map(Arc::new)
}
