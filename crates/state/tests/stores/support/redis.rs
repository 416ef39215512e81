//! Stores on a Redis that all tests share.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use latchkey_harness::ports;
use latchkey_harness::redis::{Cluster, RedisServer};
use latchkey_harness::wait::until_some;
use latchkey_state::stores::redis::RedisStore;
use latchkey_state::{Store, StoreError};
use tokio::sync::{Mutex, MutexGuard};

use super::Fixture;

pub(crate) async fn connect(url: &str) -> Result<Arc<dyn Store>, StoreError> {
    Ok(Arc::new(RedisStore::connect(&url.parse().unwrap()).await?))
}

/// Starts a Redis cluster whose only node has all slots, with the command `CLUSTER` renamed to `name`.
pub(crate) async fn start_whole_cluster(name: &str) -> RedisServer {
    let bus = ports::free().unwrap().port().to_string();
    let renamed = ["--rename-command", "CLUSTER", name];
    let renamed = if name == "CLUSTER" { &[][..] } else { &renamed };
    let settings = [&["--cluster-enabled", "yes", "--cluster-port", &bus], renamed].concat();
    let server = RedisServer::start(&settings).await;
    server.tell(&format!("{name} ADDSLOTSRANGE 0 16383")).await;
    let info = async || server.ask::<String>(redis::cmd(name).arg("INFO")).await;
    until_some("the cluster is ready", async || info().await.contains("state:ok").then_some(()))
        .await;
    server
}

/// Two clients of one store, used in turn like two Latchkey servers. No test reaches their timeout.
struct Stores([Arc<dyn Store>; 2], AtomicUsize);

impl Stores {
    async fn connect(url: &str) -> Self {
        let url = format!("{url}?timeout_ms=60000");
        Self([connect(&url).await.unwrap(), connect(&url).await.unwrap()], AtomicUsize::new(0))
    }

    fn next(&self) -> Arc<dyn Store> {
        Arc::clone(&self.0[self.1.fetch_add(1, Ordering::Relaxed) % 2])
    }
}

/// One database of the shared Redis server.
pub(crate) struct Redis {
    stores: Stores,
    _server: Arc<RedisServer>,
}

impl Fixture for Redis {
    async fn start() -> Self {
        static SERVER: Mutex<Weak<RedisServer>> = Mutex::const_new(Weak::new());
        static DATABASES: AtomicUsize = AtomicUsize::new(0);
        let mut running = SERVER.lock().await;
        let server = match running.upgrade() {
            Some(server) => server,
            None => Arc::new(RedisServer::start(&["--databases", "1000"]).await),
        };
        *running = Arc::downgrade(&server);
        let database = DATABASES.fetch_add(1, Ordering::Relaxed);
        Self { stores: Stores::connect(&server.url(&database.to_string())).await, _server: server }
    }

    fn store(&self) -> Arc<dyn Store> {
        self.stores.next()
    }
}

/// A cluster. It has only one database, so tests use it one after the other.
pub(crate) struct RedisCluster {
    stores: Stores,
    _alone: MutexGuard<'static, ()>,
    _cluster: Arc<Cluster>,
}

impl Fixture for RedisCluster {
    async fn start() -> Self {
        static CLUSTER: Mutex<Weak<Cluster>> = Mutex::const_new(Weak::new());
        static ALONE: Mutex<()> = Mutex::const_new(());
        let mut running = CLUSTER.lock().await;
        let cluster = match running.upgrade() {
            Some(cluster) => cluster,
            None => Arc::new(Cluster::start(0).await),
        };
        *running = Arc::downgrade(&cluster);
        drop(running);
        let alone = ALONE.lock().await;
        for master in &cluster.masters {
            let () = master.ask(&redis::cmd("FLUSHALL")).await;
        }
        Self { stores: Stores::connect(&cluster.url()).await, _alone: alone, _cluster: cluster }
    }

    fn store(&self) -> Arc<dyn Store> {
        self.stores.next()
    }
}
