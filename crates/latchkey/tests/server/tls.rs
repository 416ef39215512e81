//! TLS on the listeners, as clients see it.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use latchkey_harness::latchkey::http::{batch_head, connect};
use latchkey_harness::latchkey::{Home, Server};
use latchkey_harness::wait::eventually;
use latchkey_state::stores::tls::{authorities, certificates, private_key, provider};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    IsCa, KeyPair, RevokedCertParams,
};
use rustls::client::WantsClientCert;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, ConfigBuilder, StreamOwned};

use crate::strangers::{send, take_little_memory, unfinished};

pub(crate) const NAME: &str = "latchkey.internal";

/// An authority, which also issues the certificates of a server and of callers.
pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key, PEM.
struct Identity {
    certificate: String,
    key: String,
}

// === impl Authority ===

impl Authority {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn issue(&self) -> Identity {
        self.issue_until(3000)
    }

    fn issue_until(&self, year: i32) -> Identity {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new([NAME.to_owned()]).unwrap();
        params.serial_number = Some(u64::from(year.unsigned_abs()).into());
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let certificate = params.signed_by(&key, &self.0).unwrap();
        Identity { certificate: certificate.pem(), key: key.serialize_pem() }
    }

    /// The flags of a server in `home` with a new certificate.
    pub(crate) fn flags(&self, home: &Home) -> Vec<String> {
        replace(home, &self.issue());
        let flag = |flag: &str, file| format!("{flag}={}", home.path(file).display());
        vec![flag("--tls-cert-file", "cert.pem"), flag("--tls-key-file", "key.pem")]
    }

    /// A client that trusts it.
    pub(crate) fn client(&self) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        let config = ClientConfig::builder_with_provider(provider());
        let config = config.with_safe_default_protocol_versions().unwrap();
        config.with_root_certificates(authorities(self.0.pem().as_bytes()).unwrap())
    }

    /// Its own certificate, and a list that revokes those that last until `year`.
    fn revoking(&self, year: u64) -> String {
        let then = rcgen::date_time_ymd(2020, 1, 1);
        let revoked = RevokedCertParams {
            serial_number: year.into(),
            revocation_time: then,
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: then,
            next_update: rcgen::date_time_ymd(3000, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        self.0.pem() + &list.signed_by(&self.0).unwrap().pem().unwrap()
    }

    fn connect(
        &self,
        at: SocketAddr,
        identity: Option<&Identity>,
    ) -> std::io::Result<StreamOwned<ClientConnection, TcpStream>> {
        let config = self.client();
        let config = match identity {
            None => config.with_no_client_auth(),
            Some(Identity { certificate, key }) => {
                let chain = certificates(certificate.as_bytes()).unwrap();
                config.with_client_auth_cert(chain, private_key(key.as_bytes()).unwrap()).unwrap()
            }
        };
        let name = ServerName::try_from(NAME).unwrap();
        let connection = ClientConnection::new(Arc::new(config), name).unwrap();
        Ok(StreamOwned::new(connection, connect(at)?))
    }

    /// The certificate that a server shows, and what it responds to a GET.
    fn get(
        &self,
        at: SocketAddr,
        path: &str,
        identity: Option<&Identity>,
    ) -> std::io::Result<(CertificateDer<'static>, String)> {
        let mut stream = self.connect(at, identity)?;
        let head = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
        stream.write_all(head.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let shown = stream.conn.peer_certificates().unwrap()[0].clone();
        Ok((shown.into_owned(), response))
    }
}

fn replace(home: &Home, identity: &Identity) {
    std::fs::write(home.path("cert.pem"), &identity.certificate).unwrap();
    std::fs::write(home.path("key.pem"), &identity.key).unwrap();
}

pub(crate) fn serve(home: &Home, flags: &[String]) -> Server {
    home.serve(&flags.iter().map(String::as_str).collect::<Vec<_>>(), &[])
}

#[test]
fn all_listeners_use_tls_and_no_other_protocol() {
    let (home, authority) = (Home::default(), Authority::new());
    let server = serve(&home, &authority.flags(&home));
    for (at, path) in
        [(server.address, "/readyz"), (server.metrics, "/metrics"), (server.admin, "/login")]
    {
        let (_, response) = authority.get(at, path, None).unwrap();
        assert!(response.starts_with("HTTP/1.1 "), "{response}");
        let mut plain = connect(at).unwrap();
        plain.write_all(b"GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
        let mut response = Vec::new();
        // The server may close the connection with a reset.
        let _ = plain.read_to_end(&mut response);
        assert!(!response.starts_with(b"HTTP"), "{response:?}");
    }
}

#[test]
fn a_new_certificate_is_used_without_a_restart_and_an_invalid_one_is_not() {
    let (home, authority) = (Home::default(), Authority::new());
    let server = serve(&home, &authority.flags(&home));
    let shown = || authority.get(server.address, "/healthz", None).unwrap().0;
    let first = shown();
    std::fs::write(home.path("cert.pem"), "expired").unwrap();
    eventually("the server logs the invalid file", || {
        server.log().contains("the old content stays in use").then_some(())
    });
    assert_eq!(shown(), first);
    let second = authority.issue();
    replace(&home, &second);
    let second = certificates(second.certificate.as_bytes()).unwrap().remove(0);
    eventually("the server uses the new certificate", || (shown() == second).then_some(()));
}

#[test]
fn the_metrics_show_when_the_certificates_in_use_expire() {
    let (home, authority) = (Home::default(), Authority::new());
    std::fs::write(home.path("gateways.pem"), authority.0.pem()).unwrap();
    let mut flags = authority.flags(&home);
    flags.push(format!("--gateway-ca-file={}", home.path("gateways.pem").display()));
    let server = serve(&home, &flags);
    let shows = |setting, end: u64| {
        let (_, metrics) = authority.get(server.metrics, "/metrics", None).unwrap();
        metrics.contains(&format!("{{kind=\"certificate\",name=\"{setting}\"}} {end}\n"))
    };
    // From `date -ud 3000-01-01 +%s`. rcgen's authorities last until 4096.
    assert!(shows("tls_cert_file", 32_503_680_000) && shows("gateway_ca_file", 67_090_118_400));
    replace(&home, &authority.issue_until(2100));
    eventually("they show the new one", || shows("tls_cert_file", 4_102_444_800).then_some(()));
}

#[test]
fn only_callers_with_a_certificate_of_the_authority_reach_the_state_endpoint() {
    let (home, authority, gateways) = (Home::default(), Authority::new(), Authority::new());
    std::fs::write(home.path("gateways.pem"), gateways.0.pem()).unwrap();
    let mut flags = authority.flags(&home);
    flags.push(format!("--gateway-ca-file={}", home.path("gateways.pem").display()));
    let server = serve(&home, &flags);
    let get =
        |identity: Option<Identity>| authority.get(server.address, "/healthz", identity.as_ref());
    let (_, response) = get(Some(gateways.issue())).unwrap();
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    assert!(get(None).is_err());
    assert!(get(Some(authority.issue())).is_err());
    let (_, response) = authority.get(server.metrics, "/metrics", None).unwrap();
    assert!(response.starts_with("HTTP/1.1 200 "), "Prometheus needs no certificate: {response}");
}

#[test]
fn a_revoked_certificate_loses_its_connection_and_its_successor_works() {
    let (home, authority) = (Home::default(), Authority::new());
    std::fs::write(home.path("gateways.pem"), authority.0.pem()).unwrap();
    let mut flags = authority.flags(&home);
    flags.push(format!("--gateway-ca-file={}", home.path("gateways.pem").display()));
    let server = serve(&home, &flags);
    let identities = [2100, 2101].map(|year| authority.issue_until(year));
    let [mut stolen, mut new] =
        identities.each_ref().map(|it| authority.connect(server.address, Some(it)).unwrap());
    let is_served = |stream: &mut StreamOwned<ClientConnection, TcpStream>| {
        let mut response = [0; 4096];
        stream.write_all(batch_head(&[], 0).replace("connection: close\r\n", "").as_bytes()).is_ok()
            && stream.read(&mut response).is_ok()
            && response.starts_with(b"HTTP/1.1 200 ")
    };
    assert!(is_served(&mut stolen) && is_served(&mut new));
    std::fs::write(home.path("gateways.pem"), authority.revoking(2100)).unwrap();
    eventually("the connection is closed", || (!is_served(&mut stolen)).then_some(()));
    assert!(is_served(&mut new));
    let connects =
        identities.each_ref().map(|it| authority.get(server.address, "/healthz", Some(it)).is_ok());
    assert_eq!(connects, [false, true]);
}

#[test]
fn stopped_handshakes_block_no_others_and_end_in_time() {
    let (home, authority) = (Home::default(), Authority::new());
    let server = serve(&home, &authority.flags(&home));
    let stop = |_| {
        let mut stream = connect(server.address).unwrap();
        // The start of a TLS record of 512 bytes.
        stream.write_all(&[22, 3, 1, 2, 0, 1]).unwrap();
        stream
    };
    let stopped: Vec<TcpStream> = (0..100).map(stop).collect();
    authority.get(server.address, "/healthz", None).unwrap();
    for mut stream in stopped {
        assert_eq!(stream.read(&mut [0]).unwrap(), 0, "closed without an answer");
    }
}

/// The start of an HTTP/2 connection, and a head of 48 KiB without its end (RFC 9113 §3.4, §6.2, §6.10).
fn unfinished_http2() -> Vec<u8> {
    let frame = |kind: u8, payload: &[u8]| {
        [
            &(payload.len() as u32).to_be_bytes()[1..],
            &[kind, 0, 0, 0, 0, u8::from(kind != 4)],
            payload,
        ]
        .concat()
    };
    // The header `a`, with a value of 60,000 bytes (RFC 7541 §6.2.2).
    let first = [&[0, 1, b'a', 0x7f, 0xe1, 0xd3, 0x03][..], &[b'a'; 16_000]].concat();
    let more = frame(9, &[b'a'; 16_000]);
    [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(4, &[]), &frame(1, &first), &more, &more]
        .concat()
}

#[test]
fn ten_thousand_strangers_with_tls_take_less_than_200_mb() {
    let (home, authority) = (Home::default(), Authority::new());
    let mut flags = authority.flags(&home);
    std::fs::write(home.path("ca.pem"), authority.0.pem()).unwrap();
    flags.push(format!("--gateway-ca-file={}", home.path("ca.pem").display()));
    let (server, identity) = (serve(&home, &flags), authority.issue());
    // Four records of 15 KiB, which begin a ClientHello of 63 KiB (RFC 8446, 4 and 5.1).
    let greeting = [&[22, 3, 1, 0x3c, 0, 1, 0, 0xfc, 0][..], &[0; 0x3c00 - 4]].concat().repeat(4);
    let mut browser = authority.client().with_no_client_auth();
    browser.alpn_protocols = vec![b"h2".to_vec()];
    let browser = Arc::new(browser);
    // Handshakes are slow, so only the last strangers make one.
    let hold = |at, number: usize| match number.saturating_sub(2_000) / 170 {
        1 if at != server.address => {
            send(authority.connect(at, None).unwrap(), &unfinished(&server, at, number)).sock
        }
        2 if at == server.admin => {
            let connection = ClientConnection::new(Arc::clone(&browser), NAME.try_into().unwrap());
            send(StreamOwned::new(connection.unwrap(), connect(at).unwrap()), &unfinished_http2())
                .sock
        }
        _ => send(connect(at).unwrap(), &greeting),
    };
    take_little_memory(&server, hold, || {
        let claim = crate::claim(1);
        let batch = [batch_head(&[], claim.len()).as_bytes(), &claim].concat();
        let mut status = [0; 12];
        send(authority.connect(server.address, Some(&identity)).unwrap(), &batch)
            .read_exact(&mut status)
            .unwrap();
        assert_eq!(&status, b"HTTP/1.1 200");
    });
}
