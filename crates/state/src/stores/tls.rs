//! TLS: what connections to a store and the server's listeners have in common.

use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The cryptography of all connections.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    #[expect(deprecated, reason = "the alternative to ring takes long to compile")]
    let provider = ring::default_provider();
    Arc::new(provider)
}

/// The certificates in a PEM file.
///
/// # Errors
/// If it has no certificate, or an invalid one.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| error.to_string())?;
    if certificates.is_empty() {
        return Err("it contains no PEM certificate".to_owned());
    }
    Ok(certificates)
}

/// The private key in a PEM file.
///
/// # Errors
/// If the key is missing or invalid.
pub fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let Some(key) = PrivateKeyDer::pem_slice_iter(pem).next() else {
        return Err("it contains no PEM private key".to_owned());
    };
    key.map_err(|error| error.to_string())
}

/// The certificate authorities in a PEM file.
///
/// # Errors
/// If it has no certificate, or an invalid one.
pub fn authorities(pem: &[u8]) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(pem)? {
        roots.add(authority).map_err(|error| error.to_string())?;
    }
    Ok(roots)
}

/// The certificate authorities that this system trusts. Unreadable certificates are skipped.
#[must_use]
pub fn system_authorities() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}
