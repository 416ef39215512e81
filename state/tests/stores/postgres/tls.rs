//! TLS with a private authority and client certificates.

use std::path::Path;

use latchkey_harness::postgres::PostgresServer;
use latchkey_state::{Store as _, StoreError};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::support::postgres::{connect, eventually};

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Authority {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap()
}

/// Writes a certificate for `name` and its key.
fn certify(folder: &Path, name: &str, authority: &Authority) {
    let mut certificate = CertificateParams::new([name.to_owned()]).unwrap();
    certificate.distinguished_name.push(DnType::CommonName, name);
    let key = KeyPair::generate().unwrap();
    let certificate = certificate.signed_by(&key, authority).unwrap();
    write(&folder.join(format!("{name}.crt")), &certificate.pem());
    write(&folder.join(format!("{name}.key")), &key.serialize_pem());
}

/// Writes a file that only Postgres can read.
fn write(path: &Path, text: &str) {
    latchkey_harness::postgres::write_private(path, text).unwrap();
}

#[tokio::test]
async fn both_sides_show_certificates() {
    let server = PostgresServer::start();
    let folder = server.folder.display();
    let with =
        |ca: &str| server.url("certified", &format!("timeout_ms=60000&ca={folder}/{ca}.crt"));
    let ours = format!("{}&cert={folder}/certified.crt&key={folder}/certified.key", with("ca"));
    let (private, other) = (authority(), authority());
    write(&server.folder.join("ca.crt"), &private.pem());
    write(&server.folder.join("other.crt"), &other.pem());
    certify(&server.folder, "127.0.0.1", &private);
    certify(&server.folder, "certified", &private);
    server.run("CREATE ROLE certified LOGIN SUPERUSER").await;

    let refused = connect(&ours).await.unwrap_err();
    assert!(refused.to_string().contains("sslmode=disable"), "{refused}");
    let settings = [
        ("ssl_ca_file", "ca.crt"),
        ("ssl_cert_file", "127.0.0.1.crt"),
        ("ssl_key_file", "127.0.0.1.key"),
    ];
    for (setting, file) in settings {
        server.run(&format!("ALTER SYSTEM SET {setting} = '{folder}/{file}'")).await;
    }
    server.run("ALTER SYSTEM SET ssl = on").await;
    server.run("SELECT pg_reload_conf()").await;
    eventually(async || connect(&ours).await.is_ok()).await;

    for (url, expected) in [(with("other"), "`ca`"), (with("ca"), "certificate")] {
        match connect(&url).await {
            Err(StoreError::Unfit(why)) if why.contains(expected) => {}
            other => panic!("{other:?}, not `{expected}`"),
        }
    }

    // Both sides move to another authority, and connections end.
    let store = connect(&ours).await.unwrap();
    write(&server.folder.join("ca.crt"), &other.pem());
    certify(&server.folder, "127.0.0.1", &other);
    certify(&server.folder, "certified", &other);
    server.run("SELECT pg_reload_conf()").await;
    eventually(async || connect(&ours).await.is_ok()).await;
    server.run("SELECT pg_terminate_backend(pid, 9000) FROM pg_stat_activity WHERE usename = 'certified'").await;
    eventually(async || store.counts().await.is_ok()).await;
}
