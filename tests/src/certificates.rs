//! Authorities and the certificates that they issue.

use std::sync::atomic::{AtomicU32, Ordering};

use rcgen::string::Ia5String;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};

/// Issues certificates.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key, PEM.
pub struct Certificate {
    /// The certificate.
    pub certificate: String,
    /// Its private key.
    pub key: String,
}

// === impl Authority ===

impl Authority {
    /// A new authority.
    ///
    /// # Errors
    /// When there is no randomness.
    pub fn new() -> anyhow::Result<Self> {
        let mut params = CertificateParams::default();
        // Envoy 1.36 tries only one of the authorities that share a name.
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("authority {}", COUNT.fetch_add(1, Ordering::Relaxed));
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Ok(Self(CertifiedIssuer::self_signed(params, new_key()?)?))
    }

    /// Its own certificate, PEM.
    #[must_use]
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// Issues a certificate with these names.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn issue(&self, subject: &str, names: Vec<SanType>) -> anyhow::Result<Certificate> {
        let key = new_key()?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, subject);
        params.subject_alt_names = names;
        let certificate = params.signed_by(&key, &self.0)?.pem();
        Ok(Certificate { certificate, key: key.serialize_pem() })
    }
}

/// The name of a host.
///
/// # Errors
/// When it is not ASCII.
pub fn dns(name: &str) -> anyhow::Result<SanType> {
    Ok(SanType::DnsName(Ia5String::try_from(name)?))
}

/// A URI.
///
/// # Errors
/// As [`dns`].
pub fn uri(uri: &str) -> anyhow::Result<SanType> {
    Ok(SanType::URI(Ia5String::try_from(uri)?))
}

/// Envoy's clients offer only this curve by default.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}
