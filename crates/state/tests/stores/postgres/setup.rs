//! What can be wrong when a store is opened.

use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::wait::until_some;
use latchkey_state::stores::StoreRisk;
use latchkey_state::{Kept, Store, StoreError, Swapped};

use crate::support::postgres::{SHARED, connect, new_schema};
use crate::support::{put, swap, value};

#[track_caller]
fn assert_unfit<T: std::fmt::Debug>(result: Result<T, StoreError>, expected: &str) {
    match result {
        Err(StoreError::Unfit(why)) if why.contains(expected) => {}
        other => panic!("{other:?}, not `{expected}`"),
    }
}

#[tokio::test]
async fn unusable_postgres_urls_are_errors() {
    let cases = [
        ("postgres:///db", "name hosts"),
        ("postgres://host?host=/run", "name hosts"),
        ("postgres://host?sslmode=prefer", "sslmode=verify-full"),
        ("postgres://host?schema=a.b", "a-z"),
        ("postgres://host?connections=0", "`connections`"),
        ("postgres://host?colour=red", "`colour`"),
    ];
    for (url, expected) in cases {
        assert_unfit(connect(url).await, expected);
    }
}

#[tokio::test]
async fn an_asynchronous_standby_is_reported_as_a_risk_even_if_it_is_added_later() {
    let primary = PostgresServer::start();
    let store = connect(&primary.url("postgres", &new_schema())).await.unwrap();
    assert_eq!(store.risks(), [StoreRisk::NoFsync]);
    let _standby = primary.replica();
    let is_noticed = async || store.risks().contains(&StoreRisk::AsynchronousStandby).then_some(());
    until_some("the standby is noticed", is_noticed).await;
}

#[tokio::test]
async fn servers_that_start_together_create_one_schema() {
    let url = SHARED.url("postgres", &new_schema());
    let (one, two, three) = tokio::join!(connect(&url), connect(&url), connect(&url));
    let (one, two, three) = (one.unwrap(), two.unwrap(), three.unwrap());
    let (first, second) = (value("1"), value("2"));
    assert_eq!(swap(&one, put(1, None, &first, Kept::Listed)).await, Swapped::Done);
    assert_eq!(swap(&two, put(1, Some(first.version), &second, Kept::Listed)).await, Swapped::Done);
    let changed = swap(&three, put(1, Some(first.version), &first, Kept::Listed)).await;
    assert_eq!(changed, Swapped::Changed(Some(second)));
}

#[tokio::test]
async fn an_administrator_without_superuser_can_run_the_grants_that_errors_advise() {
    // The rights that RDS, Cloud SQL and Azure give.
    SHARED.run("CREATE ROLE renter LOGIN CREATEROLE CREATEDB").await;
    let in_own_database =
        |user, options| SHARED.url(user, options).replace("/postgres?", "/rented?");
    let run = |statement: &str| SHARED.psql(&in_own_database("renter", ""), statement);
    assert!(SHARED.psql(&SHARED.url("renter", ""), "CREATE DATABASE rented"));
    assert!(run("CREATE ROLE tenant LOGIN; CREATE SCHEMA prepared"));
    connect(&in_own_database("renter", "sslmode=disable&timeout_ms=60000&schema=filled"))
        .await
        .unwrap();
    for schema in ["prepared", "filled", "latchkey"] {
        let url = in_own_database("tenant", "sslmode=disable&timeout_ms=60000&schema=") + schema;
        let advice = connect(&url).await.unwrap_err().to_string();
        assert!(run(advice.rsplit('`').nth(1).unwrap()), "{advice}");
        let store = connect(&url).await.unwrap();
        assert_eq!(swap(&store, put(1, None, &value("1"), Kept::Listed)).await, Swapped::Done);
    }
}

#[tokio::test]
async fn a_postgres_user_only_needs_to_own_an_empty_schema() {
    SHARED.run("CREATE ROLE humble LOGIN; CREATE SCHEMA humble AUTHORIZATION humble").await;
    let url = SHARED.url("humble", "sslmode=disable&timeout_ms=60000&schema=humble");
    let store = connect(&url).await.unwrap();
    assert_eq!(swap(&store, put(1, None, &value("1"), Kept::Listed)).await, Swapped::Done);
    SHARED.run("UPDATE humble.schema_version SET version = 2").await;
    assert_unfit(connect(&url).await, "has version 2");
}

#[tokio::test]
async fn a_wrong_password_is_an_error_that_does_not_show_it() {
    SHARED.run("CREATE ROLE secretive LOGIN SUPERUSER PASSWORD 'right'").await;
    let url = |password| SHARED.url(&format!("secretive:{password}"), &new_schema());
    let error = connect(&url("mistaken")).await.unwrap_err();
    assert!(!error.to_string().contains("mistaken"), "{error}");
    assert_unfit::<()>(Err(error), "password authentication failed");
    connect(&url("right")).await.unwrap();
}

#[tokio::test]
async fn a_unix_socket_to_postgres_needs_no_tls() {
    let (folder, port) = (SHARED.folder.join("data"), SHARED.port);
    let options = new_schema().replace("sslmode=disable&", "");
    let url =
        format!("postgres://postgres@/postgres?host={}&port={port}&{options}", folder.display());
    connect(&url).await.unwrap();
}
