//! Says what is unsafe about a server's settings: in its log, and to `latchkey check --production`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use latchkey_admin_api::GatewaySecrets;
use latchkey_api::overview::setup::ServerSetup;
use latchkey_state::Version;
use tracing::warn;

use crate::config::Config;

/// The permissions of users who do not own a file, nor belong to its group.
const OTHERS_PERMISSIONS: u32 = 0o007;

/// Checks the store's file, the file of secrets and the listeners at the start.
pub(super) async fn warn_if_exposed(config: &Config) {
    if let Some(file) = config.store.file() {
        warn_if_open(file).await;
    }
    if let GatewaySecrets::File(file) = &config.secrets {
        warn_if_open(file.path()).await;
    }
    if lacks_tls(config) {
        warn!("other machines can reach this server without TLS: set tls_cert_file");
    }
}

fn lacks_tls(config: &Config) -> bool {
    let mut addresses =
        config.listen.into_iter().chain(config.admin.as_ref().map(|admin| admin.listen));
    config.tls.is_none() && addresses.any(|address| !address.ip().is_loopback())
}

/// What `latchkey check --production` learns about a server with these settings.
pub(super) fn describe(config: &Config) -> ServerSetup {
    let needs_certificates = config.tls.as_ref().is_some_and(|tls| tls.caller_authority.is_some());
    ServerSetup {
        id: format!("{:016x}", Version::random().0),
        listen: config.listen.map(|address| address.to_string()),
        store: config.store.scheme.clone(),
        store_must_exist: config.store_must_exist,
        admits_anybody: config.listen.is_some() && config.tokens.is_none() && !needs_certificates,
        lacks_tls: lacks_tls(config),
        notifies: config.admin.is_some() && config.webhooks.notify_url.is_some(),
        ..ServerSetup::default()
    }
}

/// Warns if other users can read or write a file with secrets.
pub(super) async fn warn_if_open(file: &Path) {
    let Ok(metadata) = tokio::fs::metadata(file).await else { return };
    if metadata.permissions().mode() & OTHERS_PERMISSIONS != 0 {
        warn!(?file, "other users can read this secret: run chmod o= on the file");
    }
}
