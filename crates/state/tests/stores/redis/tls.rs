//! TLS to Redis, with a private CA and a client certificate.
//!
//! A proxy speaks TLS, since not every Redis can.

use std::path::Path;
use std::sync::Arc;

use latchkey_harness::redis::RedisServer;
use latchkey_harness::wait::until_some;
use latchkey_state::StoreError;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::setup::unfit;
use crate::support::now;
use crate::support::redis::{connect, start_whole_cluster};

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// A certificate and its key, in PEM.
fn issue(authority: &Authority) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    (params.signed_by(&key, authority).unwrap().pem(), key.serialize_pem())
}

/// Starts a TLS proxy to Redis that accepts clients with a certificate of `authority`. Returns the proxy's port.
async fn proxy(authority: &Authority, redis: u16) -> u16 {
    #[expect(deprecated, reason = "as in the store")]
    let provider = Arc::new(ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(authority.der().clone()).unwrap();
    let clients =
        WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider)).build();
    let (certificate, key) = issue(authority);
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.unwrap())
        .with_single_cert(vec![certificate], key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let mut client = acceptor.accept(client).await?;
                let mut redis = TcpStream::connect(("127.0.0.1", redis)).await?;
                tokio::io::copy_bidirectional(&mut client, &mut redis).await
            });
        }
    });
    port
}

#[tokio::test]
async fn tls_to_redis_works_with_a_private_ca_and_a_client_certificate() {
    let server = RedisServer::start(&[]).await;
    let (ours, other) = (authority(), authority());
    let port = proxy(&ours, server.port).await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        Path::display(&path).to_string()
    };
    let (certificate, key) = issue(&ours);
    let own = format!("cert={}&key={}", file("cert", &certificate), file("key", &key));
    let (ours, other) = (file("ca", &ours.pem()), file("other", &other.pem()));
    let url = format!("rediss://127.0.0.1:{port}");

    let store = connect(&format!("{url}?ca={ours}&{own}")).await.unwrap();
    assert!(now(&*store).await.0 > 0);
    assert!(
        connect(&format!("{url}?ca={ours}")).await.is_err(),
        "without a certificate of its own"
    );
    let by_name = url.replace("127.0.0.1", "localhost");
    for (url, advice) in [
        (format!("{url}?{own}"), "`ca`"),
        (format!("{url}?ca={other}&{own}&sslmode=verify-ca"), "`ca`"),
        (format!("{by_name}?ca={ours}&{own}"), "`sslmode=verify-ca`"),
    ] {
        let refused = connect(&url).await;
        assert!(
            matches!(&refused, Err(StoreError::Unfit(why)) if why.contains(advice)),
            "{refused:?}"
        );
    }
    connect(&format!("{by_name}?ca={ours}&{own}&sslmode=verify-ca")).await.unwrap();

    // Each new connection reads the CA file again.
    let trusted = std::fs::read(&ours).unwrap();
    std::fs::copy(&other, &ours).unwrap();
    let _: u32 = server.ask(redis::cmd("CLIENT").arg(&["KILL", "TYPE", "normal"])).await;
    let is_untrusted = |error: &StoreError| error.to_string().contains("certificate");
    until_some("the old authority is gone", async || {
        store.counts().await.err().filter(is_untrusted)
    })
    .await;
    std::fs::write(&ours, trusted).unwrap();
    until_some("the authority is back", async || store.counts().await.ok()).await;
}

#[tokio::test]
async fn a_discovered_redis_cluster_node_may_present_the_certificate_of_the_host_in_the_store_url()
{
    let (server, authority) = (start_whole_cluster("CLUSTER").await, authority());
    let port = proxy(&authority, server.port).await;
    server.set("cluster-announce-port", &port.to_string()).await;
    server.set("cluster-announce-ip", "127.0.0.2").await;
    let listener = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut proxy = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut proxy).await },
            );
        }
    });
    let is_announced = async || {
        let slots: redis::Value = server.ask(redis::cmd("CLUSTER").arg("SLOTS")).await;
        format!("{slots:?}").contains("127.0.0.2").then_some(())
    };
    until_some("the cluster announces its new address", is_announced).await;
    let (folder, (certificate, key)) = (tempfile::tempdir().unwrap(), issue(&authority));
    let mut options = Vec::new();
    for (name, pem) in [("ca", authority.pem()), ("cert", certificate), ("key", key)] {
        std::fs::write(folder.path().join(name), pem).unwrap();
        options.push(format!("{name}={}/{name}", folder.path().display()));
    }
    let url =
        |host| format!("rediss+cluster://{host}:{port}?timeout_ms=60000&{}", options.join("&"));
    assert!(now(&*connect(&url("127.0.0.1")).await.unwrap()).await.0 > 0);
    assert!(matches!(connect(&url("127.0.0.2")).await, Err(StoreError::Unfit(_))));
}

#[tokio::test]
async fn a_redis_url_that_is_wrong_about_tls_gets_the_right_scheme() {
    let server = RedisServer::start(&[]).await;
    let (plain, tls) = (server.port, proxy(&authority(), server.port).await);
    for (suffix, path) in [("", ""), ("+cluster", ""), ("+sentinel", "latchkey")] {
        for (wrong, port, right) in [("redis", tls, "rediss"), ("rediss", plain, "redis")] {
            let why = unfit(&format!("{wrong}{suffix}://127.0.0.1:{port}/{path}")).await;
            assert!(why.ends_with(&format!("{right}{suffix}://")), "{why}");
        }
    }
    let url = format!("rediss://:secret@127.0.0.1:{plain}");
    server.set("requirepass", "secret").await;
    assert!(unfit(&url).await.contains("has no TLS"));
    // Silence says nothing about the scheme.
    server.freeze();
    assert!(connect(&url).await.unwrap_err().is_temporary());
}
