//! Waits until a primary has keys that its former replica lacks. Only then can a failover lose a payment.

use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::wait::until;

/// So many entries cannot all be statistics, or claims that a gateway has given up.
const LOST_ENTRIES: usize = 25;

pub(crate) async fn redis_takes_keys(old: &RedisServer, new: &RedisServer) -> anyhow::Result<()> {
    takes_keys([old, new], async |it| it.ask(&redis::cmd("DBSIZE")).await).await
}

pub(crate) async fn postgres_takes_keys(
    old: &PostgresServer,
    new: &PostgresServer,
) -> anyhow::Result<()> {
    takes_keys([old, new], async |it| it.run("SELECT 1 FROM latchkey.entries").await.len()).await
}

async fn takes_keys<Store>(
    [old, new]: [&Store; 2],
    entries: impl AsyncFn(&Store) -> usize,
) -> anyhow::Result<()> {
    let differ =
        async || Ok((entries(old).await > entries(new).await + LOST_ENTRIES).then_some(()));
    until("the old primary takes keys", differ).await
}
