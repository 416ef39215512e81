//! TLS: what connections to a store and the server's listeners have in common.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use super::url::Certificates;
use crate::StoreError;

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
    let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let read = read.map_err(|error| error.to_string())?;
    if read.is_empty() { Err("it contains no PEM certificate".to_owned()) } else { Ok(read) }
}

/// The private key in a PEM file.
///
/// # Errors
/// If the key is missing or invalid.
pub fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let key = PrivateKeyDer::pem_slice_iter(pem).next();
    let key = key.ok_or_else(|| "it contains no PEM private key".to_owned())?;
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

/// The certificate authorities that this system trusts. Systems have some that are unreadable.
#[must_use]
pub fn system_authorities() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// Trusts what `certificates` say, and shows our own if there is one. Without them it trusts no server.
pub(crate) fn client(certificates: Option<&Certificates>) -> Result<ClientConfig, StoreError> {
    let unfit = |option: &'static str| {
        move |error: String| {
            StoreError::Unfit(format!("cannot use the file of the option `{option}`: {error}"))
        }
    };
    let roots = match certificates.map(|it| &it.ca) {
        None => RootCertStore::empty(),
        Some(Some(pem)) => authorities(pem).map_err(unfit("ca"))?,
        Some(None) => {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(system_authorities());
            roots
        }
    };
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| StoreError::Unfit(format!("cannot use TLS: {error}")))?
        .with_root_certificates(roots);
    match certificates.and_then(|it| it.own.as_ref()) {
        None => Ok(config.with_no_client_auth()),
        Some((certificate, key)) => {
            let chain = self::certificates(certificate).map_err(unfit("cert"))?;
            let key = private_key(key).map_err(unfit("key"))?;
            let config = config.with_client_auth_cert(chain, key);
            config.map_err(|error| unfit("cert")(error.to_string()))
        }
    }
}
