//! Invalid Redis setups and their errors.

use latchkey_harness::redis::RedisServer;
use latchkey_harness::wait::until_some;
use latchkey_state::stores::StoreRisk;
use latchkey_state::{Driver, Kept, StoreClock, StoreError, Swapped};

use crate::support::redis::{connect, start_whole_cluster};
use crate::support::{get, put, swap, value};

/// The reason why a store cannot be used.
pub(super) async fn unfit(url: &str) -> String {
    match connect(url).await {
        Err(StoreError::Unfit(why)) => why,
        other => panic!("not refused: {other:?}"),
    }
}

#[tokio::test]
async fn a_redis_that_evicts_keys_is_rejected() {
    let server = RedisServer::start(&["--maxmemory-policy", "volatile-lru"]).await;
    let why = unfit(&server.url("")).await;
    assert!(why.contains("volatile-lru") && why.contains("noeviction"), "{why}");
}

#[tokio::test]
async fn a_redis_eviction_policy_set_at_runtime_is_reported_as_a_risk_until_it_is_reverted() {
    let server = RedisServer::start(&[]).await;
    let store = connect(&server.url("")).await.unwrap();
    let evicts = || store.risks().contains(&StoreRisk::Evicts("volatile-lru".to_owned()));
    for (policy, is_risk) in [("volatile-lru", true), ("noeviction", false)] {
        server.set("maxmemory-policy", policy).await;
        until_some(policy, async || (evicts() == is_risk).then_some(())).await;
    }
}

#[tokio::test]
async fn evicted_keys_are_a_data_loss_also_after_a_corrected_policy_and_a_restart() {
    let server = RedisServer::start(&[]).await;
    let loss_at_start = async || {
        let driver = Driver::new(connect(&server.url("")).await.unwrap(), StoreClock::system());
        driver.watch().await.unwrap();
        driver.last_loss()
    };
    assert_eq!(loss_at_start().await, None);
    server.set("maxmemory-policy", "volatile-lru").await;
    let () = server.ask(redis::cmd("SET").arg(&["key", "value", "EX", "3600"])).await;
    for (setting, value) in
        [("maxmemory", "1"), ("maxmemory", "0"), ("maxmemory-policy", "noeviction")]
    {
        server.set(setting, value).await;
    }
    assert!(loss_at_start().await.is_some_and(|loss| !loss.acknowledged));
}

#[tokio::test]
async fn an_unreadable_redis_eviction_policy_is_a_risk_unless_the_url_states_it() {
    let server = RedisServer::start(&[]).await;
    let () = server
        .ask(redis::cmd("ACL").arg(&[
            "SETUSER",
            "app",
            "on",
            ">secret",
            "~*",
            "+@all",
            "-@dangerous",
        ]))
        .await;
    let url = server.url("").replace("//", "//app:secret@");
    assert_eq!(connect(&url).await.unwrap().risks(), [StoreRisk::UnknownPolicy]);
    assert_eq!(connect(&format!("{url}?maxmemory_policy=noeviction")).await.unwrap().risks(), []);
    assert!(unfit(&format!("{url}?maxmemory_policy=volatile-lru")).await.contains("noeviction"));
}

#[tokio::test]
async fn a_changed_redis_password_is_reported_as_a_risk_while_old_connections_still_work() {
    let server = RedisServer::start(&[]).await;
    let set_password = async |password| {
        let () = server
            .ask(redis::cmd("ACL").arg(&[
                "SETUSER",
                "app",
                "on",
                "resetpass",
                password,
                "~*",
                "+@all",
            ]))
            .await;
    };
    set_password(">old").await;
    let store = connect(&server.url("").replace("//", "//app:old@")).await.unwrap();
    for (password, is_risk) in [(">new", true), (">old", false)] {
        set_password(password).await;
        let has_risk =
            || store.risks().iter().any(|risk| matches!(risk, StoreRisk::CannotReconnect(_)));
        until_some(password, async || (has_risk() == is_risk).then_some(())).await;
        assert_eq!(get(&*store, 1).await, None);
    }
}

#[tokio::test]
async fn a_wrong_password_is_rejected_and_not_shown() {
    let server = RedisServer::start(&[]).await;
    server.set("requirepass", "right").await;
    let why = unfit(&server.url("").replace("//", "//:hunter2@")).await;
    assert!(why.contains("password") && !why.contains("hunter2"), "{why}");
    let why = unfit(&server.url("")).await;
    assert!(why.contains("password"), "{why}");
    connect(&server.url("").replace("//", "//:right@")).await.unwrap();
}

#[tokio::test]
async fn a_redis_user_needs_only_a_few_acl_permissions() {
    let server = RedisServer::start(&[]).await;
    let mut user = redis::cmd("ACL");
    user.arg("SETUSER").arg("latchkey").arg("on").arg(">secret").arg("~lk:*");
    for command in
        "eval evalsha time get getrange set del zadd zrem hincrby hmget mget zrangebylex".split(' ')
    {
        user.arg(format!("+{command}"));
    }
    let () = server.ask(&user).await;
    let store = connect(&server.url("").replace("//", "//latchkey:secret@")).await.unwrap();
    let first = value("1");
    assert_eq!(swap(&*store, put(1, None, &first, Kept::Listed)).await, Swapped::Done);
    assert_eq!(get(&*store, 1).await, Some(first));
}

#[tokio::test]
async fn a_redis_cluster_needs_the_cluster_scheme_in_its_url() {
    let node = RedisServer::start(&["--cluster-enabled", "yes"]).await;
    let mut slots = redis::cmd("CLUSTER");
    let () = node.ask(slots.arg("ADDSLOTS").arg((0..16384).collect::<Vec<_>>())).await;
    let cluster = node.url("").replace("redis:", "redis+cluster:");
    until_some("the cluster is up", async || connect(&cluster).await.ok()).await;
    // The node has no host name, so it calls itself `?`.
    node.set("cluster-preferred-endpoint-type", "hostname").await;
    connect(&cluster).await.unwrap();
    assert!(unfit(&node.url("")).await.contains("`+cluster`"));
}

#[tokio::test]
async fn invalid_urls_are_rejected_and_a_dead_port_is_unavailable() {
    for url in [
        "http://localhost",
        "redis://",
        "redis://one,two",
        "redis://localhost/x",
        "redis://localhost?timeout_ms=x",
        "redis+sentinel://localhost",
        "redis+cluster://localhost/1",
        "redis+other://localhost",
        "rediss://localhost?ca=/no/such/file",
    ] {
        unfit(url).await;
    }
    let mut server = RedisServer::start(&[]).await;
    assert!(unfit(&server.url("99")).await.contains("no such database"));
    server.kill();
    let sentinel = connect(&server.url("master").replace("redis:", "redis+sentinel:")).await;
    assert!(sentinel.unwrap_err().to_string().contains("no Sentinel"));
    let refused = connect(&server.url("")).await;
    assert!(matches!(&refused, Err(error) if error.is_temporary()), "{refused:?}");
}

#[tokio::test]
async fn a_unix_socket_url_can_select_a_redis_database() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("redis.sock");
    let server = RedisServer::start(&["--unixsocket", socket.to_str().unwrap()]).await;
    let store = connect(&format!("valkey+unix://{}?db=3", socket.display())).await.unwrap();
    swap(&*store, put(1, None, &value("1"), Kept::Listed)).await;
    let keyspace = server.info("keyspace").await;
    assert!(keyspace.contains("db3:keys=2"), "an entry and a list: {keyspace}");
}

#[tokio::test]
async fn the_redis_error_for_too_many_clients_is_not_reported_as_an_authentication_failure() {
    let server = RedisServer::start(&[]).await;
    let mut only = redis::Client::open(server.url("")).unwrap().get_connection().unwrap();
    for setting in [["maxclients", "1"], ["requirepass", "right"]] {
        redis::cmd("CONFIG").arg("SET").arg(&setting).exec(&mut only).unwrap();
    }
    // Redis can report "too many clients" before or after it gets the password, so try often.
    for _ in 0..20 {
        let refused = connect(&server.url("").replace("//", "//:right@")).await;
        assert!(matches!(&refused, Err(error) if error.is_temporary()), "{refused:?}");
    }
}

#[tokio::test]
async fn a_sharded_redis_behind_one_address_works_without_the_cluster_slots_command() {
    let (server, other) = tokio::join!(start_whole_cluster("HIDDEN"), RedisServer::start(&[]));
    assert!(unfit(&server.url("")).await.contains("`+cluster`"));
    let url = format!("redis+cluster://127.0.0.1:{}", server.port);
    let store = connect(&format!("{url}?timeout_ms=60000")).await.unwrap();
    for n in 0..16 {
        assert_eq!(swap(&*store, put(n, None, &value("1"), Kept::Listed)).await, Swapped::Done);
    }
    // Two hosts that report no cluster nodes are rejected. Each would get some of the keys, and another Latchkey server
    // could choose differently.
    assert!(unfit(&format!("{url},127.0.0.1:{}", other.port)).await.contains("one host"));
}

#[tokio::test]
async fn a_redis_url_with_the_wrong_topology_gets_the_right_scheme() {
    let (server, node) = tokio::join!(RedisServer::start(&[]), start_whole_cluster("CLUSTER"));
    let sentinel = RedisServer::sentinel(&server).await;
    for (scheme, host, path, advice) in [
        ("redis", &sentinel, "", "Use redis+sentinel://"),
        ("redis", &sentinel, "1", "Use redis+sentinel://"),
        ("redis", &sentinel, "latchkey", "`+sentinel`"),
        ("redis+cluster", &sentinel, "", "Use redis+sentinel://"),
        ("redis+cluster", &sentinel, "latchkey", "`+sentinel`"),
        ("redis+sentinel", &sentinel, "other", "knows no `other`"),
        ("redis+sentinel", &server, "latchkey", "use redis://"),
        ("redis+sentinel", &node, "latchkey", "redis+cluster://"),
        ("redis", &node, "1", "redis+cluster://"),
        ("redis+unix", &server, "", "remove `+unix`"),
    ] {
        let url = format!("{scheme}://127.0.0.1:{}/{path}", host.port);
        let why = unfit(&url).await;
        assert!(why.contains(advice), "{url}: {why}");
    }
}
