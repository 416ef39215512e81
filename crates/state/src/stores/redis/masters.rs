//! Finds the master of each shard and connects to it: on a single server, through Sentinels, or in
//! a cluster.
//!
//! The `sentinel` and `cluster` features of the crate `redis` are not used. Its Sentinel client
//! does not compare [epochs](super::sentinels), so it can pick an old master. Its cluster client
//! retries failed commands by default, and a store must send nothing twice.
//!
//! Each entry of the store belongs to one of [`Name::SHARDS`] shards, by its name.
//! A *group* is the shards that one command can use together: a single shard in a cluster, and
//! otherwise all of them. A *risk* is a setting of Redis that can lose keys.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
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

/// The interval and timeout for asking Sentinels. The server disconnects from an old master
/// within twice this time.
const SENTINEL_INTERVAL: Duration = Duration::from_millis(700);

/// How often the eviction policy is read. Administrators can change it at any time.
const POLICY_INTERVAL: Duration = Duration::from_secs(5);

/// A client with one connection to the master of each group. Clones share these connections.
#[derive(Clone)]
pub(super) struct Masters(Arc<Inner>);

struct Inner {
    settings: Arc<Settings>,
    sentinels: Arc<Sentinels>,
    /// The connection to each Redis server, by its address.
    servers: Connections<Address>,
    /// The master of each shard group. These connections are also in `servers`.
    masters: Connections<usize>,
}

impl Masters {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        let sentinels = Arc::new(Sentinels::new(Arc::clone(&settings)));
        Self::with(settings, sentinels)
    }

    fn with(settings: Arc<Settings>, sentinels: Arc<Sentinels>) -> Self {
        Self(Arc::new(Inner {
            settings,
            sentinels,
            servers: Connections::new(),
            masters: Connections::new(),
        }))
    }

    /// A second client for the same Redis masters, with its own connections.
    pub(super) fn with_own_connections(&self) -> Self {
        Self::with(Arc::clone(&self.0.settings), Arc::clone(&self.0.sentinels))
    }

    pub(super) fn time_limit(&self) -> &TimeLimit {
        &self.0.settings.timeout
    }

    /// The risks found in the configuration of the Redis servers.
    pub(super) fn risks(&self) -> Vec<StoreRisk> {
        self.0.settings.risks.list()
    }

    /// How many keys each server has deleted to free memory. Asks the servers again only if one is
    /// known to evict. That is the worst risk, so it comes first in the list.
    pub(super) async fn evictions(&self) -> Evictions {
        if let Some(StoreRisk::Evicts(_)) = self.risks().first() {
            let servers = self.0.servers.working();
            let checks = servers
                .iter()
                .map(|server| timeout_at(self.deadline(), policy::check(server, &self.0.settings)));
            join_all(checks).await;
        }
        self.0.settings.evictions.lock().clone()
    }

    /// Connects to all masters.
    pub(super) async fn connect(&self) -> Result<(), StoreError> {
        try_join_all(self.groups().map(|group| self.master(group))).await.map(drop)
    }

    /// The store has one client for normal requests and one for large ones. This reconnects both
    /// together from time to time, so that they always reach the same Redis.
    pub(super) fn keep_renewing(clients: [&Self; 2]) -> Arc<Risks> {
        let hosts = clients[0].0.settings.hosts.clone();
        let weak = clients.map(|client| Arc::downgrade(&client.0));
        // `has_moved` means that the hosts' names resolve to none of their old addresses.
        keep_renewing(hosts, move |has_moved| {
            let clients = [Self(weak[0].upgrade()?), Self(weak[1].upgrade()?)];
            Some(Self::renew(clients, has_moved))
        })
    }

    /// Gives both `clients` new connections. If connecting fails, they keep their old connections,
    /// unless the store `has_moved`.
    async fn renew(clients: [Self; 2], has_moved: bool) -> Result<(), StoreError> {
        let fresh_clients = clients.each_ref().map(Self::with_own_connections);
        let connected = try_join_all(fresh_clients.iter().map(Self::connect)).await;

        if connected.is_ok() || has_moved {
            for (client, fresh) in clients.iter().zip(&fresh_clients) {
                client.0.servers.replace(&fresh.0.servers);
                client.0.masters.replace(&fresh.0.masters);
            }
        }
        connected.map(drop)
    }

    /// Polls the Sentinels until the store is closed, and drops the connections to an old master
    /// after a failover.
    pub(super) fn watch_sentinels(&self) {
        self.repeat(SENTINEL_INTERVAL, |this, deadline| async move {
            let Topology::Sentinel(name) = &this.settings.topology else { return };
            let Ok(master) = this.sentinels.master(name, deadline).await else { return };

            for server in this.servers.working() {
                if *server.address() != master {
                    tracing::warn!(
                        old = %server.address(),
                        new = %master,
                        "the Sentinels name another master"
                    );
                    server.fail();
                }
            }
        });
    }

    /// Checks the configuration of all connected servers periodically, until the store is closed.
    pub(super) fn watch_policy(&self) {
        self.repeat(POLICY_INTERVAL, |this, deadline| async move {
            let servers = this.servers.working();
            // During an outage all servers seem gone, so forget none then.
            if !servers.is_empty() {
                forget_other_servers(&this.settings, &servers);
            }

            for server in servers {
                let checked = timeout_at(deadline, policy::check(&server, &this.settings)).await;
                if let Ok(Err(StoreError::Unfit(why))) = checked {
                    tracing::error!("{why}. Until then, requests can run twice");
                }
            }
        });
    }

    /// Runs `task` every `period` until the store is closed. Its deadline is the next run's start.
    fn repeat<F: Future<Output = ()> + Send>(
        &self,
        period: Duration,
        task: impl Fn(Arc<Inner>, Instant) -> F + Send + 'static,
    ) {
        let weak = Arc::downgrade(&self.0);
        let mut due = Instant::now() + period;
        tokio::spawn(async move {
            loop {
                sleep_until(due).await;
                let Some(this) = weak.upgrade() else { return };
                due = Instant::now() + period;
                task(this, due).await;
            }
        });
    }

    /// The group of `shard`, named by its first shard.
    pub(super) fn group(&self, shard: usize) -> usize {
        if self.0.settings.topology == Topology::Cluster { shard } else { 0 }
    }

    /// The first shard of each group.
    pub(super) fn groups(&self) -> impl Iterator<Item = usize> {
        (0..Name::SHARDS).filter(|shard| self.group(*shard) == *shard)
    }

    /// Runs `send` on the connection to the Redis master of the shard group `group`, within the
    /// request timeout.
    pub(super) async fn request<F: Future<Output = RedisResult<Value>>>(
        &self,
        group: usize,
        send: impl FnOnce(Arc<Connection>) -> F,
    ) -> Result<Value, StoreError> {
        let deadline = Instant::now() + self.0.settings.timeout.get();
        let master = timeout_at(deadline, self.master(group))
            .await
            .map_err(|_| late())?
            .map_err(StoreError::while_open)?;

        let exchange =
            async { send(Arc::clone(&master)).await.map_err(|error| master.give_up(&error)) };
        master.until(deadline, exchange).await.map_err(StoreError::while_open)
    }

    /// A connection to the Redis master of the shard group `group`.
    pub(super) async fn master(&self, group: usize) -> Connected {
        self.0.masters.get(group, || self.clone().find(group)).await
    }

    /// Tries all hosts concurrently, since some may be down or partitioned. Returns the first
    /// master that is found.
    async fn find(self, group: usize) -> Connected {
        let settings = &self.0.settings;
        let hosts = match &settings.topology {
            Topology::Server => settings.hosts.clone(),
            Topology::Sentinel(name) => vec![self.0.sentinels.master(name, self.deadline()).await?],
            Topology::Cluster => [settings.hosts.clone(), self.0.servers.keys()].concat(),
        };

        let mut attempts: FuturesUnordered<_> =
            hosts.into_iter().map(|host| self.find_through(host, group)).collect();
        let mut failure = late();
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(master) => return Ok(master),
                // Prefer a configuration error, which the operator can fix.
                Err(error) if !matches!(failure, StoreError::Unfit(_)) => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    /// Connects to `host`, or in a cluster to the master that `host` names, and checks that this
    /// server takes the writes of `group`.
    async fn find_through(&self, host: Address, group: usize) -> Connected {
        let mut master = self.server(host).await?;
        // Whether `host` refuses to say which nodes the cluster has.
        let mut hides_nodes = false;
        if self.0.settings.topology == Topology::Cluster {
            match master.until(self.deadline(), locate::in_cluster(&master, group)).await? {
                Some(address) => master = self.server(address).await?,
                // Without `CLUSTER SLOTS`, assume a sharding proxy that serves all hash slots.
                // Accept that only if the URL has a single host: several could be separate stores.
                None if self.0.settings.hosts == [master.address().clone()] => hides_nodes = true,
                None => return Err(unnamed_nodes(master.address())),
            }
        }

        self.check_writes(&master, group, hides_nodes).await?;
        Ok(master)
    }

    /// Calls the store's Lua script on `master`, with nothing to write. Replicas reject the call,
    /// and clusters reject it for several shards.
    /// `hides_nodes` says that `master` has refused to name the cluster's nodes.
    async fn check_writes(
        &self,
        master: &Connection,
        group: usize,
        hides_nodes: bool,
    ) -> Result<(), StoreError> {
        let shards = (0..Name::SHARDS).filter(|shard| self.group(*shard) == group);
        let check = async {
            Call::checks(shards).run(master).await.map_err(|error| {
                let why = master.give_up(&error);
                let is_elsewhere = hides_nodes && error.redirect_node().is_some();
                if is_elsewhere { unnamed_nodes(master.address()) } else { why }
            })
        };
        let reply = master.until(self.deadline(), check).await?;

        // Restart the timer that drops an unresponsive connection, because callers could not use it
        // until now.
        master.record_reply();

        ensure_nothing_is_forbidden(&reply)
    }

    /// A connection to the server at `address`.
    async fn server(&self, address: Address) -> Connected {
        self.0.servers.get(address.clone(), || self.clone().connect_to(address)).await
    }

    /// Opens a new connection, and checks the server's configuration.
    async fn connect_to(self, address: Address) -> Connected {
        let settings = &self.0.settings;
        let login = settings.login()?;
        let open = Connection::open(settings, &address, &login, settings.database);
        let server = timeout_at(self.deadline(), open).await.map_err(|_| late())??;

        server.until(self.deadline(), policy::check(&server, settings)).await?;
        Ok(Arc::new(server))
    }

    /// The deadline for one step of connecting.
    fn deadline(&self) -> Instant {
        Instant::now() + self.0.settings.connect_timeout()
    }
}

/// Drops the risks and the eviction counts of all servers that are not among `present`.
fn forget_other_servers(settings: &Settings, present: &[Arc<Connection>]) {
    let is_present =
        |address: &str| present.iter().any(|server| server.address().to_string() == address);
    settings.risks.retain(is_present);
    settings.evictions.lock().retain(|address, _| is_present(address));
}

/// Fails if Redis forbids a command of the write script. The script returns each write's error in
/// its `reply`, and does not fail itself.
fn ensure_nothing_is_forbidden(reply: &Value) -> Result<(), StoreError> {
    for result in reply.as_sequence().unwrap_or_default() {
        if let Value::ServerError(error) = result
            && let Some(error) = forbidden(&error.to_string())
        {
            return Err(error);
        }
    }
    Ok(())
}

fn unnamed_nodes(address: &Address) -> StoreError {
    StoreError::Unfit(format!(
        "Redis at {address} does not name the nodes of a cluster. Allow `CLUSTER SLOTS`, or put \
         one host that serves all keys into the URL"
    ))
}
