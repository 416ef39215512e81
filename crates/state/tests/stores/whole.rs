//! Scans and data loss detection in a Redis cluster, where each node has a part of the data and can
//! lose it independently.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_harness::redis::Cluster;
use latchkey_state::open::{connect, drive};
use latchkey_state::transfer::{Pages, put};
use latchkey_state::{Collection, Entry, Kept};

use crate::support::{name, now, value};

#[tokio::test(flavor = "multi_thread")]
async fn scans_and_data_loss_detection_cover_every_redis_cluster_node() {
    let cluster = Cluster::start(0).await;
    let url = format!("{}?timeout_ms=60000", cluster.url());
    let store = connect(&url.parse().unwrap()).await.unwrap();
    let driver = drive(store.clone()).await.unwrap();
    driver.watch().await.unwrap();
    let end = now(&*store).await.plus(Duration::from_hours(1));
    let kinds = [(Collection::Records, Kept::Until(end)), (Collection::Audit, Kept::Listed)];
    let entries = |n| {
        kinds.map(|(collection, kept)| Entry { collection, name: name(n), value: value("v"), kept })
    };
    put(&*store, (0..=u8::MAX).flat_map(entries).collect(), |_, _| true).await.unwrap();

    let (mut pages, mut found) = (Pages::of(&*store), BTreeMap::new());
    while let Some(page) = pages.next().await.unwrap() {
        found.extend(page.into_iter().map(|it| ((it.collection, it.name), it.kept)));
    }
    assert_eq!(found.len(), 512);
    for ((collection, _), kept) in found {
        match kept {
            Kept::Listed => assert_eq!(collection, Collection::Audit),
            Kept::Until(at) => assert!(at.0.abs_diff(end.0) < 30_000_000, "{at:?}, not {end:?}"),
        }
    }

    driver.watch().await.unwrap();
    assert_eq!(driver.last_loss(), None);
    let () = cluster.masters.last().unwrap().ask(&redis::cmd("FLUSHALL")).await;
    driver.watch().await.unwrap();
    assert!(driver.last_loss().is_some());
}
