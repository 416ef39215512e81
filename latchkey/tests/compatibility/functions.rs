//! Calls of our crates, as a program for 0.7.0 writes them.

#![expect(deprecated, reason = "such a program knows no newer names")]

use std::time::Duration;

use latchkey_envoy_files as files;
use latchkey_state::transfer::{Filling, moved};

#[test]
fn the_functions_for_envoys_files_take_the_default_rules() {
    let endpoint = |text: &str| -> Result<_, files::EndpointError> { text.parse() };
    let values = files::Values {
        listen: "127.0.0.1:10000".parse().unwrap(),
        upstream: endpoint("127.0.0.1:8080").unwrap(),
        upstream_tls: None,
        state: endpoint("127.0.0.1:7070").unwrap(),
        state_tls: None,
        filter: "filter.wasm".to_owned(),
        api_keys: vec![("acme".to_owned(), "a-private-key-of-acme".to_owned())],
    };
    assert!(files::needs_api_key(None));
    assert!(files::envoy_config(&values, None).stdout.contains("api_key_auth"));
    let open = files::envoy_config_without_authentication(&values, None).stdout;
    assert!(open.contains("filter.wasm") && !open.contains("api_key_auth"));
    assert_eq!(files::variables(None).unwrap(), ["LATCHKEY_SECRET", "LATCHKEY_TOKEN"]);

    let envoy = super::root().join("deploy/envoy.yaml");
    assert!(files::with_filters(None, Some(&envoy), &[], |filters| filters.len() == 1).unwrap());
}

#[tokio::test]
async fn an_unfinished_copy_does_not_open() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite:{}/keys.db", folder.path().display()).parse().unwrap();
    let store = latchkey_state::open::connect(&url).await.unwrap();
    assert!(latchkey::store::open(&url, Duration::ZERO).await.is_ok());
    assert!(Filling::begin(&*store).await.unwrap().is_some());
    assert!(moved(&*store).await.unwrap().is_none());
    assert!(latchkey::store::open(&url, Duration::ZERO).await.is_err());
}
