//! Text entries in the store, as for tokens, login sessions and the audit log.

use latchkey_state::tables::Text;
use latchkey_state::{Change, Collection, Kept, Name, Store as _, StoreError, Value, Write};
use tokio::task::JoinSet;

use crate::support::World;

const NAME: Name = Name([7; 32]);

#[tokio::test]
async fn a_text_entry_in_the_store_is_added_once_read_and_deleted() {
    let world = World::start().await;
    let driver = world.driver();
    let add = |text: &str| {
        driver.side_data().add(Collection::Tokens, NAME, text.to_owned(), Kept::Listed)
    };
    assert_eq!(driver.side_data().text(Collection::Tokens, NAME).await, Ok(None));
    assert_eq!((add("one").await, add("two").await), (Ok(true), Ok(false)));
    assert_eq!(driver.side_data().text(Collection::Tokens, NAME).await, Ok(Some("one".to_owned())));
    let listed = driver.side_data().texts(Collection::Tokens, None, 10).await;
    assert_eq!(listed, Ok(vec![(NAME, "one".to_owned())]));
    assert_eq!(driver.side_data().delete(Collection::Tokens, NAME).await, Ok(true));
    assert_eq!(driver.side_data().delete(Collection::Tokens, NAME).await, Ok(false));
}

#[tokio::test]
async fn concurrent_servers_lose_no_update() {
    let world = World::start().await;
    let mut servers = JoinSet::new();
    for _ in 0..6 {
        let driver = world.another().await;
        servers.spawn(async move {
            let mut added = 0;
            while added < 5 {
                let add = |text: Option<&str>, _| {
                    let text = format!("{}x", text.unwrap_or_default());
                    (Some(Text::Put(text, Kept::Listed)), ())
                };
                // A server that loses every compare-and-swap round returns an error.
                added += u32::from(
                    driver.side_data().update(Collection::Tokens, NAME, add).await.is_ok(),
                );
            }
        });
    }
    servers.join_all().await;
    let text = world.driver().side_data().text(Collection::Tokens, NAME).await.unwrap().unwrap();
    assert_eq!(text.len(), 30);
}

#[tokio::test]
async fn a_stored_entry_in_a_newer_format_is_unreadable_and_can_only_be_deleted() {
    let world = World::start().await;
    let newer = Value::new(b"\x02{}".to_vec());
    let change = Change::Put(newer.clone(), Kept::Listed);
    let put = Write { change, ..Write::check(NAME, None) };
    world.store.swap(Collection::Tokens, vec![put]).await;
    let driver = world.driver();
    let change = |_: Option<&str>, _| (Some(Text::Put(String::new(), Kept::Listed)), ());
    let changed = driver.side_data().update(Collection::Tokens, NAME, change).await;
    assert!(matches!(changed, Err(StoreError::Unreadable(_))), "{changed:?}");
    assert_eq!(world.store.list(Collection::Tokens, None, 1).await, Ok(vec![(NAME, newer)]));
    assert_eq!(driver.side_data().delete(Collection::Tokens, NAME).await, Ok(true));
}
