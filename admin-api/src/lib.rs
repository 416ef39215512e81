//! The admin plane: what operators see and do.
//!
//! REST under [`PREFIX`](latchkey_api::PREFIX), on a listener of its own. It reads and changes
//! the same records as filters do, by the same transitions, and is never on the way of a claim.
//!
//! * **One guard** stands before everything (`guard`): it checks the host, the origin and the token.
//!   A handler's first argument checks the role, and for changes also read-only mode and the rate.
//! * **Every change is a compare-and-set** on what the operator saw, has a reason, and two entries
//!   in the audit log: an intent before it, and its outcome after it (`operate`).
//! * **Some requests work without the store**: tokens and gateways are in memory. All others get
//!   503 with the reason until the store is back.
//!
//! Deliberately absent: accounts and passwords (tokens are made on the command line), and any way
//! to change or drop an entry of the audit log.

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "sso"), allow(dead_code))]
// They panic if the output is closed or the disk is full.
#![deny(clippy::print_stderr, clippy::print_stdout)]

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use latchkey_state::Driver;
use latchkey_state::endpoint::{BodyReader, Endpoint};

mod access;
mod access_log;
mod audit;
mod audited;
mod body;
mod budgets;
mod cipher;
mod clients;
mod cookie;
mod dashboard;
mod deprecated;
mod doubts;
mod events;
mod expiries;
mod extract;
mod find;
mod gateways;
mod guard;
mod json;
mod keys;
mod list;
pub mod namespaces;
mod observations;
mod open;
mod openapi;
mod operate;
mod outages;
mod overview;
mod problem;
mod rate;
mod redact;
mod refusals;
mod scope;
mod seal;
mod secrets;
mod session;
mod settings;
mod settle;
mod slots;
#[cfg(feature = "sso")]
mod sso;
mod statistics;
mod store;
mod time_text;
pub mod tls;
mod view;
mod visitor;

#[cfg(test)]
mod tests;

pub use access::Actor;
pub use access::tokens::{TokenError, create as create_token, infos as token_infos};
pub use access::tokens::{parse as parse_token, remove as remove_token, texts as token_texts};
pub use audit::{AuditLog, entry as audit_entry};
pub use audit::{Flaw, FlawKind, Integrity, Uncovered, Verified, VerifyOptions};
pub use clients::links::id as report_link_id;
pub use dashboard::Dashboard;
pub use expiries::audit_expiries;
pub use open::OPEN_READ_MAX;
pub use openapi::document;
pub use operate::proposal::id as proposal_id;
pub use secrets::{GatewaySecrets, SecretFile, Signer};
pub use settings::{AdminSettings, REDACTED, Rights, SsoSettings};
pub use settle::{encode_file, restore_columns, run_as_file_reader};
pub use store::{acknowledge as acknowledge_loss, loss_view, status as store_status};

use access::Access;
use access_log::AccessLog;
use events::Events;
use open::LastOpen;
use rate::Rates;
use slots::Slots;
#[cfg(feature = "sso")]
use sso::Provider;

/// The version, with the commit if the build names one: `0.2.0+0123456789ab`.
pub const VERSION: &str = match option_env!("LATCHKEY_BUILD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// A name of this machine that browsers know. Cookies ignore ports, so with `localhost` other local
/// programs would get the session's cookie.
pub const LOCAL_NAME: &str = "latchkey.localhost";

/// What the audit log has as the address of commands that open the store.
pub const COMMAND_ADDRESS: &str = "local";

/// How many bytes of request bodies the listener holds at once: eight of the longest.
const BODIES_BYTES_MAX: usize = 32 << 20;

/// How long a request's body may take.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// A client's address, as its connection has it.
#[derive(Clone, Copy, Debug)]
pub struct Peer(pub Option<std::net::IpAddr>);

/// What the handlers share.
pub(crate) struct Admin {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    settings: AdminSettings,
    log: AuditLog,
    access: Access,
    access_log: AccessLog,
    rates: Rates,
    bodies: BodyReader,
    open: LastOpen,
    sums: statistics::Blocks<statistics::Question, latchkey_api::statistics::Span>,
    points: outages::Points,
    events: Events,
    exports: Slots,
    settlements: settle::Settlements,
    #[cfg(feature = "sso")]
    sso: Option<Provider>,
}

/// The admin plane of one server.
#[derive(Clone)]
pub struct AdminPlane(Arc<Admin>);

// === impl AdminPlane ===

impl AdminPlane {
    /// The plane of the server behind `endpoint`.
    #[must_use]
    pub fn new(driver: Arc<Driver>, endpoint: Endpoint, settings: AdminSettings) -> Self {
        #[cfg(feature = "sso")]
        let sso = settings.sso.clone().map(Provider::new);
        let access = Access::new(&settings);
        Self(Arc::new(Admin {
            log: AuditLog::new(Arc::clone(&driver), settings.secrets.clone()),
            driver,
            endpoint,
            settings,
            access,
            access_log: AccessLog::default(),
            rates: Rates::default(),
            bodies: BodyReader::new(BODIES_BYTES_MAX, BODY_TIMEOUT),
            open: LastOpen::default(),
            sums: statistics::Blocks::default(),
            points: outages::Points::default(),
            events: Events::default(),
            exports: Slots::default(),
            settlements: settle::Settlements::default(),
            #[cfg(feature = "sso")]
            sso,
        }))
    }

    /// The path and query of a link that signs one browser in, once. For servers that only their
    /// own machine can reach, and that have no tokens.
    #[must_use]
    pub fn login_link(&self) -> String {
        format!("{}/login?once={}", self.0.settings.base_path, self.0.access.once())
    }

    /// Carries out the settlements that are due. Never returns.
    pub async fn settle(self) {
        settle::work(self.0).await;
    }

    /// Signs tokens with the first of the gateways' secrets after a rotation. Never returns.
    pub async fn sign_tokens(self) {
        access::signature::keep_current(self.0).await;
    }

    /// The routes.
    pub fn router(&self) -> Router {
        let (api, _) = openapi::routes().split_for_parts();
        let login = Router::new().route("/login", get(session::login));
        let login = login.route(clients::PATH, get(clients::page));
        #[cfg(feature = "sso")]
        let login = login.route("/sso", get(sso::start)).route(sso::CALLBACK, get(sso::finish));
        let routes = api.merge(login).merge(deprecated::routes()).with_state(Arc::clone(&self.0));
        let routes = if self.0.settings.base_path.is_empty() {
            routes
        } else {
            Router::new().nest(&self.0.settings.base_path, routes)
        };
        let routes = routes.merge(dashboard::routes(Arc::clone(&self.0)));
        guard::around(routes, Arc::clone(&self.0))
    }
}
