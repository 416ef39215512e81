//! Groups of stuck keys, and the filters that select exactly one of them.

use std::collections::BTreeSet;

use latchkey_api::access::Role;
use latchkey_api::keys::KeyQuery;
use latchkey_api::keys::list::KeyPage;
use latchkey_api::keys::operations::Selected;
use latchkey_api::keys::stuck_groups::StuckGroup;
use latchkey_core::operation::{Claim, Fail, FailKind, FilterEvent, Reply};
use latchkey_core::record::OnAmbiguous;
use serde_json::{Value, json};

use crate::tests::auth::namespaces::only;
use crate::tests::world::{SECOND_US, World, claim, fail};

async fn pass(world: &World, seconds: u64) {
    world.clock.advance(seconds * SECOND_US);
    world.driver.ping().await.unwrap();
}

async fn attempt(world: &World, claim: Claim, kind: FailKind, status: Option<u16>) {
    let name = claim.subject.key.clone();
    let reply = world.filter(&name, FilterEvent::Claim(claim.clone())).await;
    let Reply::Claimed(claimed) = reply else { panic!("{name}: {reply:?}") };
    let failure = Fail { status, ..fail(&claim.ticket(claimed), kind) };
    world.filter(&name, FilterEvent::Fail(failure)).await;
}

async fn get_stuck(world: &World, name: &str, request: &str, status: Option<u16>) {
    let mut claim = claim(name, OnAmbiguous::Hold, 1);
    request.clone_into(&mut claim.subject.request);
    attempt(world, claim, FailKind::Ambiguous, status).await;
}

async fn list(world: &World, query: &KeyQuery) -> KeyPage {
    let Value::Object(filters) = json!(query) else { panic!("{query:?}") };
    let mut address = form_urlencoded::Serializer::for_suffix("/keys?".to_owned(), "/keys?".len());
    for (name, value) in filters {
        address
            .append_pair(&name, &value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    }
    let address = address.finish();
    serde_json::from_value(world.get(&address).await).unwrap()
}

async fn groups(world: &World) -> Vec<StuckGroup> {
    list(world, &KeyQuery::default()).await.stuck_groups
}

async fn sizes(world: &World) -> Vec<usize> {
    groups(world).await.iter().map(|group| group.keys).collect()
}

async fn keys_of(world: &World, group: &StuckGroup) -> Vec<String> {
    let all = KeyQuery { limit: Some(10_000), ..KeyQuery::default() };
    list(world, &group.query(&all)).await.keys.into_iter().map(|key| key.key).collect()
}

#[tokio::test(start_paused = true)]
async fn each_incident_is_a_group_whatever_its_ids_and_older_keys_stand_apart() {
    let world = World::start().await;
    for number in 0..3 {
        get_stuck(&world, &format!("old-{number}"), "POST /chats/7/messages", Some(500)).await;
        pass(&world, 45).await;
    }
    for number in 0..8 {
        let request = format!("POST /chats/c_{number}/messages");
        get_stuck(&world, &format!("message-{number}"), &request, Some(500)).await;
        if number < 4 {
            get_stuck(&world, &format!("server-{number}"), "POST /servers", Some(502)).await;
        }
        pass(&world, 1).await;
    }

    let groups = groups(&world).await;
    let titles: Vec<_> = groups.iter().map(|group| group.title(|_| "then".to_owned())).collect();
    let older = "POST /chats/7/messages, 500, then, 1 key";
    let incidents =
        ["POST /chats/{id}/messages, 500, then, 8 keys", "POST /servers, 502, then, 4 keys"];
    assert_eq!(titles, [incidents.as_slice(), &[older; 3]].concat());
    assert_eq!((groups[0].must_wait, groups[1].must_wait), (0, 4));
    assert!(keys_of(&world, &groups[0]).await.iter().all(|key| key.starts_with("message-")));
}

#[tokio::test(start_paused = true)]
async fn each_host_has_its_own_group_and_so_have_keys_without_a_stored_host() {
    let world = World::start().await;
    for (name, host) in
        [("eu-1", "eu.example"), ("us", "us.example"), ("eu-2", "eu.example"), ("old", "")]
    {
        let mut claim = claim(name, OnAmbiguous::Hold, 1);
        host.clone_into(&mut claim.subject.request_host);
        attempt(&world, claim, FailKind::Ambiguous, Some(500)).await;
        pass(&world, 1).await;
    }

    let [eu, old, us] = groups(&world).await.try_into().unwrap();
    assert!(eu.endpoint().ends_with(" on eu.example"), "{eu:?}");
    assert_eq!(keys_of(&world, &eu).await, ["eu-1", "eu-2"]);
    assert_eq!(keys_of(&world, &us).await, ["us"]);
    assert_eq!(keys_of(&world, &old).await, ["old"]);
}

#[tokio::test(start_paused = true)]
async fn a_list_says_which_keys_its_path_leaves_out_for_a_word_in_place_of_an_id() {
    let world = World::start().await;
    get_stuck(&world, "number", "POST /users/17/pay", Some(500)).await;
    get_stuck(&world, "word", "POST /users/anna/pay", Some(500)).await;
    get_stuck(&world, "other-status", "POST /users/omar/pay", Some(502)).await;
    get_stuck(&world, "other-endpoint", "POST /users/anna/refund", Some(500)).await;

    let path = Some("/users/{id}/pay".to_owned());
    let page = list(&world, &KeyQuery { path, status: Some(500), ..KeyQuery::default() }).await;
    assert_eq!((page.total, page.left_out_by_path.keys), (1, 1));
    assert_eq!(page.left_out_by_path.paths, ["/users/anna/pay"]);
}

#[tokio::test(start_paused = true)]
async fn a_quiet_services_incident_stays_in_one_piece_until_a_long_pause() {
    let world = World::start().await;
    for (number, pause_s) in [70, 110, 50, 90, 400, 60].into_iter().enumerate() {
        get_stuck(&world, &format!("key-{number}"), "POST /servers", Some(500)).await;
        pass(&world, pause_s).await;
    }
    assert_eq!(sizes(&world).await, [5, 1]);
}

#[tokio::test(start_paused = true)]
async fn the_last_attempt_counts_and_an_earlier_unknown_one_sets_its_key_apart() {
    let world = World::start().await;
    let earlier = [("harmless", FailKind::NotDone), ("doubtful", FailKind::SendAgain)];
    for (name, kind) in earlier {
        attempt(&world, claim(name, OnAmbiguous::Hold, 1), kind, Some(409)).await;
    }
    pass(&world, 600).await;
    for name in ["harmless", "doubtful", "new"] {
        attempt(&world, claim(name, OnAmbiguous::Hold, 2), FailKind::Ambiguous, Some(500)).await;
    }

    let [incident, apart] = groups(&world).await.try_into().unwrap();
    assert_eq!(keys_of(&world, &incident).await, ["harmless", "new"]);
    assert_eq!(keys_of(&world, &apart).await, ["doubtful"]);
    assert!(apart.earlier_unknown && !incident.earlier_unknown);
}

#[tokio::test(start_paused = true)]
async fn each_stuck_key_is_selected_by_its_own_group_and_by_no_other() {
    let requests = [
        "POST /orders",
        "PUT /orders",
        "POST /orders/1",
        "POST /orders/2",
        "POST /orders/import",
        "POST /orders/{id}",
        "POST /orders/3:cancel",
        "POST /oauth2/a&b=c",
        "",
    ];
    for seed in 0..10 {
        let mut random = fastrand::Rng::with_seed(seed);
        let world = World::start().await;
        for number in 0..40 {
            let request = random.choice(requests).unwrap();
            let status = random.choice([Some(500), Some(502), None]).unwrap();
            get_stuck(&world, &format!("key-{number}"), request, status).await;
            pass(&world, random.choice([0, 0, 1, 5, 40, 400]).unwrap()).await;
        }

        let mut selected = BTreeSet::new();
        for group in groups(&world).await {
            let keys = keys_of(&world, &group).await;
            assert_eq!(keys.len(), group.keys, "seed {seed}: {group:?}");
            selected.extend(keys);
        }
        assert_eq!(selected.len(), 40, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_of_a_group_leaves_a_key_alone_that_got_stuck_after_its_list() {
    let world = World::start().await;
    get_stuck(&world, "seen", "POST /servers", Some(500)).await;
    let seen = list(&world, &groups(&world).await[0].query(&KeyQuery::default())).await.keys;
    get_stuck(&world, "later", "POST /servers", Some(500)).await;

    let keys: Vec<_> = seen.iter().map(Selected::of).collect();
    world.post("/keys/release", &json!({ "keys": keys, "reason": "bad deploy" })).await;
    assert_eq!(keys_of(&world, &groups(&world).await[0]).await, ["later"]);
}

#[tokio::test(start_paused = true)]
async fn a_list_of_groups_that_is_cut_short_says_so() {
    let world = World::start().await;
    for status in 500..551 {
        get_stuck(&world, &format!("key-{status}"), "POST /servers", Some(status)).await;
    }

    let missing = list(&world, &KeyQuery::default()).await.missing_from_groups();
    assert!(missing.unwrap().contains("50 largest of 51 groups"));
    let one = KeyQuery { status: Some(550), ..KeyQuery::default() };
    assert_eq!(list(&world, &one).await.missing_from_groups(), None);
}

#[tokio::test(start_paused = true)]
async fn a_viewer_gets_only_the_groups_of_their_namespaces() {
    let world = World::start().await;
    get_stuck(&world, "key", "POST /servers", Some(500)).await;

    for (namespace, expected) in [("prod", 1), ("staging", 0)] {
        let viewer = world.for_user(namespace, only(namespace, Role::Viewer)).await;
        let page = list(&viewer, &KeyQuery::default()).await;
        assert_eq!((page.stuck_groups.len(), page.stuck_groups_total), (expected, expected));
    }
}

#[tokio::test(start_paused = true)]
async fn a_period_that_ends_before_it_begins_is_an_error() {
    let world = World::start().await;
    let response = world.send(world.request("GET", "/keys?from_us=2&until_us=1", None)).await;
    assert!(response.status == 422 && response.text.contains("Swap both"), "{}", response.text);
}
