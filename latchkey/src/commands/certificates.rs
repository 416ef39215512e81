//! Which servers the command line trusts.

use std::path::Path;

use latchkey_state::tls::{certificates, provider, system_authorities};
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use super::failure::Failure;

/// Trusts the authorities of this system, and those in the file `own`.
pub(super) fn tls(own: Option<&Path>) -> Result<TlsConfig, Failure> {
    let mut trusted = system_authorities();
    if let Some(path) = own {
        let pem = std::fs::read(path).map_err(|error| error.to_string());
        let read = pem.and_then(|pem| certificates(&pem)).map_err(|why| {
            Failure::Usage(format!("--ca-file or LATCHKEY_CA_FILE: {}: {why}.", path.display()))
        });
        trusted.extend(read?);
    }
    let trusted: Vec<_> = trusted.iter().map(|it| Certificate::from_der(it).to_owned()).collect();
    let config = TlsConfig::builder().root_certs(RootCerts::from(trusted));
    Ok(config.unversioned_rustls_crypto_provider(provider()).build())
}

/// Why the server's certificate is not trusted, if the request failed for this reason.
pub(super) fn why_untrusted(error: &ureq::Error) -> Option<String> {
    let ureq::Error::Io(error) = error else { return None };
    let error = error.get_ref()?.downcast_ref()?;
    let rustls::Error::InvalidCertificate(why) = error else { return None };
    Some(why.to_string())
}
