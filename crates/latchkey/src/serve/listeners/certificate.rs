//! The certificate of a listener, which operators can replace while the server runs.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, ServerConfig};
use tokio::sync::watch;
use tracing::warn;

use crate::config::{ConfigError, TlsFiles};

/// The certificate of a listener. New connections use the latest one.
pub(crate) type Certificate = watch::Receiver<Tls>;

/// What was read from a listener's files.
#[derive(Debug)]
pub(crate) struct Tls {
    pub(super) config: Arc<ServerConfig>,
    verifier: Option<Arc<dyn ClientCertVerifier>>,
    /// For each setting, the Unix time at which the first certificate in its file expires.
    pub(crate) expiries: Vec<(&'static str, u64)>,
}

/// The files from which a [`Certificate`] comes.
#[derive(Clone, Debug)]
pub(crate) struct CertificateSource {
    pub(crate) files: TlsFiles,
    latest: watch::Sender<Tls>,
}

impl CertificateSource {
    pub(crate) fn read(files: TlsFiles) -> Result<Self, ConfigError> {
        let latest = watch::Sender::new(read_tls(&files)?);
        Ok(Self { files, latest })
    }

    /// After an error, the old certificate stays in use.
    pub(crate) fn read_again(&self) -> Result<(), ConfigError> {
        self.latest.send_replace(read_tls(&self.files)?);
        Ok(())
    }

    pub(crate) fn certificate(&self) -> Certificate {
        self.latest.subscribe()
    }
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
    while let (Some((leaf, intermediates)), Ok(())) =
        (chain.split_first(), certificate.changed().await)
    {
        let Some(verifier) = certificate.borrow().verifier.clone() else { continue };
        let verified = verifier.verify_client_cert(leaf, intermediates, UnixTime::now());
        if let Err(rustls::Error::InvalidCertificate(CertificateError::Revoked)) = verified {
            warn!("closed a gateway's connection: its certificate is revoked");
            return;
        }
    }

    // The caller has no certificate, or no new files can come. So nothing can revoke it.
    std::future::pending().await
}
