//! The flags that select keys by what they have in common. `keys list` and the commands that change
//! keys share them.

use clap::Args;
use latchkey_api::keys::{Cause, KeyQuery, KeyState};
use latchkey_core::time::StoreTime;

use crate::commands::shared::arguments::{named, named_hiding};
use crate::commands::shared::since::{time, until};

/// Which keys, by what they have in common.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct Filters {
    /// Only keys in this state. For the server's address, use --server
    #[arg(long, value_name = "STATE", value_parser = named_hiding(|state: KeyState| state == KeyState::Completed))]
    pub state: Option<KeyState>,

    /// Only keys whose last attempt ended for this reason
    #[arg(long, value_name = "CAUSE", value_parser = named::<Cause>())]
    pub cause: Option<Cause>,

    /// Only keys of this rule
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,

    /// Only keys of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Only keys whose latest request ran on this gateway
    #[arg(long, value_name = "NAME")]
    pub gateway: Option<String>,

    /// Only keys older than this, for example 90s, 10m, 2h or 1d
    #[arg(long, value_name = "TIME")]
    pub older_than: Option<humantime::Duration>,

    /// Only keys of this namespace
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,

    /// Which endpoint.
    #[command(flatten)]
    pub endpoint: EndpointFilters,

    /// Only keys whose last attempt began then or later: a time in UTC such as 2026-05-04T14:00:00Z, or an age such as 2h
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub since: Option<StoreTime>,

    /// Only keys whose last attempt began then or earlier, written like --since
    #[arg(long, value_name = "TIME", value_parser = until)]
    pub until: Option<StoreTime>,

    /// Only keys with an earlier attempt that may have gone through, or only the others. A release by period or status leaves such keys out by default
    #[arg(long, value_name = "BOOL")]
    pub earlier_unknown: Option<bool>,

    /// Comes from [`StatusFilter`].
    #[arg(skip)]
    pub status: Option<u16>,
}

/// Which requests, by their endpoint.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointFilters {
    /// Only requests with this method
    #[arg(long, value_name = "METHOD")]
    pub method: Option<String>,

    /// Only requests with this whole path; {id} stands for any id, as in /users/{id}/messages
    #[arg(long, value_name = "PATH")]
    pub path: Option<String>,

    /// Only requests to this host, without its port
    #[arg(long, value_name = "HOST")]
    pub host: Option<String>,
}

/// Not among the flags of [`Filters`], because `keys resolve` has a `--status` of its own.
#[derive(Args, Clone, Debug)]
pub struct StatusFilter {
    /// Only keys whose last attempt got this status
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(100..=999))]
    pub status: Option<u16>,
}

impl Filters {
    pub(super) fn with_status(&self, filter: &StatusFilter) -> Self {
        Self { status: filter.status, ..self.clone() }
    }

    /// Whether the keys are selected by their last attempt, and nothing is said about earlier ones.
    pub(super) const fn ignores_earlier_attempts(&self) -> bool {
        let is_by_last_attempt =
            self.since.is_some() || self.until.is_some() || self.status.is_some();
        is_by_last_attempt && self.earlier_unknown.is_none()
    }

    /// What the filters say to the server.
    pub(super) fn query(&self) -> KeyQuery {
        let filters = self.clone();
        KeyQuery {
            state: filters.state,
            cause: filters.cause,
            rule: filters.rule,
            client: filters.client,
            gateway: filters.gateway,
            age_min_s: filters.older_than.map(|time| time.as_secs()),
            namespace: filters.namespace,
            method: filters.endpoint.method,
            path: filters.endpoint.path,
            host: filters.endpoint.host,
            from_us: filters.since,
            until_us: filters.until,
            earlier_unknown: filters.earlier_unknown,
            status: filters.status,
            ..KeyQuery::default()
        }
    }
}
