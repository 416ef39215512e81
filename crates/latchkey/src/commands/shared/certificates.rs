//! The CAs that the command line trusts for TLS.

use std::path::Path;

use latchkey_state::stores::tls::{certificates, provider, system_authorities};
use rustls::pki_types::CertificateDer;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use super::failure::Failure;

/// Trusts the authorities of this system, and those in the file `own`.
pub(crate) fn tls(own: Option<&Path>) -> Result<TlsConfig, Failure> {
    let mut trusted = system_authorities();
    if let Some(path) = own {
        let pem = std::fs::read(path).map_err(|error| error.to_string());
        let read = pem.and_then(|pem| certificates(&pem)).map_err(|why| {
            Failure::Usage(format!("--ca-file or LATCHKEY_CA_FILE: {}: {why}.", path.display()))
        });
        trusted.extend(read?);
    }
    Ok(trusting(&trusted))
}

/// Trusts only `authorities`.
pub(crate) fn trusting(authorities: &[CertificateDer<'_>]) -> TlsConfig {
    let trusted = authorities.iter().map(|authority| Certificate::from_der(authority).to_owned());
    let config = TlsConfig::builder().root_certs(RootCerts::from(trusted));
    config.unversioned_rustls_crypto_provider(provider()).build()
}

/// Why the server's certificate is not trusted, if the request failed for this reason.
pub(crate) fn why_untrusted(error: &ureq::Error) -> Option<String> {
    let ureq::Error::Io(error) = error else { return None };
    let error = error.get_ref()?.downcast_ref()?;
    let rustls::Error::InvalidCertificate(why) = error else { return None };
    Some(why.to_string())
}
