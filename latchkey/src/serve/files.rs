//! Settings in files that operators replace while the server runs.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use latchkey_state::endpoint::Endpoint;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, ServerConfig};
use tokio::sync::{Notify, watch};
use tracing::{info, warn};

use super::keeper::every;
use crate::config::{ConfigError, TlsFiles, read_tokens};

/// How often the server looks for changes.
const LOOK: Duration = Duration::from_secs(2);

/// The permissions of users who do not own a file, nor belong to its group.
const OTHERS: u32 = 0o007;

static RELOAD: Notify = Notify::const_new();

/// Reads all files now. The other secrets are read whenever they are needed.
pub(super) fn reload() {
    info!("reading tokens and certificates again. Other settings need a restart");
    RELOAD.notify_waiters();
}

/// The certificate of a listener. New connections use the latest one.
pub(super) type Certificate = watch::Receiver<Tls>;

/// What was read from a listener's files.
#[derive(Debug)]
pub(super) struct Tls {
    pub(super) config: Arc<ServerConfig>,
    verifier: Option<Arc<dyn ClientCertVerifier>>,
    pub(super) expiries: Vec<(&'static str, u64)>,
}

fn read_tls(files: &TlsFiles) -> Result<Tls, ConfigError> {
    Ok(Tls {
        config: Arc::new(files.read()?),
        verifier: files.verifier()?,
        expiries: files.expiries(),
    })
}

/// Returns when a caller's `chain` is revoked. Gateways keep their connections for days.
pub(super) async fn revoked(mut certificate: Certificate, chain: Vec<CertificateDer<'static>>) {
    while let (Some((own, others)), Ok(())) = (chain.split_first(), certificate.changed().await) {
        let verifier = certificate.borrow().verifier.clone();
        let verified = verifier.map(|it| it.verify_client_cert(own, others, UnixTime::now()));
        if let Some(Err(rustls::Error::InvalidCertificate(CertificateError::Revoked))) = verified {
            return warn!("closed a gateway's connection: its certificate is revoked");
        }
    }
    std::future::pending().await
}

/// Reads a certificate. The task reads it again when a file changes.
pub(super) fn certificate(
    files: TlsFiles,
) -> Result<(Certificate, impl Future<Output = ()>), ConfigError> {
    let (sender, certificate) = watch::channel(read_tls(&files)?);
    let task = async move {
        let secret = files.key.clone();
        follow(&files.paths(), &secret, || {
            sender.send_replace(read_tls(&files).map_err(|error| error.to_string())?);
            Ok(())
        })
        .await;
    };
    Ok((certificate, task))
}

/// Gives the endpoint the tokens in `file` whenever it changes.
pub(super) async fn tokens(file: PathBuf, endpoint: Endpoint) {
    follow(slice::from_ref(&file), &file, || {
        endpoint.replace_tokens(read_tokens(&file)?);
        Ok(())
    })
    .await;
}

/// Calls `read` whenever one of `files` has changed. After an error, the old content stays in use.
/// Also warns if other users can read the file `secret`.
async fn follow(files: &[PathBuf], secret: &Path, read: impl Fn() -> Result<(), String>) {
    let mut known = Vec::new();
    let mut due = every(LOOK);
    loop {
        tokio::select! {
            _ = due.tick() => {}
            () = RELOAD.notified() => known.clear(),
        }
        let mut found = Vec::new();
        for file in files {
            found.push(tokio::fs::read(file).await.map_err(|error| error.kind()));
        }
        if found == known {
            continue;
        }
        known = found;
        match read() {
            Ok(()) => info!(?files, "files read"),
            Err(error) => {
                warn!(?files, %error, "cannot use a changed file: the old content stays in use")
            }
        }
        warn_if_open(secret).await;
    }
}

/// Warns if other users can read or write a file with secrets.
pub(super) async fn warn_if_open(file: &Path) {
    if tokio::fs::metadata(file).await.is_ok_and(|it| it.permissions().mode() & OTHERS != 0) {
        warn!(?file, "other users can read this secret: run chmod o= on the file");
    }
}
