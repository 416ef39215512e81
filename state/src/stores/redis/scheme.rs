//! Finds out whether a store failed to open because its URL has the wrong scheme.
//!
//! The error alone does not show that. For example, a Redis without TLS ignores a handshake, which looks like a slow
//! network. So we probe the hosts. A store that is already open never does.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::connection::stream;
use super::settings::{Address, Settings, Topology};
use super::{policy, sentinels};
use crate::StoreError;
use crate::stores::tls_client;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Replaces `error` with advice if the scheme is wrong for all hosts. Otherwise, a retry may reach a host that works.
pub(super) async fn explain(settings: &Arc<Settings>, error: StoreError) -> StoreError {
    let is_temporary = error.is_temporary();
    let probes = settings.hosts.iter().map(|host| async move {
        let advice = if is_temporary {
            tls_advice(settings, host).await?
        } else {
            timeout(PROBE_TIMEOUT, topology_advice(settings, host)).await.ok()??
        };
        Some(StoreError::Unfit(format!("Redis at {host} {advice}")))
    });
    let errors: Option<Vec<_>> = join_all(probes).await.into_iter().collect();
    errors.and_then(|errors| errors.into_iter().next()).unwrap_or(error)
}

async fn tls_advice(settings: &Settings, host: &Address) -> Option<String> {
    let is_plain = matches!(timeout(PROBE_TIMEOUT, answers_ping(host)).await.ok()?, Ok(true));
    let suffix = match (host, &settings.topology) {
        (Address::Unix(_), _) => return None,
        (_, Topology::Server) => "",
        (_, Topology::Sentinel(_)) => "+sentinel",
        (_, Topology::Cluster) => "+cluster",
    };
    // Probe both ways, because a proxy can accept connections with and without TLS on one port.
    if settings.encrypted && is_plain && !has_tls(host).await {
        Some(format!(
            "has no TLS on this port. Use its TLS port, or start the URL with redis{suffix}://"
        ))
    } else if !settings.encrypted && !is_plain && has_tls(host).await {
        Some(format!("requires TLS. Start the URL with rediss{suffix}://"))
    } else {
        None
    }
}

/// Whether Redis answers without TLS. This sends no password, so an error such as `-NOAUTH` counts too.
async fn answers_ping(host: &Address) -> io::Result<bool> {
    let mut plain = stream(None, host).await?;
    plain.write_all(b"*1\r\n$4\r\nPING\r\n").await?;
    let mut reply = [0; 5];
    plain.read_exact(&mut reply).await?;
    Ok(matches!(&reply, b"+PONG" | b"-NOAU" | b"-NOPE"))
}

/// Whether the host presents a certificate. The probe trusts no authority, so its handshake ends there.
async fn has_tls(host: &Address) -> bool {
    let Ok(config) = tls_client::unused_config() else { return false };
    let handshake = timeout(PROBE_TIMEOUT, stream(Some(Arc::new(config).into()), host)).await;
    matches!(handshake, Ok(Err(error)) if tls_client::advice(&error).is_some())
}

async fn topology_advice(settings: &Arc<Settings>, host: &Address) -> Option<String> {
    let server = sentinels::connect(Arc::clone(settings), host.clone()).await.ok()?;
    let info: String =
        redis::from_redis_value(server.send(&redis::cmd("INFO")).await.ok()?).ok()?;
    let mode =
        policy::field(&info, "redis_mode").or_else(|| policy::field(&info, "server_mode"))?;
    let scheme = if settings.encrypted { "rediss" } else { "redis" };
    match (mode, &settings.topology) {
        ("sentinel", Topology::Server | Topology::Cluster) => {
            Some(format!("is a Sentinel. Use {scheme}+sentinel://{host}/MASTER_NAME"))
        }
        ("cluster", Topology::Server | Topology::Sentinel(_)) => Some(format!(
            "is a cluster node. Use `+cluster` and no path, as in {scheme}+cluster://{host}"
        )),
        ("standalone", Topology::Sentinel(_)) => Some(format!(
            "is not a Sentinel. Name your Sentinels in the URL, or use {scheme}://{host}"
        )),
        _ => None,
    }
}
