//! Re-signs the audit log with the first of the gateways' secrets after a rotation.
//!
//! The task runs whenever the secrets change. Its period is for entries of servers that still sign
//! with another secret.

use std::time::Duration;

use latchkey_admin_api::{AuditLog, GatewaySecrets};
use sha2::{Digest as _, Sha256};
use tokio::time::sleep;
use tracing::{info, warn};

use super::context::Context;
use super::runner::{Task, TaskError, Timer};

/// How often the task looks whether the secrets have changed.
const SECRETS_INTERVAL: Duration = Duration::from_secs(1);

/// How long the task waits after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct SignAuditLog {
    log: AuditLog,
    secrets: GatewaySecrets,
    /// The digest of the secrets at the start of the last run.
    last_secrets: Option<[u8; 32]>,
    has_failed: bool,
}

impl Task for SignAuditLog {
    fn new(context: &Context) -> Option<Self> {
        Some(Self {
            log: AuditLog::new(context.driver.clone(), context.secrets.clone()),
            secrets: context.secrets.clone(),
            last_secrets: None,
            has_failed: false,
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        self.last_secrets = self.digest_of_secrets().await;

        let signed = self.log.sign_again().await;
        match &signed {
            Ok(0) => {}
            Ok(entries) => info!(entries, "signed the audit log with the first secret"),
            // An operator who rotates the secret needs this advice also while the store is down.
            Err(error) if !self.has_failed => warn!(
                %error,
                "cannot sign the audit log with the first secret. Keep the other secrets until \
                 this works"
            ),
            Err(_) => {}
        }

        self.has_failed = signed.is_err();
        signed?;
        Ok(())
    }

    async fn wait(&mut self, timer: &mut Timer) {
        tokio::select! {
            () = timer.wait() => {}
            () = sleep(RETRY_INTERVAL), if self.has_failed => {}
            () = self.secrets_changed() => {}
        }
    }
}

impl SignAuditLog {
    async fn digest_of_secrets(&self) -> Option<[u8; 32]> {
        let secrets = self.secrets.read().await.ok()?;
        Some(Sha256::digest(secrets).into())
    }

    async fn secrets_changed(&self) {
        loop {
            sleep(SECRETS_INTERVAL).await;
            if self.digest_of_secrets().await != self.last_secrets {
                return;
            }
        }
    }
}
