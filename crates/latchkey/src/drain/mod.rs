//! Drains an Envoy, so that its stop cuts off no request and loses no *report*, by which the
//! filter tells a server a request's result.
//!
//! Envoy's image has no `latchkey`, so the hook in `deploy/kubernetes/gateway.yaml` takes the same
//! steps in bash. Its pod always has the filter, so the hook assumes that a missing gauge is
//! hidden by a `stats_matcher`.
//!
//! `crates/envoy-files/src/checks/admin.rs` lists the paths that a drain calls.

mod activity;
mod admin;
mod listeners;

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use tokio::time::{Instant, sleep};

use self::activity::{Activity, GAUGES};
pub(crate) use self::admin::{EnvoyAdmin, is_forbidden};
use self::admin::{is_disconnected, is_refused};
use self::listeners::Managers;

/// The longest time that load balancers and idle connections get to leave.
const LEAVING_MAX: Duration = Duration::from_secs(60);

/// Clients have left after this much silence. A shorter pause may only be the gap between two of
/// their connections.
const QUIET_WHILE_OPEN: Duration = Duration::from_secs(6);

/// One idle reading proves too little, because each worker updates its gauges on its own timer.
const QUIET_WHEN_CLOSED: Duration = Duration::from_secs(2);

const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(250);

const MAY_NOT_HAVE_STOPPED: &str = "Envoy is drained, but may not have stopped";

/// Envoy does not show these gauges, so a drain could not see all work.
#[derive(Debug, thiserror::Error)]
#[error("Envoy hides {0}, so a drain could cut off requests")]
pub(crate) struct HiddenGauges(String);

pub(crate) struct Drain {
    admin: EnvoyAdmin,
    started: Instant,
    timeout: Duration,
    /// Gets each new thing that the drain waits for.
    show_progress: fn(&str),
}

/// How a drain has ended.
pub(crate) enum Outcome {
    /// No work is left. With `has_connections`, an idle connection is still open, and may still
    /// bring a request. Envoy cannot be told to close it.
    Drained {
        has_connections: bool,
    },
    TimedOut {
        unfinished: String,
        reaches_no_server: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Listeners {
    Open,
    Closed,
}

impl Drain {
    /// Changes nothing in Envoy yet. Fails if Envoy hides a gauge that the drain needs.
    pub(crate) async fn new(
        admin: EnvoyAdmin,
        timeout: Duration,
        show_progress: fn(&str),
    ) -> Result<Self> {
        let mut managers = Managers::default();
        for resource in ["static_listeners", "dynamic_listeners"] {
            let dump = admin.get(&format!("config_dump?resource={resource}")).await?;
            managers.add_from(&serde_json::from_str(&dump).unwrap_or_default());
        }
        // Another program may answer each request with 200, and would then look idle.
        ensure!(
            !managers.prefixes.is_empty(),
            "That address is not Envoy's admin endpoint, or its Envoy has no HTTP listener"
        );

        let drain = Self { admin, started: Instant::now(), timeout, show_progress };
        let missing = drain.activity().await?.missing_gauges(&managers).join(", ");
        ensure!(missing.is_empty(), HiddenGauges(missing));
        Ok(drain)
    }

    async fn activity(&self) -> Result<Activity> {
        // `%7C` is `|` in a URL.
        let path =
            format!("stats?filter={}%7Clatchkey_state_reached_at", GAUGES.replace('|', "%7C"));
        Ok(Activity::parse(&self.admin.get(&path).await?))
    }

    /// Fails health checks, and closes each connection after its next response. Envoy goes on
    /// serving until its clients have left, or their time is up.
    pub(crate) async fn leave_rotation(&self) -> Result<()> {
        self.admin.post("healthcheck/fail").await?;
        self.admin.post("drain_listeners?graceful&skip_exit").await?;

        self.wait_until_quiet(Listeners::Open).await.map(drop)
    }

    /// Refuses new connections, and waits for the work that is left.
    pub(crate) async fn finish(&self) -> Result<Outcome> {
        self.admin.post("drain_listeners").await?;

        self.wait_until_quiet(Listeners::Closed).await
    }

    /// Ends Envoy, and waits until it is gone, or until its supervisor has started a new one.
    pub(crate) async fn stop_envoy(&self) -> Result<()> {
        // Envoy may exit before it responds.
        let refusal = self.admin.post("quitquitquit").await.err().filter(is_forbidden);

        let deadline = Instant::now() + EXIT_TIMEOUT;
        while self.may_still_drain().await? {
            if Instant::now() >= deadline {
                return Err(match refusal {
                    Some(refusal) => refusal.context(MAY_NOT_HAVE_STOPPED),
                    None => anyhow!(MAY_NOT_HAVE_STOPPED),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Envoy has the state `DRAINING` from its failed health check until its end. A new one does not.
    async fn may_still_drain(&self) -> Result<bool> {
        match self.admin.get("server_info").await {
            Ok(info) => Ok(info.contains("\"DRAINING\"")),
            Err(error) if is_disconnected(&error) => Ok(!is_refused(&error)),
            Err(error) => Err(error.context(MAY_NOT_HAVE_STOPPED)),
        }
    }

    /// Polls Envoy's gauges until they have shown no work for a while, or until the time is up.
    async fn wait_until_quiet(&self, listeners: Listeners) -> Result<Outcome> {
        let (quiet_for, timeout) = match listeners {
            Listeners::Open => (QUIET_WHILE_OPEN, LEAVING_MAX.min(self.timeout / 2)),
            Listeners::Closed => (QUIET_WHEN_CLOSED, self.timeout),
        };
        let mut busy_at = Instant::now();
        let mut shown = Vec::new();

        loop {
            let activity = self.activity().await?;
            let mut awaited = self.awaited(&activity, listeners);

            if awaited.is_empty() {
                if busy_at.elapsed() >= quiet_for {
                    return Ok(Outcome::Drained { has_connections: activity.connections > 0 });
                }
            } else if self.started.elapsed() >= timeout {
                return Ok(Outcome::TimedOut {
                    unfinished: awaited.join(", and "),
                    reaches_no_server: activity.reaches_no_server(),
                });
            } else {
                busy_at = Instant::now();
                if activity.reaches_no_server() {
                    awaited.push("a server. This gateway reaches none".to_owned());
                }
            }

            for work in awaited {
                if !shown.contains(&work) {
                    (self.show_progress)(&work);
                    shown.push(work);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// What the drain still has to wait for, in words. Empty if Envoy is idle.
    fn awaited(&self, activity: &Activity, listeners: Listeners) -> Vec<String> {
        let mut awaited = activity.unfinished();
        if listeners == Listeners::Open && activity.connections > 0 {
            awaited.push("open connections".to_owned());
        }
        awaited
    }
}
