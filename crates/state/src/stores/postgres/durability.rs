//! Checks the settings with which Postgres can lose a commit.

use tokio_postgres::Client;

use super::settings::Settings;
use crate::stores::risks::StoreRisk;

const SELECT: &str = "SELECT current_setting('fsync') = 'off' AS skips_fsync,
    current_setting('synchronous_standby_names') = '' \
        OR current_setting('synchronous_commit') = 'local' AS is_asynchronous,
    EXISTS (SELECT FROM pg_stat_replication) AS has_standby";

/// Records in `settings` how the primary could lose commits. If the query fails, the earlier risks
/// stay.
pub(super) async fn check(client: &Client, settings: &Settings) {
    let Ok(row) = client.query_typed_one(SELECT, &[]).await else { return };

    let mut found = Vec::new();
    // Several hosts in the URL mean a standby too, even if none is connected just now.
    if row.get("is_asynchronous") && (row.get("has_standby") || settings.url.hosts.len() > 1) {
        found.push(StoreRisk::AsynchronousStandby);
        if !settings.risks.list().contains(&StoreRisk::AsynchronousStandby) {
            tracing::warn!(
                "Postgres does not wait for a standby, so a failover can lose keys. That stops \
                 payments until an operator has looked. Set `synchronous_standby_names`, and \
                 `synchronous_commit = on`"
            );
        }
    }
    if row.get("skips_fsync") {
        found.push(StoreRisk::NoFsync);
        if !settings.risks.list().contains(&StoreRisk::NoFsync) {
            tracing::warn!(
                "Postgres has `fsync = off`, so a crash of its machine can lose keys. That stops \
                 payments until an operator has looked. Set `fsync = on`"
            );
        }
    }

    settings.risks.set("primary", found);
}
