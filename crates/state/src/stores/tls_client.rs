//! TLS to a store: which certificates we accept, and what we advise when we reject one.
//!
//! rustls verifies every signature. Its own verifier is made for the web, and refuses certificates
//! that are usual for databases. This one also accepts what libpq does (Postgres' manual, "SSL
//! Support").
//!
//! Unlike libpq, it refuses X.509 version 1, the curve P-521, ECDSA with SHA-512, and a server's
//! certificate with `CA:TRUE` that is not itself in the file `ca`. The modes `allow` and `prefer`
//! of `sslmode` are refused, because an attacker on the network could switch TLS off.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{NameConstraints, SubjectAltName};

use super::tls::{authorities, certificates, private_key, provider, system_authorities};
use crate::{StoreError, StoreUrl};

/// The options of a URL that only a connection with TLS uses.
pub(super) const OPTIONS: [&str; 6] = ["ca", "cert", "key", "sslrootcert", "sslcert", "sslkey"];

/// The settings for a connection to the store at `url`. Reads the files that the URL names.
///
/// A server may show the certificate of the host that we connect to, or that of any host in
/// `aliases`.
pub(super) fn config(url: &StoreUrl, aliases: &[&str]) -> Result<ClientConfig, StoreError> {
    let files = url.certificates()?;
    let mut verifier = Verifier::trusting_nobody();
    if let Some(pem) = &files.ca {
        verifier.roots = authorities(pem).map_err(unusable("ca"))?;
        verifier.private_authorities = certificates(pem).map_err(unusable("ca"))?;
        // Anybody can get a certificate from a public CA, so only a CA file can turn off hostname
        // verification.
        verifier.checks_name = url.option("sslmode") != Some("verify-ca");
    } else {
        verifier.roots.add_parsable_certificates(system_authorities());
    }
    let aliases = aliases.iter().filter_map(|host| ServerName::try_from((*host).to_owned()).ok());
    verifier.aliases = aliases.collect();

    let config = builder(verifier)?;
    let Some((certificate, key)) = &files.own else { return Ok(config.with_no_client_auth()) };
    let chain = certificates(certificate).map_err(unusable("cert"))?;
    let key = private_key(key).map_err(unusable("key"))?;
    config.with_client_auth_cert(chain, key).map_err(|error| unusable("cert")(error.to_string()))
}

/// A configuration that trusts no server. The Postgres client needs one even for a connection
/// without TLS.
pub(super) fn unused_config() -> Result<ClientConfig, StoreError> {
    Ok(builder(Verifier::trusting_nobody())?.with_no_client_auth())
}

fn builder(
    verifier: Verifier,
) -> Result<rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>, StoreError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| StoreError::Unfit(format!("cannot use TLS: {error}")))?;
    Ok(config.dangerous().with_custom_certificate_verifier(Arc::new(verifier)))
}

fn unusable(option: &'static str) -> impl Fn(String) -> StoreError {
    move |why| StoreError::Unfit(format!("cannot use the file of the option `{option}`: {why}"))
}

/// What to do, if `error` means that we refused the store's certificate.
pub(super) fn advice(error: &std::io::Error) -> Option<&'static str> {
    let Error::InvalidCertificate(why) = error.get_ref()?.downcast_ref()? else { return None };

    let has_wrong_name = matches!(
        why,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
    );
    let is_untrusted =
        matches!(why, CertificateError::UnknownIssuer | CertificateError::BadSignature)
            || is_webpki_error(why, &webpki::Error::CaUsedAsEndEntity);
    let has_unsupported_algorithm = matches!(
        why,
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
    );

    let advice = if has_wrong_name {
        "Put a name that the certificate has into the URL. If it has none, as on Cloud SQL, name \
         the instance's own authority with the option `ca`, and add `sslmode=verify-ca`"
    } else if is_untrusted {
        "Name the file of its authority with the option `ca`. For a self-signed certificate, \
         name that certificate. Any other certificate needs `CA:FALSE`"
    } else if has_unsupported_algorithm {
        "Issue the certificates with RSA, with Ed25519, or with P-256 or P-384 and SHA-256 \
         or SHA-384"
    } else if is_webpki_error(why, &webpki::Error::UnsupportedCertVersion) {
        "The certificate has version 1 of X.509. Issue it again with a `subjectAltName`"
    } else {
        "Check this machine's clock, or issue the store's certificate again"
    };
    Some(advice)
}

fn is_webpki_error(error: &CertificateError, expected: &webpki::Error) -> bool {
    matches!(error, CertificateError::Other(other) if other.0.downcast_ref() == Some(expected))
}

// === impl Verifier ===

#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    /// The certificates in the file `ca`. Empty if `roots` are the system's.
    private_authorities: Vec<CertificateDer<'static>>,
    checks_name: bool,
    /// Other hosts whose certificates the server may show instead of its own.
    aliases: Vec<ServerName<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn trusting_nobody() -> Self {
        Self {
            roots: RootCertStore::empty(),
            private_authorities: Vec::new(),
            checks_name: true,
            aliases: Vec::new(),
            algorithms: provider().signature_verification_algorithms,
        }
    }

    /// Checks the dates of `certificate`, and that a trusted authority has signed it.
    fn verify_chain(
        &self,
        certificate: &CertificateDer<'_>,
        parsed: &ParsedCertificate<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let verified = verify_server_cert_signed_by_trust_anchor(
            parsed,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        );

        // Accept a self-signed certificate that is in the CA file, although `openssl req -x509`
        // marks it as an authority. webpki has checked its dates before it objects to that.
        if let Err(Error::InvalidCertificate(why)) = &verified
            && is_webpki_error(why, &webpki::Error::CaUsedAsEndEntity)
            && self.private_authorities.contains(certificate)
        {
            return Ok(());
        }
        verified
    }

    /// Whether a [legacy name](has_legacy_name), such as a certificate's common name, may match the
    /// host. rustls does not check such names against name constraints, so they need a private CA
    /// and a chain without constraints.
    fn allows_legacy_names(&self, intermediates: &[CertificateDer<'_>]) -> bool {
        !self.private_authorities.is_empty()
            && self.private_authorities.iter().chain(intermediates).all(has_no_name_constraints)
    }
}

/// An authority that cannot be parsed counts as constrained.
fn has_no_name_constraints(authority: &CertificateDer<'_>) -> bool {
    let Ok(certificate) = Certificate::from_der(authority) else { return false };
    matches!(certificate.tbs_certificate().get_extension::<NameConstraints>(), Ok(None))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        self.verify_chain(certificate, &parsed, intermediates, now)?;

        let has_name = |name: &ServerName<'_>| {
            verify_server_name(&parsed, name).is_ok()
                || (self.allows_legacy_names(intermediates) && has_legacy_name(certificate, name))
        };
        if self.checks_name && !has_name(host) && !self.aliases.iter().any(has_name) {
            // Repeat the failed host name check to get its error, which lists the names in the
            // certificate.
            verify_server_name(&parsed, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Whether `certificate` names `host` in a way that libpq reads, and rustls does not: as its common
/// name, if it has no alternative name of the host's kind, or with an IP address in the place of a
/// DNS name.
fn has_legacy_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let Ok(certificate) = Certificate::from_der(certificate) else { return false };
    let fields = certificate.tbs_certificate();
    let Ok(extension) = fields.get_extension::<SubjectAltName>() else { return false };
    let alternatives = extension.map(|(_critical, names)| names.0).unwrap_or_default();
    let text = host.to_str();
    let is_address = matches!(host, ServerName::IpAddress(_));

    if is_address && has_dns_name(&alternatives, &text) {
        return true;
    }

    // The common name counts only if no alternative name is of the host's kind.
    if has_name_of_kind(&alternatives, is_address) {
        return false;
    }

    let mut attributes = fields.subject().iter();
    let Some(common_name) = attributes.find(|attribute| attribute.oid == COMMON_NAME) else {
        return false;
    };
    matches_common_name(common_name.value.value(), &text, is_address)
}

fn has_dns_name(alternatives: &[GeneralName], host: &str) -> bool {
    alternatives
        .iter()
        .any(|name| matches!(name, GeneralName::DnsName(name) if name.as_str() == host))
}

/// Whether `alternatives` have an IP address if the host `is_address`, and a DNS name otherwise.
fn has_name_of_kind(alternatives: &[GeneralName], is_address: bool) -> bool {
    alternatives.iter().any(|name| {
        if is_address {
            matches!(name, GeneralName::IpAddress(_))
        } else {
            matches!(name, GeneralName::DnsName(_))
        }
    })
}

/// Case does not matter. A leading `*.` stands for one label of a DNS name: `*.example` matches
/// `db.example`, but not `eu.db.example`. It is no wildcard if the host `is_address`.
fn matches_common_name(common_name: &[u8], host: &str, is_address: bool) -> bool {
    match (common_name.strip_prefix(b"*."), host.split_once('.')) {
        (Some(domain), Some((_, parent))) if !is_address => {
            domain.eq_ignore_ascii_case(parent.as_bytes())
        }
        _ => common_name.eq_ignore_ascii_case(host.as_bytes()),
    }
}
