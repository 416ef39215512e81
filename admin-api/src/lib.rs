//! The admin plane: what operators see and do.
//!
//! REST under [`PREFIX`](latchkey_api::PREFIX), on a listener of its own. It reads and changes
//! the same records as filters do, by the same transitions, and no claim ever waits for it.
//!
//! * **One middleware** runs before every handler (`guard`): it checks the host, the origin and the
//!   token. A handler's first argument checks the role, and for changes also read-only mode and the
//!   rate.
//! * **Every change is a compare-and-set** on what the operator saw, has a reason, and two entries
//!   in the audit log: an intent before it, and its outcome after it (`keys::operations`).
//! * **Some requests work without the store**: tokens and gateways are in memory. All others get
//!   503 with the reason until the store is back.
//!
//! Deliberately absent: accounts and passwords, and any way to change or drop an entry of the audit
//! log. Only the command line creates tokens, so a hijacked browser cannot.
//!
//! # Layers
//!
//! The modules form layers. No module imports from a later row, and a test checks that.
//!
//! | modules | job | must not know |
//! |---|---|---|
//! | `http`, `namespaces`, `time_text` | Helpers: errors, JSON and its limits, cookies, rate limits, TLS. | settings, any feature |
//! | `secrets`, `webhooks` | Signatures and encryption with the gateways' secrets. Signed calls to users' addresses. | who sends a request |
//! | `settings` | How the server is set up. | who sends a request |
//! | `auth` | Authentication and authorisation. | handlers, the audit log |
//! | `middleware`, `audit`, `statistics` | The guard around all handlers, the audit log, and sums of requests. | keys |
//! | `questions` | What a server asks a service about a key, and the stored answers. | how keys change |
//! | `sign_in`, `dashboard`, `manual` | Signing in, and the files of the dashboard and the manual. | keys |
//! | `keys` | Lists, search, and every change of a key. | settlements, monitoring |
//! | `settlements` | Decisions from a provider's file, or for selected keys. | monitoring |
//! | `monitoring` | What operators watch. | settlements |
//! | `notifications`, [`setup`] | Notify operators when they must act, and say how the deployment is set up. | settlements |
//! | `openapi` | Joins the handlers into one router and one document, together with this file. | |

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "sso"), allow(dead_code))]
// They panic if the output is closed or the disk is full.
#![deny(clippy::print_stderr, clippy::print_stdout)]

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use latchkey_api::overview::status::Finding;
use latchkey_state::Driver;
use latchkey_state::endpoint::{BodyReader, Endpoint};

mod audit;
mod auth;
mod dashboard;
mod http;
mod keys;
mod manual;
mod middleware;
mod monitoring;
pub mod namespaces;
mod notifications;
mod openapi;
mod questions;
mod secrets;
mod settings;
mod settlements;
pub mod setup;
mod sign_in;
mod statistics;
mod time_text;
mod webhooks;

#[cfg(test)]
mod tests;

pub use audit::{
    AuditLog, COMMAND_ADDRESS, Flaw, FlawKind, Integrity, Uncovered, Verified, VerifyOptions,
    entry as audit_entry,
};
pub use auth::Actor;
pub use auth::tokens::{
    TokenError, check_name as check_token_name, create as create_token, infos as token_infos,
    parse as parse_token, remove as remove_token, texts as token_texts,
};
pub use http::client::PrivateAuthorities;
pub use http::visitor::{LOCAL_NAME, Peer};
pub use keys::expiries::audit_expiries;
pub use keys::open::OPEN_READ_MAX;
pub use keys::questions::Asker;
pub use monitoring::client_reports::links::id as report_link_id;
pub use monitoring::data_loss::{
    acknowledge as acknowledge_loss, loss_view, status as store_status,
};
pub use notifications::{Notifier, NotifyError};
pub use openapi::document;
pub use questions::answer::{
    Content, DoneResult, InvalidResult, ServiceReply, Statement, kind_of, printable,
};
pub use questions::counts::QuestionCount;
pub use questions::lookup::{Found, Wanted, try_lookup};
pub use questions::question::{Question, Questioner};
pub use secrets::{GatewaySecrets, SecretFile, Signer};
pub use settings::{AdminSettings, Dashboard, ManualFiles, REDACTED, Rights, SsoSettings};
pub use settlements::{SettlementWorker, WorkerError};
#[cfg(feature = "simulated")]
pub use webhooks::Network;
pub use webhooks::{Lookup, WebhookSecrets, WebhookSettings, WebhookUrl, host_of};

use auth::Access;
use http::rate::Rates;
use http::slots::Slots;
use keys::open::LastOpen;
use middleware::access_log::AccessLog;
use monitoring::live_updates::Events;

#[cfg(feature = "sso")]
use sign_in::sso::Provider;

use statistics::StatisticsReader;

/// The version, with the commit if the build names one: `1.2.3+0123456789ab`.
pub const VERSION: &str = match option_env!("LATCHKEY_BUILD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// Checks the response in a `done` as the server does before it stores one.
///
/// # Errors
/// Why the server would leave the key to a person.
pub fn check_done(result: &DoneResult) -> Result<(), String> {
    let response = result.content.as_ref().map(Content::as_supplied);
    let outcome = keys::operations::supplied::harmless_outcome(result.status, response);
    outcome.map(drop).map_err(|error| error.detail)
}

/// What the handlers share. A module uses only its own fields, and those of lower layers.
pub(crate) struct Admin {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    settings: AdminSettings,
    log: AuditLog,
    access: Access,
    access_log: AccessLog,
    rates: Rates,
    bodies: BodyReader,
    open_keys: LastOpen,
    question_counts: questions::counts::QuestionCounts,
    addresses: questions::addresses::Addresses,
    /// False if only other servers take the gateways' calls.
    serves_gateways: bool,
    statistics: StatisticsReader,
    past_traffic: statistics::cache::PeriodCache<monitoring::evidence::traffic::AllTraffic>,
    live_updates: Events,
    audit_exports: Slots,
    settlements: settlements::Settlements,
    webhooks: webhooks::Caller,
    #[cfg(feature = "sso")]
    sso: Option<Provider>,
}

impl AsRef<BodyReader> for Admin {
    fn as_ref(&self) -> &BodyReader {
        &self.bodies
    }
}

/// The admin plane of one server.
#[derive(Clone)]
pub struct AdminPlane(Arc<Admin>);

// === impl AdminPlane ===

impl AdminPlane {
    /// Creates the admin plane of the server behind `endpoint`.
    #[must_use]
    pub fn new(driver: Arc<Driver>, endpoint: Endpoint, settings: AdminSettings) -> Self {
        #[cfg(feature = "sso")]
        let sso = settings.sso.clone().map(Provider::new);
        let access = Access::new(&settings);

        Self(Arc::new(Admin {
            log: AuditLog::new(Arc::clone(&driver), settings.secrets.clone()),
            webhooks: webhooks::Caller::new(settings.webhooks.secrets.clone())
                .trusting(settings.webhooks.ask_authorities.clone()),
            statistics: StatisticsReader::new(Arc::clone(&driver)),
            driver,
            endpoint,
            settings,
            access,
            access_log: AccessLog::default(),
            rates: Rates::default(),
            bodies: http::json::body_reader(),
            open_keys: LastOpen::default(),
            question_counts: questions::counts::QuestionCounts::default(),
            addresses: questions::addresses::Addresses::default(),
            serves_gateways: true,
            past_traffic: statistics::cache::PeriodCache::default(),
            live_updates: Events::default(),
            audit_exports: Slots::default(),
            settlements: settlements::Settlements::default(),
            #[cfg(feature = "sso")]
            sso,
        }))
    }

    /// For an admin-only server: it knows only the gateways that other servers share.
    #[must_use]
    pub fn without_gateways(mut self) -> Self {
        if let Some(admin) = Arc::get_mut(&mut self.0) {
            admin.serves_gateways = false;
        }
        self
    }

    /// A plane whose calls go to `network`. It reads uploaded files without a child process.
    #[cfg(feature = "simulated")]
    #[must_use]
    pub fn simulated(mut self, network: Network) -> Self {
        if let Some(admin) = Arc::get_mut(&mut self.0) {
            admin.webhooks.network = Some(network);
            admin.settlements.read_files_in_this_process();
        }
        self
    }

    /// The path and query of a link that signs one browser in, once. For servers that only their
    /// own machine can reach, and that have no tokens.
    #[must_use]
    pub fn sign_in_link(&self) -> String {
        format!("{}/login?once={}", self.0.settings.base_path, self.0.access.new_sign_in_code())
    }

    /// The worker that asks services about held keys. `None` if no rule has an address. A read-only
    /// server leaves that work to others.
    #[must_use]
    pub fn asker(&self) -> Option<Asker> {
        let settings = &self.0.settings;
        let asks = !settings.read_only && !settings.webhooks.asked.is_empty();
        asks.then(|| Asker::new(Arc::clone(&self.0)))
    }

    /// How many questions this server has sent, by rule and answer.
    #[must_use]
    pub fn question_counts(&self) -> Vec<QuestionCount> {
        self.0.question_counts.all()
    }

    /// For each rule that has an address, whether this server has found that the address gives no
    /// valid answers.
    #[must_use]
    pub fn failing_addresses(&self) -> BTreeMap<String, bool> {
        let mut rules = BTreeMap::new();
        for (_, rule, asked) in self.0.settings.webhooks.asked.rules() {
            let is_failing = self.0.addresses.is_failing(&asked.url, self.0.driver.moment().now);
            *rules.entry(rule.to_owned()).or_default() |= is_failing;
        }
        rules
    }

    /// The worker that carries out settlements. A read-only server leaves that work to others.
    #[must_use]
    pub fn settlement_worker(&self) -> Option<SettlementWorker> {
        (!self.0.settings.read_only).then(|| SettlementWorker::new(Arc::clone(&self.0)))
    }

    /// The findings of all namespaces. `None` if the status cannot be read.
    pub async fn findings(&self) -> Option<Vec<Finding>> {
        let status = monitoring::status::read(&self.0, &Actor::without_token("server", "")).await;
        Some(status.ok()?.findings)
    }

    /// What sends notifications, if the server has an address for them.
    #[must_use]
    pub fn notifier(&self) -> Option<Notifier> {
        Notifier::new(&self.0)
    }

    /// Signs tokens with the first of the gateways' secrets after a rotation. A read-only server
    /// leaves that work to others.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call does the rest.
    pub async fn sign_tokens(&self) -> Result<(), latchkey_state::StoreError> {
        if self.0.settings.read_only {
            return Ok(());
        }
        let signer = self.0.settings.secrets.signer().await;
        if !signer.has_secret() {
            return Ok(());
        }
        auth::signature::sign_again(&self.0.driver, &signer).await
    }

    /// The routes.
    pub fn router(&self) -> Router {
        let api = openapi::router();
        let login = Router::new().route("/login", get(sign_in::session::login));
        let login =
            login.route(monitoring::client_reports::PATH, get(monitoring::client_reports::page));
        #[cfg(feature = "sso")]
        let login = login
            .route("/sso", get(sign_in::sso::start))
            .route(sign_in::sso::CALLBACK, get(sign_in::sso::finish));

        let routes = api.merge(login).with_state(Arc::clone(&self.0));
        let routes = if self.0.settings.base_path.is_empty() {
            routes
        } else {
            Router::new().nest(&self.0.settings.base_path, routes)
        };

        let routes = routes.merge(dashboard::routes(Arc::clone(&self.0)));
        let routes = routes.merge(manual::routes(Arc::clone(&self.0)));
        middleware::guard::around(routes, Arc::clone(&self.0))
    }
}
