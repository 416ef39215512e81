//! Calls of our crates, as a program for 0.7.0 or 0.8.0 writes them.

#![expect(deprecated, reason = "such a program knows no newer names")]

use std::fs;
use std::time::Duration;

use latchkey::config::{Flags, Variables, resolve};
use latchkey_core::record::session::{Ended, Unknown, Unseen};
use latchkey_core::record::{ExecutionId, Fence};
use latchkey_core::time::StoreTime;
use latchkey_envoy_files as files;
use latchkey_recordings::verdict::FindingKind;
use latchkey_state::transfer::{Filling, moved};
use serde_json::{Value, json};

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

fn suggestion(mut rules: Value, takes_flags: bool) -> Option<String> {
    for rule in rules.as_array_mut().unwrap() {
        rule["client"] = json!({ "header": "x-client-id" });
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, json!({ "rules": rules }).to_string()).unwrap();
    let document = files::Document::read(file.path()).unwrap();

    // Invalid rules get no suggestion either.
    files::variables(Some(&document)).unwrap();
    files::suggest_order(&document, takes_flags, Some("--path PATH"))
}

#[test]
fn a_rule_without_an_order_gets_a_suggestion() {
    let prefix = json!([{ "name": "pay", "match": { "path_prefix": "/pay" } }]);
    assert_eq!(
        suggestion(prefix, true).unwrap(),
        "under the rule `pay`, a new key can pay an order again. To prevent that, say where the \
         order's number is, as in `--once-per body:order.id`. Requests without that number then \
         get 400, so name only the payment's path, with `--path PATH`. For a cart in a session, \
         use `--one-at-a-time cookie:NAME`. To only find keys by their order, use \
         `--label body:order.id`"
    );

    let many = ["a", "b", "c", "d"]
        .map(|name| json!({ "name": name, "match": { "path_exact": format!("/{name}") } }));
    let note = suggestion(json!(many), true).unwrap();
    assert!(note.starts_with("under the rules `a`, `b`, `c`, …, a new key"), "{note}");
    assert!(note.contains(r#"`"once_per": "body:order.id"`. For a cart"#), "{note}");

    for field in ["once_per", "label", "one_at_a_time"] {
        let rules = json!([{ "name": "pay", "paths": ["/pay"], field: "body:cart" }]);
        assert_eq!(suggestion(rules, false), None, "{field}");
    }
}

#[test]
fn an_invalid_value_of_a_flag_is_an_error_of_its_own_type() {
    fn error_of<T: std::str::FromStr>() -> anyhow::Error
    where
        T::Err: std::error::Error + Send + Sync + 'static,
    {
        "?".parse::<T>().err().unwrap().into()
    }

    assert_eq!(error_of::<files::Endpoint>().downcast_ref(), Some(&files::EndpointError));
    assert_eq!(error_of::<files::Platform>().downcast_ref(), Some(&files::PlatformError));
    assert_eq!(error_of::<files::Target>().downcast_ref(), Some(&files::TargetError));
    assert_eq!(error_of::<files::RouteName>().downcast_ref(), Some(&files::RouteNameError));
    assert_eq!(error_of::<files::Stage>().downcast_ref(), Some(&files::StageError));
}

#[test]
fn the_error_of_a_flag_also_works_as_its_text() {
    const ADVICE: &str = "use 1 to prepare the Envoys, and then 2 to switch the filter on";
    let error = "3".parse::<files::Stage>().unwrap_err();

    assert_eq!(error, ADVICE);
    assert_eq!(error.to_string(), ADVICE);
    assert_eq!(String::from(error), ADVICE);
    assert_eq!(<&str>::from(error), ADVICE);
    assert!(error.starts_with("use 1"));
}

#[test]
fn the_settings_name_the_stamp_file_of_a_prepared_store() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path().display().to_string();
    let settings = folder.path().join("server.toml");
    fs::write(&settings, format!("store = 'sqlite:{home}/keys.db'\ndata_dir = '{home}/data'"))
        .unwrap();
    let stamp_file =
        || resolve(Some(&settings), &Flags::default(), &Variables::new()).unwrap().stamp_file;
    assert_eq!(stamp_file(), None);

    let prepared = format!("STORE={home}/keys.db\nID=0123456789abcdef\n");
    fs::write(folder.path().join("server.store"), prepared).unwrap();
    let path = stamp_file().unwrap().display().to_string();
    assert!(path.starts_with(&format!("{home}/data/last-write-0123456789abcdef-")), "{path}");
}

#[test]
fn only_a_request_without_a_response_is_unseen() {
    let repeated_by = Some(Fence(2));
    let ended = |locked_until| Ended {
        execution: ExecutionId(Default::default()),
        fence: Fence(1),
        at: StoreTime(5),
        guest: Vec::new(),
        set_cookies: Vec::new(),
        cooldown_until: StoreTime(0),
        unknown: Some(Unknown { request_id: "first".to_owned(), locked_until, repeated_by }),
    };

    let unseen = Unseen { request_id: "first".to_owned(), locked_until: StoreTime(9), repeated_by };
    assert_eq!(Unseen::of(&ended(Some(StoreTime(9)))), Some(unseen));
    assert_eq!(Unseen::of(&ended(None)), None);
}

#[test]
fn the_json_of_a_recordings_finding_is_its_id() {
    assert_eq!(json!(FindingKind::NothingGuarded), "nothing-guarded");
}
