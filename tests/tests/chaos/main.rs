//! Clients pay through two gateways and two servers while parts die, freeze and are cut off. Each key's
//! history is then checked against the service's ledger. `cargo xtask chaos` runs it for longer.

mod faults;
mod fleet;
mod history;
mod links;
mod moves;
mod partitions;
mod sentinels;
mod shoppers;
mod split;
mod upgrades;
