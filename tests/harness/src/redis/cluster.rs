//! A real Redis cluster, for the time of a test.

use super::server::RedisServer;
use crate::wait::until_some;

/// Three masters, and replicas of the first one.
pub struct Cluster {
    /// Each has a third of the slots.
    pub masters: Vec<RedisServer>,
    /// They follow the first master.
    pub replicas: Vec<RedisServer>,
}

impl Cluster {
    /// Starts one, and waits until its replicas have a copy.
    pub async fn start(replicas: usize) -> Self {
        // Only clusters with replicas need to fail over.
        let timeout_ms = if replicas > 0 { "1000" } else { "60000" };
        let settings = ["--cluster-enabled", "yes", "--cluster-node-timeout", timeout_ms];
        let mut masters = Vec::new();
        for _ in 0..3 + replicas {
            masters.push(RedisServer::start(&settings).await);
        }
        let replicas = masters.split_off(3);
        let cluster = Self { masters, replicas };
        cluster.join().await;
        cluster
    }

    /// A URL with the second master.
    pub fn url(&self) -> String {
        format!("redis+cluster://127.0.0.1:{}", self.masters[1].port)
    }

    fn nodes(&self) -> impl Iterator<Item = &RedisServer> {
        self.masters.iter().chain(&self.replicas)
    }

    async fn join(&self) {
        for (nth, master) in self.masters.iter().enumerate() {
            let slots: Vec<_> = (0..16384).filter(|slot| slot * 3 / 16384 == nth).collect();
            let () = master.ask(redis::cmd("CLUSTER").arg("ADDSLOTS").arg(slots)).await;
        }
        let first = &self.masters[0];
        for (nth, node) in (1..).zip(self.nodes()) {
            let () = node.ask(redis::cmd("CLUSTER").arg("SET-CONFIG-EPOCH").arg(nth)).await;
            let () =
                node.ask(redis::cmd("CLUSTER").arg("MEET").arg("127.0.0.1").arg(first.port)).await;
        }
        let id: String = first.ask(redis::cmd("CLUSTER").arg("MYID")).await;
        self.wait_for("cluster_state:ok").await;
        for replica in &self.replicas {
            let () = replica.ask(redis::cmd("CLUSTER").arg("REPLICATE").arg(&id)).await;
            until_some("the replica has a copy", async || {
                replica.info("replication").await.contains("master_link_status:up").then_some(())
            })
            .await;
        }
    }

    /// Waits until all nodes know each other, and say `state`.
    async fn wait_for(&self, state: &str) {
        let known = format!("cluster_known_nodes:{}", self.nodes().count());
        for node in self.nodes() {
            until_some(state, async || {
                let info: String = node.ask(redis::cmd("CLUSTER").arg("INFO")).await;
                (info.contains(state) && info.contains(&known)).then_some(())
            })
            .await;
        }
    }
}
