//! Clients with certificates. Each has an Envoy listener that adds TLS, like a sidecar in a mesh.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context as _;
use latchkey_tests::certificates::{Authority, Certificate, dns, uri};
use latchkey_tests::ports;
use latchkey_tests::stage::Setup;
use rcgen::SanType;

const HOST: &str = "payments.example";

/// A client of a test.
pub(crate) struct Identity {
    name: &'static str,
    proof: Proof,
    /// Where its proxy listens.
    pub(crate) proxy: SocketAddr,
}

/// What a client shows.
#[derive(Clone, Copy)]
pub(crate) enum Proof {
    /// A certificate with these URIs, of the authority that the gateway trusts.
    Uris(&'static [&'static str]),
    /// A certificate from the same authority, with only a host name.
    Host,
    /// A certificate with this URI from another authority.
    Strange(&'static str),
    /// None.
    Nothing,
}

// === impl Identity ===

impl Identity {
    pub(crate) fn new(name: &'static str, proof: Proof) -> Self {
        Self { name, proof, proxy: ports::free().expect("a free port") }
    }
}

/// Makes the gateway ask for certificates, and adds the clients' proxies.
pub(crate) fn stand_before(setup: &mut Setup, clients: &[Identity]) -> anyhow::Result<()> {
    let folder = setup.folder.to_str().context("the path is not UTF-8")?.to_owned();
    let (authority, stranger) = (Authority::new()?, Authority::new()?);
    std::fs::write(setup.folder.join("authority.pem"), authority.pem())?;
    issue(&setup.folder, "gateway", &authority, vec![dns(HOST)?])?;
    let tls = include_str!("tls.yaml").replace("FOLDER", &folder);
    // The listener's only chain: TLS before its filters.
    let tls = tls.trim_end().replace('\n', "\n      ");
    setup.ingress.replace("    - filters:\n", &format!("    - {tls}\n      filters:\n"))?;
    for Identity { name, proof, proxy } in clients {
        match proof {
            Proof::Uris(uris) => issue(&setup.folder, name, &authority, uris_of(uris)?)?,
            Proof::Host => issue(&setup.folder, name, &authority, vec![dns(HOST)?])?,
            Proof::Strange(uri) => issue(&setup.folder, name, &stranger, uris_of(&[uri])?)?,
            Proof::Nothing => {}
        }
        let certificate = match proof {
            Proof::Uris(_) | Proof::Host | Proof::Strange(_) => format!(
                "{{ certificate_chain: {{ filename: {folder}/{name}.pem }}, \
                 private_key: {{ filename: {folder}/{name}.key }} }}"
            ),
            Proof::Nothing => String::new(),
        };
        let listener = include_str!("proxy_listener.yaml").replace("NAME", name);
        let listener = listener.replace("PORT", &proxy.port().to_string());
        setup.ingress.insert_before("- name: ingress", &listener)?;
        let cluster = include_str!("proxy_cluster.yaml").replace("NAME", name);
        let cluster = cluster.replace("PORT", &setup.address.port().to_string());
        let cluster = cluster.replace("CERTIFICATE", &certificate).replace("FOLDER", &folder);
        setup.inner.insert_before("- name: payments", &cluster)?;
    }
    Ok(())
}

/// The host name comes first, and is not a URI.
fn uris_of(uris: &[&str]) -> anyhow::Result<Vec<SanType>> {
    std::iter::once(dns(HOST)).chain(uris.iter().map(|it| uri(it))).collect()
}

/// A new certificate and its key as files in `folder`.
fn issue(
    folder: &Path,
    name: &str,
    authority: &Authority,
    names: Vec<SanType>,
) -> anyhow::Result<()> {
    let Certificate { certificate, key } = authority.issue(name, names)?;
    std::fs::write(folder.join(format!("{name}.pem")), certificate)?;
    Ok(std::fs::write(folder.join(format!("{name}.key")), key)?)
}
