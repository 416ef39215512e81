// Consumers and the outbox, for any database. They follow `suite.rs`, and also need `DUMP`.

async fn migrate(pool: &sqlx::Pool<Db>) {
    sqlx::raw_sql(latchkey_inbox::MIGRATION).execute(pool).await.unwrap();
}

/// Replaces the tables with those that an older version wrote, and migrates them.
async fn restore(pool: &sqlx::Pool<Db>) -> Inbox<Db> {
    for sql in ["DROP TABLE inbox; DROP TABLE outbox", DUMP] {
        sqlx::raw_sql(sql).execute(pool).await.unwrap();
    }
    migrate(pool).await;
    Inbox::new(pool.clone())
}

async fn adopt_and_pay(inbox: &Inbox<Db>, consumer: &str, id: &str) -> i64 {
    inbox.once(&inbox.adopt_event(consumer, id).await.unwrap(), pay).await.unwrap()
}

async fn publish(pool: &sqlx::Pool<Db>, topic: &str, count: usize) {
    let mut tx = pool.begin().await.unwrap();
    for number in 0..count {
        Inbox::new(pool.clone()).publish(&mut tx, topic, &number).await.unwrap();
    }
    tx.commit().await.unwrap();
}

/// Calls `deliver` once, with a broker that takes only the topic `paid`. Returns the topics that it tried.
async fn deliver(inbox: &Inbox<Db>) -> Vec<String> {
    let mut tried = Vec::new();
    let result = inbox
        .deliver(async |event| {
            tried.push(event.topic.clone());
            if event.topic == "paid" { Ok(()) } else { Err(event.topic.into()) }
        })
        .await;
    let expected =
        tried.iter().find(|topic| *topic != "paid").cloned().map_or(Ok(tried.len()), Err);
    assert_eq!(result.map_err(|error| error.to_string()), expected);
    tried
}

#[tokio::test]
async fn each_consumer_runs_an_event_and_its_steps_once() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool);
    let mut keys = std::collections::BTreeSet::new();
    for _ in 0..2 {
        let events = [("a", "1"), ("b", "1"), ("a/b", "c"), ("a", "b/c"), ("", "1")];
        for (number, (consumer, id)) in (1..).zip(events) {
            let event = Attempt::event_for(consumer, id);
            keys.insert(
                inbox.step(&event, "charge", async |key| Ok(key.to_owned())).await.unwrap(),
            );
            assert_eq!(inbox.once(&event, pay).await.unwrap(), number);
        }
    }
    assert_eq!(keys.len(), 5);
}

#[tokio::test]
async fn events_that_an_older_version_stored_do_not_run_again() {
    let (_folder, pool) = open().await;
    let inbox = restore(&pool).await;
    assert_eq!(inbox.once(&Attempt::event("done"), pay).await.unwrap(), 7);
    for consumer in ["billing", "mail"] {
        assert_eq!(adopt_and_pay(&inbox, consumer, "done").await, 7);
    }
    assert_eq!(payments(&pool).await, 0);
    assert_eq!(deliver(&inbox).await, ["paid"]);

    let event = inbox.adopt_event("billing", "unfinished").await.unwrap();
    assert_eq!(inbox.step(&event, "reserve", async |_| Ok(0)).await.unwrap(), 8);
    let key = inbox.step(&event, "charge", async |key| Ok(key.to_owned())).await.unwrap();
    assert_eq!(key, "d029fb99-d4cc-51ee-9c48-41cb67ec283f", "the provider has seen this key");
    assert_eq!(inbox.once(&event, pay).await.unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_that_adopt_each_run_a_new_event_once() {
    let (_folder, pool) = open().await;
    let inbox = restore(&pool).await;
    let mut copies = tokio::task::JoinSet::new();
    for consumer in ["billing", "mail"].repeat(5) {
        let inbox = inbox.clone();
        copies.spawn(async move {
            let event = inbox.adopt_event(consumer, "new").await.unwrap();
            // A serializable effect can fail, and then the queue delivers the event again.
            while inbox.once(&event, pay).await.is_err() {}
        });
    }
    copies.join_all().await;
    assert_eq!(payments(&pool).await, 2);
}

#[tokio::test]
async fn two_versions_of_a_consumer_share_events_and_leave_them_to_a_new_consumer_too() {
    let (_folder, pool) = open().await;
    let inbox = restore(&pool).await;
    let run = async |event: Attempt| inbox.once(&event, pay).await.unwrap();
    assert_eq!(run(Attempt::event("1")).await, 1);
    assert_eq!(adopt_and_pay(&inbox, "billing", "1").await, 1);
    assert_eq!(run(Attempt::event_for("mail", "1")).await, 2);

    assert_eq!(run(Attempt::event_for("mail", "2")).await, 3);
    assert_eq!(adopt_and_pay(&inbox, "mail", "2").await, 3, "stored under its name");
    assert_eq!(adopt_and_pay(&inbox, "billing", "2").await, 4);
    assert_eq!(run(Attempt::event("2")).await, 4);
}

#[tokio::test]
async fn events_pass_one_that_fails_and_a_running_program_notices_the_migration() {
    let (_folder, pool) = open().await;
    let inbox = Inbox::new(pool.clone());
    publish(&pool, "large", 1).await;
    publish(&pool, "paid", 1).await;
    assert_eq!(deliver(&inbox).await, ["large", "paid"]);
    let adopted = inbox.adopt_event("mail", "1").await.unwrap_err();
    for error in [inbox.failures().await.unwrap_err(), adopted.into()] {
        assert!(error.to_string().contains("Add `latchkey_inbox::MIGRATION`"), "{error}");
    }
    migrate(&pool).await;
    assert_eq!(deliver(&inbox).await, ["large"]);
    assert_eq!(inbox.failures().await.unwrap()[0].attempts, 1);
}

#[tokio::test]
async fn many_events_that_always_fail_hold_back_neither_new_events_nor_retries() {
    let (_folder, pool) = open().await;
    migrate(&pool).await;
    let inbox = Inbox::new(pool.clone());
    publish(&pool, "large", 110).await;
    publish(&pool, "paid", 1).await;
    let mut tried = Vec::new();
    for _ in 0..12 {
        tried.extend(deliver(&inbox).await);
    }
    assert_eq!(tried.iter().position(|topic| topic == "paid"), Some(110));

    sqlx::query(crate::MAKE_DUE).execute(&pool).await.unwrap();
    publish(&pool, "paid", 100).await;
    assert_eq!(deliver(&inbox).await, [vec!["paid"; 90], vec!["large"; 10]].concat());
}

#[tokio::test]
async fn an_event_that_always_fails_waits_and_is_listed_with_the_start_of_its_error() {
    let (_folder, pool) = open().await;
    migrate(&pool).await;
    let inbox = Inbox::new(pool.clone());
    publish(&pool, "large", 1).await;
    let mut attempts = 0;
    while inbox.deliver(async |_| Err(format!("\0{}", "é".repeat(5000)).into())).await.is_err() {
        attempts += 1;
        assert!(attempts < 8, "the loop spins");
    }
    let [failed] = inbox.failures().await.unwrap().try_into().unwrap();
    assert_eq!((failed.event.topic.as_str(), failed.attempts), ("large", attempts));
    assert_eq!(failed.last_error, Some(format!(" {}", "é".repeat(999))));
}

#[tokio::test]
async fn a_broker_that_is_down_gets_few_attempts_and_later_every_event() {
    let (_folder, pool) = open().await;
    migrate(&pool).await;
    let inbox = Inbox::new(pool.clone());
    publish(&pool, "paid", 30).await;
    inbox.deliver(async |_| Err("no connection".into())).await.unwrap_err();
    assert_eq!(inbox.failures().await.unwrap().len(), 10);
    assert_eq!(deliver(&inbox).await.len(), 30);
    assert_eq!(inbox.failures().await.unwrap(), []);
}

#[tokio::test]
async fn an_event_whose_send_hangs_makes_way_until_its_lease_ends() {
    let (_folder, pool) = open().await;
    migrate(&pool).await;
    let inbox = Inbox::new(pool.clone());
    publish(&pool, "slow", 1).await;
    publish(&pool, "paid", 1).await;
    let started = tokio::sync::Notify::new();
    let hang = inbox.deliver(async |_| {
        started.notify_one();
        std::future::pending().await
    });
    tokio::select! {
        result = hang => panic!("{result:?}"),
        () = started.notified() => {}
    }
    assert_eq!(deliver(&inbox).await, ["paid"]);
    sqlx::query(crate::MAKE_DUE).execute(&pool).await.unwrap();
    assert_eq!(deliver(&inbox).await, ["slow"]);
    assert_eq!(inbox.failures().await.unwrap()[0].attempts, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn several_senders_share_the_events() {
    let (_folder, pool) = open().await;
    migrate(&pool).await;
    publish(&pool, "paid", 50).await;
    let mut senders = tokio::task::JoinSet::new();
    for inbox in vec![Inbox::new(pool); 4] {
        senders.spawn(async move { inbox.deliver(async |_| Ok(())).await.unwrap() });
    }
    assert_eq!(senders.join_all().await.iter().sum::<usize>(), 50);
}

/// An outbox as older programs have it, and one with the migration.
async fn with_and_without_migration() -> Vec<(impl Sized, sqlx::Pool<Db>)> {
    let (plain, migrated) = (open().await, open().await);
    migrate(&migrated.1).await;
    vec![plain, migrated]
}

/// Calls `deliver_in_order` once, with a broker that takes everything. Returns the topics.
async fn deliver_in_order(inbox: &Inbox<Db>) -> Vec<String> {
    let mut topics = Vec::new();
    let sent = inbox.deliver_in_order(async |event| {
        topics.push(event.topic);
        Ok(())
    });
    assert_eq!(sent.await.unwrap(), topics.len());
    topics
}

#[tokio::test]
async fn in_order_an_event_that_fails_holds_back_later_ones() {
    for (_folder, pool) in with_and_without_migration().await {
        let inbox = Inbox::new(pool.clone());
        publish(&pool, "paid", 1).await;
        publish(&pool, "refunded", 1).await;
        for _ in 0..3 {
            let failed = inbox.deliver_in_order(async |event| {
                assert_eq!(event.topic, "paid");
                Err("no connection".into())
            });
            assert_eq!(failed.await.unwrap_err().to_string(), "no connection");
        }
        assert_eq!(deliver_in_order(&inbox).await, ["paid", "refunded"]);
        assert_eq!(deliver_in_order(&inbox).await, [""; 0]);
    }
}

#[tokio::test]
async fn in_order_an_event_that_deliver_postponed_goes_first_and_its_failures_are_listed() {
    let (_folder, pool) = open().await;
    migrate(&pool).await;
    let inbox = Inbox::new(pool.clone());
    publish(&pool, "large", 1).await;
    for _ in 0..2 {
        assert_eq!(deliver(&inbox).await, ["large"]);
    }
    publish(&pool, "paid", 1).await;
    inbox.deliver_in_order(async |_| Err("too large".into())).await.unwrap_err();
    let [failed] = inbox.failures().await.unwrap().try_into().unwrap();
    assert_eq!((failed.attempts, failed.last_error.as_deref()), (3, Some("too large")));
    assert_eq!(deliver_in_order(&inbox).await, ["large", "paid"]);
}

#[tokio::test]
async fn in_order_a_send_that_hangs_stops_other_senders_until_its_lease_ends_but_no_payment() {
    for (_folder, pool) in with_and_without_migration().await {
        let inbox = Inbox::new(pool.clone());
        publish(&pool, "paid", 1).await;
        publish(&pool, "refunded", 1).await;
        let slow = inbox.deliver_in_order(async |event| {
            assert_eq!(event.topic, "paid", "another sender has sent the rest");
            assert_eq!(deliver_in_order(&inbox).await, [""; 0]);
            assert_eq!(inbox.once(&attempt(1), pay).await.unwrap(), 1);
            sqlx::query("UPDATE inbox SET fence = 1").execute(&pool).await.unwrap();
            assert_eq!(deliver_in_order(&inbox).await, ["paid", "refunded"]);
            Ok(())
        });
        assert_eq!(slow.await.unwrap(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn in_order_several_senders_send_each_event_once_although_sends_fail() {
    const EVENTS: usize = 30;
    for (_folder, pool) in with_and_without_migration().await {
        publish(&pool, "paid", EVENTS).await;
        // How many sends began, and the payloads that arrived.
        let broker = std::sync::Arc::new(std::sync::Mutex::new((0, Vec::new())));
        let mut senders = tokio::task::JoinSet::new();
        for inbox in vec![Inbox::new(pool); 4] {
            let broker = broker.clone();
            senders.spawn(async move {
                while broker.lock().unwrap().1.len() < EVENTS {
                    let broker = broker.clone();
                    let sent = inbox.deliver_in_order(async move |event| {
                        tokio::task::yield_now().await;
                        let (sends, arrived) = &mut *broker.lock().unwrap();
                        *sends += 1;
                        if *sends % 3 == 0 {
                            return Err("no connection".into());
                        }
                        arrived.push(event.payload);
                        Ok(())
                    });
                    if let Err(error) = sent.await {
                        assert_eq!(error.to_string(), "no connection");
                    }
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            });
        }
        senders.join_all().await;
        let in_order: Vec<_> = (0..EVENTS).map(|number| number.to_string()).collect();
        assert_eq!(broker.lock().unwrap().1, in_order);
    }
}
