//! TLS of the listeners.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use latchkey_state::stores::tls::{authorities, certificates, private_key, provider};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use webpki::{EndEntityCert, KeyUsage};

use super::table::{self, Row};
use super::{ConfigError, Settings, value};

/// The files with the server's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate, and those between it and its authority.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The authority of the callers' certificates. Without it, callers need none.
    pub caller_authority: Option<PathBuf>,
}

impl TlsFiles {
    pub(super) fn resolve(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let path = |row| settings.get(row).parse_if_set(value::path);
        let authority = path(table::GATEWAY_CA_FILE)?;
        match (path(table::TLS_CERT_FILE)?, path(table::TLS_KEY_FILE)?) {
            (Some(certificate), Some(key)) => {
                let files = Self { certificate, key, caller_authority: authority };
                files.read()?;
                Ok(Some(files))
            }
            (None, None) if authority.is_none() => Ok(None),
            (None, _) => Err(missing(table::TLS_CERT_FILE)),
            (Some(_), None) => Err(missing(table::TLS_KEY_FILE)),
        }
    }

    /// The same certificate for callers that need none.
    #[must_use]
    pub fn without_caller_authority(&self) -> Self {
        Self { caller_authority: None, ..self.clone() }
    }

    /// All files.
    #[must_use]
    pub fn paths(&self) -> Vec<PathBuf> {
        [&self.certificate, &self.key].into_iter().chain(&self.caller_authority).cloned().collect()
    }

    /// For each setting, the Unix time at which the first certificate in its file expires.
    #[must_use]
    pub fn expiries(&self) -> Vec<(&'static str, u64)> {
        let mut expiries = Vec::new();
        expiries.extend(first_expiry(table::TLS_CERT_FILE, &self.certificate));
        if let Some(path) = &self.caller_authority {
            expiries.extend(first_expiry(table::GATEWAY_CA_FILE, path));
        }
        expiries
    }

    /// Checks the callers' certificates, if they need one. The authority's file can have revocation
    /// lists.
    ///
    /// # Errors
    /// If that file is unreadable or invalid.
    pub fn verifier(&self) -> Result<Option<Arc<dyn ClientCertVerifier>>, ConfigError> {
        let Some(path) = &self.caller_authority else { return Ok(None) };
        read(table::GATEWAY_CA_FILE, path, parse_verifier).map(Some)
    }

    /// Reads the files.
    ///
    /// # Errors
    /// If one is unreadable or invalid, or the key belongs to another certificate.
    pub fn read(&self) -> Result<ServerConfig, ConfigError> {
        let chain = read(table::TLS_CERT_FILE, &self.certificate, certificates)?;
        let key = read(table::TLS_KEY_FILE, &self.key, private_key)?;

        let config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| ConfigError(format!("cannot use TLS: {error}")))?;
        let config = match self.verifier()? {
            None => config.with_no_client_auth(),
            Some(verifier) => config.with_client_cert_verifier(verifier),
        };

        let mut config = config.with_single_cert(chain, key).map_err(|error| {
            let certificate = self.certificate.display();
            let key = self.key.display();
            ConfigError(format!(
                "tls_key_file: cannot use {key} with {certificate}: {error}. Check both \
                 files."
            ))
        })?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(config)
    }
}

fn parse_verifier(pem: &[u8]) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let roots = Arc::new(authorities(pem)?);
    let revocation_lists = CertificateRevocationListDer::pem_slice_iter(pem)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| error.to_string())?;

    WebPkiClientVerifier::builder_with_provider(roots, provider())
        .with_crls(revocation_lists)
        // Not every authority in the file needs a list.
        .allow_unknown_revocation_status()
        .build()
        .map_err(|error| error.to_string())
}

fn first_expiry(setting: Row, path: &Path) -> Option<(&'static str, u64)> {
    let certificates = read(setting, path, certificates).ok()?;
    Some((setting.name, certificates.iter().filter_map(expiry).min()?))
}

/// When `certificate` expires, as a Unix time. webpki tells that date only in an error. So verify
/// the certificate at the end of time, which saves us a second parser. It needs no authorities,
/// because `check_issuer_independent_properties` in webpki's `verify_cert.rs` runs first.
fn expiry(certificate: &CertificateDer<'_>) -> Option<u64> {
    let usage = KeyUsage::server_auth();
    let end_of_time = UnixTime::since_unix_epoch(Duration::MAX);
    let certificate = EndEntityCert::try_from(certificate).ok()?;
    match certificate.verify_for_usage(&[], &[], &[], end_of_time, usage, None, None) {
        Err(webpki::Error::CertExpired { not_after, .. }) => Some(not_after.as_secs()),
        _ => None,
    }
}

fn missing(Row { name, .. }: Row) -> ConfigError {
    ConfigError(format!("{name}: not set. TLS needs both tls_cert_file and tls_key_file."))
}

fn read<T>(
    Row { name, .. }: Row,
    path: &Path,
    parse: impl Fn(&[u8]) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    bytes.and_then(|bytes| parse(&bytes)).map_err(|error| {
        ConfigError(format!("{name}: cannot use {}: {error}. Check the file.", path.display()))
    })
}
