//! Three Redis servers behind three Sentinels.

use futures_util::future::join_all;
use latchkey_harness::redis::RedisServer;
use latchkey_harness::wait::until_some;

/// How long a master may be silent. A promotion closes the Sentinels' links, which then count as down since their last
/// ping, up to 1 s ago (`sentinelCheckSubjectivelyDown`). With a limit near that, a second failover can follow.
pub(crate) const DOWN_AFTER_MS: u64 = 2_500;

pub(crate) struct Sentinels {
    pub(crate) nodes: Vec<RedisServer>,
    pub(crate) sentinels: Vec<RedisServer>,
}

impl Sentinels {
    pub(crate) async fn start(settings: &[&str]) -> Self {
        let nodes = join_all([settings; 3].map(RedisServer::start)).await;
        for node in &nodes {
            node.tell("ACL SETUSER inner on >secret ~* &* +@all").await;
            node.set("masteruser", "inner").await;
            node.set("masterauth", "secret").await;
        }
        for replica in &nodes[1..] {
            replica.tell(&format!("REPLICAOF 127.0.0.1 {}", nodes[0].port)).await;
        }
        until_some("the replicas have a copy", async || {
            (nodes[0].info("replication").await.matches("state=online").count() == 2).then_some(())
        })
        .await;
        let sentinels = join_all([&nodes[0]; 3].map(RedisServer::sentinel)).await;
        for sentinel in &sentinels {
            let settings = "quorum 2 failover-timeout 2000 auth-user inner auth-pass secret";
            sentinel.tell(&format!("SENTINEL SET latchkey {settings}")).await;
            fail_over_after(sentinel, DOWN_AFTER_MS).await;
        }
        for node in &nodes {
            // So that Sentinels log in.
            node.tell("CLIENT KILL USER default").await;
        }
        for sentinel in &sentinels {
            until_some("the Sentinels know all", async || {
                sentinel.info("sentinel").await.contains("slaves=2,sentinels=3").then_some(())
            })
            .await;
        }
        Self { nodes, sentinels }
    }

    /// Sets how long a master may be silent.
    pub(crate) async fn fail_over_after(&self, ms: u64) {
        for sentinel in &self.sentinels {
            fail_over_after(sentinel, ms).await;
        }
    }

    pub(crate) fn url(&self) -> String {
        let hosts: Vec<_> =
            self.sentinels.iter().map(|it| format!("127.0.0.1:{}", it.port)).collect();
        format!("redis+sentinel://{}/latchkey", hosts.join(","))
    }
}

async fn fail_over_after(sentinel: &RedisServer, ms: u64) {
    sentinel.tell(&format!("SENTINEL SET latchkey down-after-milliseconds {ms}")).await;
}

/// Cuts a server off from Sentinels and replicas, or reconnects it. All share one address, so this
/// blocks their user.
pub(crate) async fn cut_off(node: &RedisServer, is_cut: bool) {
    node.tell(if is_cut { "ACL SETUSER inner -@all" } else { "ACL SETUSER inner +@all" }).await;
    node.tell("CLIENT KILL USER inner").await;
}

/// The port of the master that `sentinel` names.
pub(crate) async fn named(sentinel: &RedisServer) -> u16 {
    let mut command = redis::cmd("SENTINEL");
    sentinel.ask::<(String, u16)>(command.arg(&["GET-MASTER-ADDR-BY-NAME", "latchkey"])).await.1
}
