//! Finds the master of each shard and connects to it: on a single server, through Sentinels, or in a cluster.
//!
//! The `sentinel` and `cluster` features of the crate `redis` are not used. Its Sentinel client does not compare
//! [epochs](super::sentinels), so it can pick an old master. Its cluster client retries failed commands by default, and
//! a store must send nothing twice.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use latchkey_core::data_loss::Evictions;
use redis::{RedisResult, Value};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::connection::{Connection, forbidden, late};
use super::connections::{Connected, Connections};
use super::script::Call;
use super::sentinels::Sentinels;
use super::settings::{Address, Settings, Topology};
use super::{locate, policy};
use crate::stores::network::{TimeLimit, keep_renewing};
use crate::stores::risks::{Risks, StoreRisk};
use crate::{Name, StoreError};

/// The interval and timeout for asking Sentinels. The server leaves an old master within twice this
/// time.
const SENTINEL_INTERVAL: Duration = Duration::from_millis(700);

/// How often the eviction policy is read. Administrators can change it at any time.
const POLICY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Masters(Arc<Inner>);

struct Inner {
    settings: Arc<Settings>,
    sentinels: Arc<Sentinels>,
    servers: Connections<Address>,
    masters: Connections<usize>,
}

impl Masters {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        let sentinels = Arc::new(Sentinels::new(Arc::clone(&settings)));
        Self::with(settings, sentinels)
    }

    fn with(settings: Arc<Settings>, sentinels: Arc<Sentinels>) -> Self {
        let (servers, masters) = (Connections::new(), Connections::new());
        Self(Arc::new(Inner { settings, sentinels, servers, masters }))
    }

    /// A second client for the same Redis masters, with its own connections.
    pub(super) fn another(&self) -> Self {
        Self::with(Arc::clone(&self.0.settings), Arc::clone(&self.0.sentinels))
    }

    pub(super) fn time_limit(&self) -> &TimeLimit {
        &self.0.settings.timeout
    }

    /// The risks found in the configuration of the Redis servers.
    pub(super) fn risks(&self) -> Vec<StoreRisk> {
        self.0.settings.risks.list()
    }

    pub(super) async fn evictions(&self) -> Evictions {
        if let Some(StoreRisk::Evicts(_)) = self.risks().first() {
            let servers = self.0.servers.open();
            let checks = servers
                .iter()
                .map(|server| timeout_at(self.deadline(), policy::check(server, &self.0.settings)));
            futures_util::future::join_all(checks).await;
        }
        self.0.settings.evictions.lock().clone()
    }

    /// Connects to all masters.
    pub(super) async fn connect(&self) -> Result<(), StoreError> {
        try_join_all(self.groups().map(|group| self.master(group))).await.map(drop)
    }

    /// Periodically reconnects the clients for normal and for large requests together, so that both
    /// always reach the same store.
    pub(super) fn keep_renewing(all: [&Self; 2]) -> Arc<Risks> {
        let weak = all.map(|it| Arc::downgrade(&it.0));
        keep_renewing(all[0].0.settings.hosts.clone(), move |has_moved| {
            let all = [Self(weak[0].upgrade()?), Self(weak[1].upgrade()?)];
            Some(async move {
                let fresh = all.each_ref().map(Self::another);
                let connected = try_join_all(fresh.iter().map(Self::connect)).await;
                for (old, fresh) in
                    all.iter().zip(&fresh).filter(|_| connected.is_ok() || has_moved)
                {
                    old.0.servers.replace(&fresh.0.servers);
                    old.0.masters.replace(&fresh.0.masters);
                }
                connected.map(drop)
            })
        })
    }

    /// Polls the Sentinels until the store is closed, and drops the connections to an old master after a failover.
    pub(super) fn supervise(&self) {
        self.repeat(SENTINEL_INTERVAL, |this, deadline| async move {
            let Topology::Sentinel(name) = &this.settings.topology else { return };
            let Ok(master) = this.sentinels.master(name, deadline).await else { return };
            for old in this.servers.open().iter().filter(|it| *it.address() != master) {
                tracing::warn!(old = %old.address(), new = %master, "the Sentinels name another master");
                old.fail();
            }
        });
    }

    pub(super) fn watch_policy(&self) {
        self.repeat(POLICY_INTERVAL, |this, deadline| async move {
            let servers = this.servers.open();
            if !servers.is_empty() {
                let is_present = |address: &str| {
                    servers.iter().any(|server| server.address().to_string() == address)
                };
                this.settings.risks.retain(is_present);
                this.settings.evictions.lock().retain(|address, _| is_present(address));
            }
            for server in servers {
                let checked = timeout_at(deadline, policy::check(&server, &this.settings)).await;
                if let Ok(Err(StoreError::Unfit(why))) = checked {
                    tracing::error!("{why}. Until then, requests can run twice");
                }
            }
        });
    }

    fn repeat<F: Future<Output = ()> + Send>(
        &self,
        period: Duration,
        look: impl Fn(Arc<Inner>, Instant) -> F + Send + 'static,
    ) {
        let (this, mut due) = (Arc::downgrade(&self.0), Instant::now() + period);
        tokio::spawn(async move {
            loop {
                sleep_until(due).await;
                let Some(this) = this.upgrade() else { return };
                due = Instant::now() + period;
                look(this, due).await;
            }
        });
    }

    /// The group of `shard`: the shards that one command can use together, identified by the first of them.
    pub(super) fn group(&self, shard: usize) -> usize {
        if self.0.settings.topology == Topology::Cluster { shard } else { 0 }
    }

    /// The groups of shards that one command can use together: one per shard in a cluster, and otherwise only one.
    pub(super) fn groups(&self) -> impl Iterator<Item = usize> {
        (0..Name::SHARDS).filter(|shard| self.group(*shard) == *shard)
    }

    /// Runs `talk` on the connection to the Redis master of the shard group `group`, within the request timeout.
    pub(super) async fn ask<F: Future<Output = RedisResult<Value>>>(
        &self,
        group: usize,
        talk: impl FnOnce(Arc<Connection>) -> F,
    ) -> Result<Value, StoreError> {
        let deadline = Instant::now() + self.0.settings.timeout.get();
        let answer = async {
            let master = timeout_at(deadline, self.master(group)).await.map_err(|_| late())??;
            let talk = async { talk(Arc::clone(&master)).await.map_err(|it| master.give_up(&it)) };
            master.until(deadline, talk).await
        };
        answer.await.map_err(StoreError::while_open)
    }

    /// A connection to the Redis master of the shard group `group`.
    pub(super) async fn master(&self, group: usize) -> Connected {
        self.0.masters.get(group, || self.clone().find(group)).await
    }

    /// Tries all hosts concurrently, since some may be down or partitioned. Returns the first master that is found.
    async fn find(self, group: usize) -> Connected {
        let settings = &self.0.settings;
        let hosts = match &settings.topology {
            Topology::Server => settings.hosts.clone(),
            Topology::Sentinel(name) => vec![self.0.sentinels.master(name, self.deadline()).await?],
            Topology::Cluster => [settings.hosts.clone(), self.0.servers.keys()].concat(),
        };
        let ways = hosts.into_iter().map(|host| self.find_by(host, group));
        let mut ways: FuturesUnordered<_> = ways.collect();
        let mut why = late();
        while let Some(way) = ways.next().await {
            match way {
                Ok(master) => return Ok(master),
                // Prefer a configuration error, which the operator can fix.
                Err(error) if !matches!(why, StoreError::Unfit(_)) => why = error,
                Err(_) => {}
            }
        }
        Err(why)
    }

    async fn find_by(&self, host: Address, group: usize) -> Connected {
        let (mut master, mut hides_nodes) = (self.server(host).await?, false);
        if self.0.settings.topology == Topology::Cluster {
            match master.until(self.deadline(), locate::in_cluster(&master, group)).await? {
                Some(address) => master = self.server(address).await?,
                // Without `CLUSTER SLOTS`, assume a sharding proxy that serves all hash slots. Accept that only if
                // the URL has a single host: several could be separate stores.
                None if self.0.settings.hosts == [master.address().clone()] => hides_nodes = true,
                None => return Err(unnamed_nodes(master.address())),
            }
        }
        let shards = (0..Name::SHARDS).filter(|shard| self.group(*shard) == group);
        // Probe the master with the write script. Replicas reject the call, and clusters reject it for several shards.
        let check = async {
            Call::checks(shards).run(&master).await.map_err(|error| {
                let why = master.give_up(&error);
                let is_elsewhere = hides_nodes && error.redirect_node().is_some();
                if is_elsewhere { unnamed_nodes(master.address()) } else { why }
            })
        };
        let reply = master.until(self.deadline(), check).await?;
        // Restart the timer that drops an unresponsive connection, because callers could not use it until now.
        master.heard();
        let forbidden = |result: &Value| {
            let Value::ServerError(error) = result else { return None };
            forbidden(&error.to_string())
        };
        reply.as_sequence().into_iter().flatten().find_map(forbidden).map_or(Ok(master), Err)
    }

    /// A connection to the server at `address`.
    async fn server(&self, address: Address) -> Connected {
        let (this, key) = (self.clone(), address.clone());
        let connect = async move {
            let settings = &this.0.settings;
            let login = settings.login()?;
            let open = Connection::open(settings, &address, &login, settings.database);
            let server = timeout_at(this.deadline(), open).await.map_err(|_| late())??;
            server.until(this.deadline(), policy::check(&server, settings)).await?;
            Ok(Arc::new(server))
        };
        self.0.servers.get(key, || connect).await
    }

    /// The deadline for one step of connecting.
    fn deadline(&self) -> Instant {
        Instant::now() + self.0.settings.connect_timeout()
    }
}

fn unnamed_nodes(address: &Address) -> StoreError {
    StoreError::Unfit(format!(
        "Redis at {address} does not name the nodes of a cluster. Allow `CLUSTER SLOTS`, or put one host \
         that serves all keys into the URL"
    ))
}
