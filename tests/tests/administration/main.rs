//! What administrators do to a store, through the whole product. The service's ledger says what ran twice.

mod copies;
mod files;
mod losses;
mod mute;
mod page;
#[expect(dead_code, reason = "these tests need a part of it")]
#[path = "../../../state/tests/stores/support/postgres/server.rs"]
mod postgres;
#[expect(dead_code, reason = "these tests need a part of it")]
#[path = "../../../state/tests/stores/support/redis/server.rs"]
mod redis_server;
mod released;
mod signs;
mod site;
mod upkeep;
