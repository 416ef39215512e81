//! TLS for the HTTP clients of single sign-on and the command line.

use latchkey_state::stores::tls::provider;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

/// Settings that trust only `authorities`, which are certificates in DER.
#[must_use]
pub fn trusting(authorities: &[impl AsRef<[u8]>]) -> TlsConfig {
    let trusted = authorities.iter().map(|it| Certificate::from_der(it.as_ref()).to_owned());
    let config = TlsConfig::builder().root_certs(RootCerts::from(trusted));
    config.unversioned_rustls_crypto_provider(provider()).build()
}
