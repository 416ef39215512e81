//! The parts of a server on which background tasks work.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use latchkey_admin_api::{AdminPlane, AuditLog, GatewaySecrets};
use latchkey_api::overview::setup::ServerSetup;
use latchkey_state::Driver;
use latchkey_state::endpoint::Endpoint;
use parking_lot::Mutex;

use crate::serve::health::StoreHealth;
use crate::serve::listeners::certificate::CertificateSource;
use crate::store::stamp_file::StampFile;

/// Each task takes what it needs from this when the server starts.
#[derive(Clone)]
pub(crate) struct Context {
    /// Reads and writes the store.
    pub(crate) driver: Arc<Driver>,
    /// Answers the gateways, and buffers what they report.
    pub(crate) endpoint: Endpoint,
    pub(crate) health: Arc<StoreHealth>,
    /// `None` if this server has no admin API.
    pub(crate) admin: Option<AdminPlane>,
    pub(crate) audit_log: Arc<AuditLog>,
    pub(crate) audit_retention: Duration,
    pub(crate) secrets: GatewaySecrets,
    /// How this server describes itself to `latchkey check --production`.
    pub(crate) setup: Arc<Mutex<ServerSetup>>,
    /// The file with the gateways' tokens.
    pub(crate) token_file: Option<PathBuf>,
    /// The local file with the store's id and the time of its last write. `None` unless `latchkey
    /// init` has prepared the store.
    pub(crate) stamp_file: Option<Arc<StampFile>>,
    /// Empty without TLS.
    pub(crate) certificate_sources: Vec<CertificateSource>,
}
