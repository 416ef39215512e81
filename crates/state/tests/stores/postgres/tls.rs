//! TLS to Postgres with a private CA and client certificates, compared with what `psql` does.

use std::path::Path;

use latchkey_harness::postgres::PostgresServer;
use latchkey_state::{Store as _, StoreError};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, GeneralSubtree, IsCa, KeyPair,
    NameConstraints, SanType, date_time_ymd,
};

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
async fn mutual_tls_with_postgres_works_and_survives_a_change_of_ca() {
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

    // Move Postgres and the client to another CA, and end their connections. The store must reconnect.
    let store = connect(&ours).await.unwrap();
    write(&server.folder.join("ca.crt"), &other.pem());
    certify(&server.folder, "127.0.0.1", &other);
    certify(&server.folder, "certified", &other);
    server.run("SELECT pg_reload_conf()").await;
    eventually(async || connect(&ours).await.is_ok()).await;
    server.run("SELECT pg_terminate_backend(pid, 9000) FROM pg_stat_activity WHERE usename = 'certified'").await;
    eventually(async || store.counts().await.is_ok()).await;
}

/// The certificate `kind` and its key, in PEM. Writes the authority that it needs to `ca.crt`.
fn issue(kind: &str, folder: &Path) -> (String, String) {
    let (common_name, alternatives): (_, &[&str]) = match kind {
        "address" | "expired" | "of another authority" => ("db", &["127.0.0.1"]),
        "host" => ("db", &["localhost"]),
        "only a common name" | "outside its authority's names" => ("localhost", &[]),
        "self-signed" | "self-signed and expired" => ("localhost", &[]),
        "common name and another host" => ("localhost", &["db.invalid"]),
        "Cloud SQL" | "address as a host name" => ("project:instance", &[]),
        _ => panic!("{kind}"),
    };
    let alternatives: Vec<_> = alternatives.iter().map(|&it| it.to_owned()).collect();
    let (mut certificate, key) =
        (CertificateParams::new(alternatives).unwrap(), KeyPair::generate().unwrap());
    certificate.distinguished_name.push(DnType::CommonName, common_name);
    if kind == "address as a host name" {
        certificate.subject_alt_names.push(SanType::DnsName("127.0.0.1".try_into().unwrap()));
    }
    if kind.ends_with("expired") {
        certificate.not_after = date_time_ymd(2020, 1, 1);
    }
    let mut trusted = CertificateParams::default();
    trusted.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    if kind == "outside its authority's names" {
        // OpenSSL compares only a common name that has a dot.
        certificate.distinguished_name.push(DnType::CommonName, "127.0.0.1");
        let permitted_subtrees = vec![GeneralSubtree::DnsName("db.invalid".to_owned())];
        trusted.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    }
    let trusted = CertifiedIssuer::self_signed(trusted, KeyPair::generate().unwrap()).unwrap();
    write(&folder.join("ca.crt"), &trusted.pem());
    let pem = if kind.starts_with("self-signed") {
        // Mark the certificate as a CA, as `openssl req -x509` does in the manual of Postgres.
        certificate.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = certificate.self_signed(&key).unwrap().pem();
        write(&folder.join("ca.crt"), &pem);
        pem
    } else {
        let signer = if kind == "of another authority" { authority() } else { trusted };
        certificate.signed_by(&key, &signer).unwrap().pem()
    };
    (pem, key.serialize_pem())
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Connects {
    Both,
    Neither,
    OnlyPsql,
}

/// The server's certificate, the URL's host and options, and whether Latchkey and `psql` connect. `CA` stands for the
/// file with the authority.
const SETUPS: [(&str, &str, &str, Connects); 25] = [
    ("address", "127.0.0.1", "sslmode=verify-full&sslrootcert=CA", Connects::Both),
    ("address", "127.0.0.1", "sslmode=require&sslrootcert=CA", Connects::Both),
    ("address", "127.0.0.1", "sslrootcert=CA", Connects::Both),
    ("address", "127.0.0.1", "sslmode=disable", Connects::Both),
    ("address", "localhost", "sslmode=verify-full&sslrootcert=CA", Connects::Neither),
    ("address", "localhost", "sslmode=verify-ca&sslrootcert=CA", Connects::Both),
    ("address", "127.0.0.1", "sslmode=verify-ca", Connects::Neither),
    ("address", "127.0.0.1", "sslmode=verify-full&sslrootcert=system", Connects::Neither),
    ("host", "localhost", "sslmode=verify-full&sslrootcert=CA", Connects::Both),
    ("Cloud SQL", "127.0.0.1", "sslmode=verify-ca&sslrootcert=CA", Connects::Both),
    ("Cloud SQL", "127.0.0.1", "sslmode=verify-full&sslrootcert=CA", Connects::Neither),
    ("only a common name", "localhost", "sslmode=verify-full&sslrootcert=CA", Connects::Both),
    (
        "common name and another host",
        "localhost",
        "sslmode=verify-full&sslrootcert=CA",
        Connects::Neither,
    ),
    ("address as a host name", "127.0.0.1", "sslmode=verify-full&sslrootcert=CA", Connects::Both),
    (
        "outside its authority's names",
        "127.0.0.1",
        "sslmode=verify-full&sslrootcert=CA",
        Connects::Neither,
    ),
    ("self-signed", "localhost", "sslmode=verify-full&sslrootcert=CA", Connects::Both),
    ("self-signed", "127.0.0.1", "sslmode=verify-full&sslrootcert=CA", Connects::Neither),
    ("self-signed and expired", "localhost", "sslmode=verify-ca&sslrootcert=CA", Connects::Neither),
    ("expired", "127.0.0.1", "sslmode=verify-ca&sslrootcert=CA", Connects::Neither),
    ("of another authority", "127.0.0.1", "sslmode=verify-ca&sslrootcert=CA", Connects::Neither),
    // In these SSL modes, psql skips the host name check, skips all certificate checks, or goes on without TLS.
    ("Cloud SQL", "127.0.0.1", "sslmode=require&sslrootcert=CA", Connects::OnlyPsql),
    ("address", "127.0.0.1", "sslmode=require", Connects::OnlyPsql),
    ("address", "127.0.0.1", "", Connects::OnlyPsql),
    ("address", "127.0.0.1", "sslmode=prefer&sslrootcert=CA", Connects::OnlyPsql),
    ("address", "127.0.0.1", "sslmode=allow&sslrootcert=CA", Connects::OnlyPsql),
];

#[tokio::test]
async fn latchkey_connects_where_psql_verifies_the_server_and_never_advises_to_go_without_tls() {
    let server = PostgresServer::start();
    let folder = server.folder.display();
    server.run(&format!("ALTER SYSTEM SET ssl_cert_file = '{folder}/server.crt'")).await;
    server.run(&format!("ALTER SYSTEM SET ssl_key_file = '{folder}/server.key'")).await;
    server.run("ALTER SYSTEM SET ssl = on").await;
    for (kind, host, options, expected) in SETUPS {
        let (certificate, key) = issue(kind, &server.folder);
        write(&server.folder.join("server.crt"), &certificate);
        write(&server.folder.join("server.key"), &key);
        let loaded = async || server.run("SELECT pg_conf_load_time()").await;
        let before = loaded().await;
        server.run("SELECT pg_reload_conf()").await;
        eventually(async || loaded().await != before).await;

        let options = options.replace("CA", &format!("{folder}/ca.crt"));
        let url = server.url("postgres", &options).replace("127.0.0.1", host);
        let ours = connect(&format!("{url}&timeout_ms=60000")).await;
        let connects = match (server.psql(&url, "SELECT"), &ours) {
            (true, Ok(_)) => Connects::Both,
            (true, Err(_)) => Connects::OnlyPsql,
            (false, Err(_)) => Connects::Neither,
            (false, Ok(_)) => panic!("only Latchkey connects: {kind}, {url}"),
        };
        assert_eq!(connects, expected, "{kind}, {url}: {ours:?}");
        if let Err(error) = ours {
            assert!(
                matches!(&error, StoreError::Unfit(why) if !why.contains("disable")),
                "{error}"
            );
        }
    }
}
