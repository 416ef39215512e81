//! Finds out whether a store failed to open because its URL has the wrong scheme, or Redis is in
//! protected mode.
//!
//! The error alone does not show that. For example, a Redis without TLS ignores a handshake, which
//! looks like a slow network. So we probe the hosts. A store that is already open never does.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::connection::stream;
use super::settings::{Address, Settings, Topology};
use super::{policy, sentinels};
use crate::StoreError;
use crate::stores::tls_client;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Replaces `error` with advice if the scheme is wrong for all hosts. Otherwise, a retry may reach
/// a host that works.
pub(super) async fn explain(settings: &Arc<Settings>, error: StoreError) -> StoreError {
    let is_temporary = error.is_temporary();
    let probes = settings.hosts.iter().map(|host| diagnose(settings, host, is_temporary));
    let diagnoses = join_all(probes).await;

    if diagnoses.iter().any(Option::is_none) {
        return error;
    }
    diagnoses.into_iter().flatten().next().unwrap_or(error)
}

/// Probes `host` for a mistake that explains the failure to connect. `is_temporary` says whether
/// that failure looked like an outage. `None` if the probes find no mistake.
async fn diagnose(
    settings: &Arc<Settings>,
    host: &Address,
    is_temporary: bool,
) -> Option<StoreError> {
    // Protected mode and a mistake about TLS look like an outage. A wrong topology looks like a
    // mistake in the settings.
    let advice = if is_temporary {
        let (protection, tls) =
            tokio::join!(protection_advice(settings, host), tls_advice(settings, host));
        protection.or(tls)?
    } else {
        timeout(PROBE_TIMEOUT, topology_advice(settings, host)).await.ok()??
    };
    Some(StoreError::Unfit(format!("Redis at {host} {advice}")))
}

/// Advice if Redis is in protected mode. It then sends `-DENIED` unasked and hangs up, so the
/// client often reports only a broken pipe.
async fn protection_advice(settings: &Settings, host: &Address) -> Option<String> {
    let tls = settings.tls().ok()?;
    let reply = timeout(PROBE_TIMEOUT, ping(tls, host)).await.ok()?.ok()?;
    let advice = "is in protected mode, and refuses other machines. Give it a password with \
                  `requirepass`, and add `password_file` to the URL";
    (&reply == b"-DENI").then(|| advice.to_owned())
}

/// Advice if the URL asks for TLS and the host has none, or the other way round.
async fn tls_advice(settings: &Settings, host: &Address) -> Option<String> {
    // The probe reads five bytes. It sends no password, so the beginnings of the errors `-NOAUTH`
    // and `-NOPERM` also show that Redis answers without TLS.
    let reply = timeout(PROBE_TIMEOUT, ping(None, host)).await.ok()?;
    let is_plain = matches!(reply.as_ref(), Ok(b"+PONG" | b"-NOAU" | b"-NOPE"));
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

/// The first bytes of the reply to `PING`.
async fn ping(tls: Option<TlsConnector>, host: &Address) -> io::Result<[u8; 5]> {
    let mut redis = stream(tls, host).await?;
    redis.write_all(b"*1\r\n$4\r\nPING\r\n").await?;
    let mut reply = [0; 5];
    redis.read_exact(&mut reply).await?;
    Ok(reply)
}

/// Whether the host presents a certificate. The probe trusts no authority, so its handshake ends
/// there.
async fn has_tls(host: &Address) -> bool {
    let Ok(config) = tls_client::unused_config() else { return false };
    let handshake = timeout(PROBE_TIMEOUT, stream(Some(Arc::new(config).into()), host)).await;
    matches!(handshake, Ok(Err(error)) if tls_client::advice(&error).is_some())
}

/// Advice if the host is a Sentinel, a cluster node or a single server, and the URL's scheme says
/// otherwise.
async fn topology_advice(settings: &Arc<Settings>, host: &Address) -> Option<String> {
    let server = sentinels::connect(Arc::clone(settings), host.clone()).await.ok()?;
    let reply = server.send(&redis::cmd("INFO")).await.ok()?;
    let info: String = redis::from_redis_value(reply).ok()?;
    let mode = policy::info_field(&info, "redis_mode")
        .or_else(|| policy::info_field(&info, "server_mode"))?;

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
