//! TLS for the HTTP clients of the server and the command line.

use latchkey_state::stores::tls::{certificates, provider, system_authorities};
use ureq::tls::{Certificate, RootCerts, TlsConfig};

/// Private certificate authorities, which the server trusts for one kind of peer.
#[derive(Clone, Default)]
pub struct PrivateAuthorities(Vec<Vec<u8>>);

impl PrivateAuthorities {
    /// Reads a PEM file.
    ///
    /// # Errors
    /// If it cannot be read, or has no certificate.
    pub fn read(path: &str) -> Result<Self, String> {
        let pem = std::fs::read(path).map_err(|error| error.to_string());
        let read = pem.and_then(|pem| certificates(&pem));
        let read = read.map_err(|why| format!("cannot use {path}: {why}. Name a PEM file."))?;
        Ok(Self(read.iter().map(|certificate| certificate.to_vec()).collect()))
    }

    /// Settings that trust these authorities, and those of the system.
    pub(crate) fn and_the_systems(&self) -> TlsConfig {
        let mut all = self.0.clone();
        all.extend(system_authorities().iter().map(|certificate| certificate.to_vec()));
        trusting(&all)
    }
}

impl std::fmt::Debug for PrivateAuthorities {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} private authorities", self.0.len())
    }
}

/// Settings that trust only `authorities`, which are certificates in DER.
#[must_use]
pub fn trusting(authorities: &[impl AsRef<[u8]>]) -> TlsConfig {
    let trusted = authorities.iter().map(|it| Certificate::from_der(it.as_ref()).to_owned());
    let config = TlsConfig::builder().root_certs(RootCerts::from(trusted));
    config.unversioned_rustls_crypto_provider(provider()).build()
}
