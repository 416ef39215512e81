//! The way to the master of each shard.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use redis::{RedisResult, Value};
use tokio::time::{Instant, timeout, timeout_at};

use super::connection::{Connection, forbidden};
use super::links::{Connected, Links};
use super::script::Call;
use super::settings::{Address, Settings, Topology};
use super::{locate, policy};
use crate::{Name, StoreError};

/// How long connecting may take, if requests may not take longer. They do not wait for all of it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Masters(Arc<Inner>);

struct Inner {
    settings: Settings,
    servers: Links<Address>,
    masters: Links<usize>,
}

impl Masters {
    pub(super) fn new(settings: Settings) -> Self {
        Self(Arc::new(Inner { settings, servers: Links::new(), masters: Links::new() }))
    }

    /// The first of the shards that one command can use together with `shard`.
    pub(super) fn group(&self, shard: usize) -> usize {
        if self.0.settings.topology == Topology::Cluster { shard } else { 0 }
    }

    /// All groups.
    pub(super) fn groups(&self) -> impl Iterator<Item = usize> {
        (0..Name::SHARDS).filter(|shard| self.group(*shard) == *shard)
    }

    /// Lets `talk` use the master of `group`, within the time limit.
    pub(super) async fn ask<F: Future<Output = RedisResult<Value>>>(
        &self,
        group: usize,
        talk: impl FnOnce(Arc<Connection>) -> F,
    ) -> Result<Value, StoreError> {
        let deadline = Instant::now() + self.0.settings.timeout;
        let answer = match timeout_at(deadline, self.master(group)).await {
            Err(_) => Err(late()),
            Ok(Err(error)) => Err(error),
            Ok(Ok(master)) => match timeout_at(deadline, talk(Arc::clone(&master))).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(error)) => Err(master.give_up(&error)),
                Err(_) => {
                    master.fail();
                    Err(late())
                }
            },
        };
        answer.map_err(StoreError::while_open)
    }

    /// A connection to the master of `group`.
    pub(super) async fn master(&self, group: usize) -> Connected {
        self.0.masters.get(group, self.clone().find(group)).await
    }

    /// Asks all hosts at once. The first way that ends at a master is taken, since some of them may be
    /// dead, or cut off from the others.
    async fn find(self, group: usize) -> Connected {
        let mut hosts = self.0.settings.hosts.clone();
        if self.0.settings.topology == Topology::Cluster {
            hosts.extend(self.0.servers.keys());
        }
        let ways = hosts.into_iter().map(|host| self.find_by(host, group));
        let mut ways: FuturesUnordered<_> = ways.collect();
        let mut why = late();
        let deadline = Instant::now() + self.connect_timeout();
        while let Ok(Some(way)) = timeout_at(deadline, ways.next()).await {
            match way {
                Ok(master) => return Ok(master),
                // If there is something to change, say that.
                Err(error) if !matches!(why, StoreError::Unfit(_)) => why = error,
                Err(_) => {}
            }
        }
        Err(why)
    }

    async fn find_by(&self, host: Address, group: usize) -> Connected {
        let master = match &self.0.settings.topology {
            Topology::Server => host,
            Topology::Sentinel(name) => locate::by_sentinel(&self.0.settings, &host, name).await?,
            Topology::Cluster => locate::in_cluster(&*self.server(host).await?, group).await?,
        };
        let master = self.server(master).await?;
        let shards = (0..Name::SHARDS).filter(|shard| self.group(*shard) == group);
        // Replicas refuse this, and clusters refuse it for several shards.
        match Call::checks(shards).run(&master).await {
            Ok(reply) => {
                let forbidden = |result: &Value| {
                    let Value::ServerError(error) = result else { return None };
                    forbidden(&error.to_string())
                };
                reply
                    .as_sequence()
                    .into_iter()
                    .flatten()
                    .find_map(forbidden)
                    .map_or(Ok(master), Err)
            }
            Err(error) => Err(master.give_up(&error)),
        }
    }

    /// A connection to the server at `address`.
    async fn server(&self, address: Address) -> Connected {
        let (this, key) = (self.clone(), address.clone());
        let connect = async move {
            let settings = &this.0.settings;
            let server =
                Connection::open(settings, &address, &settings.login()?, settings.database).await?;
            policy::check(&server).await?;
            Ok(Arc::new(server))
        };
        let connect = timeout(self.connect_timeout(), connect);
        let connect = async { connect.await.unwrap_or_else(|_| Err(late())) };
        self.0.servers.get(key, connect).await
    }

    fn connect_timeout(&self) -> Duration {
        self.0.settings.timeout.max(CONNECT_TIMEOUT)
    }
}

fn late() -> StoreError {
    StoreError::Unavailable("Redis did not answer in time".to_owned())
}
