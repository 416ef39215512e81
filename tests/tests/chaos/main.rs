//! Clients pay through two gateways and two servers while parts die, freeze and are cut off. Each key's
//! history is then checked against the service's ledger. `cargo xtask chaos` runs it for longer.

#[path = "../../../state/tests/stores/support/redis/cluster.rs"]
mod cluster;
mod faults;
mod fleet;
mod history;
mod links;
mod moves;
mod partitions;
#[path = "../../../state/tests/stores/support/postgres/server.rs"]
mod postgres;
mod sentinels;
#[expect(dead_code, reason = "these tests need a part of it")]
#[path = "../../../state/tests/stores/support/redis/server.rs"]
mod server;
mod upgrades;
