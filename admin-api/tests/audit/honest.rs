//! Logs that nobody has tampered with.

use std::sync::Arc;
use std::time::Duration;

use latchkey_admin_api::FlawKind::{Restarted, Trimmed, Unchained, Unsigned};
use latchkey_admin_api::Integrity::{Intact, NotCovered, NotIntact};
use latchkey_admin_api::{AuditLog, GatewaySecrets, VerifyOptions, audit_expiries};
use latchkey_api::audit::Action;
use latchkey_state::transfer::{latest_block_number, log_since, put};
use latchkey_state::{Collection, Driver, Kept, Name};

use crate::history::{DAY_US, History, SECRET, digest, next_number};

/// One of the things that leave a log fully covered.
async fn ordinary_step(history: &mut History, random: &mut fastrand::Rng) {
    match random.u8(0..12) {
        0..=2 => history.append(random.usize(1..5)).await,
        3 => history.append_as_0_3_0().await,
        4 => history.create_token(&history.secrets).await,
        5..=7 => history.wait(random.u64(1..60 * DAY_US)).await,
        8 | 9 => history.trim().await,
        10 => history.retention_days = random.choice([1, 30, 90, 400]).unwrap(),
        _ => history.rotate(&format!("secret-{}", random.u64(..))).await,
    }
}

#[tokio::test(start_paused = true)]
async fn random_histories_with_rotations_and_other_retentions_are_intact() {
    for seed in 0..60 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut history = History::start().await;
        for step in 0..50 {
            ordinary_step(&mut history, &mut random).await;
            let verified = history.verify(None).await;
            assert_eq!(verified.result, Intact, "seed {seed}, step {step}: {verified:?}");
            assert_eq!(verified.entries, history.rows(Collection::Audit).await.len() as u64);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn random_histories_with_mishaps_are_never_broken_and_can_be_accepted() {
    let mut acceptances = 0;
    for seed in 0..150 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut history = History::start().await;
        // Either the store loses data, or some servers trim without a record.
        let loses_data = seed % 2 == 0;
        let mut backups = vec![Vec::new()];
        for step in 0..50 {
            let backup = random.usize(..backups.len());
            match random.u8(0..20) {
                0 => drop(history.append_without_block().await),
                1 => history.create_token("").await,
                2 => history.secrets = format!("replaced-at-once-{}", random.u64(..)),
                3 | 4 if loses_data => backups.push(history.backup().await),
                5 if loses_data => history.go_back_to(&backups[backup]).await,
                6 | 7 if loses_data => history.restore(&backups[backup]).await,
                3 | 4 => history.trim_as_0_3_0().await,
                5 | 6 => history.log_with("").trim(history.expired_before_us()).await.unwrap(),
                _ => ordinary_step(&mut history, &mut random).await,
            }
            let verified = history.verify(None).await;
            assert_ne!(verified.result, NotIntact, "seed {seed}, step {step}: {verified:?}");
            if verified.result == NotCovered && random.u8(0..4) == 0 {
                history.accept().await;
                acceptances += 1;
                let verified = history.verify(None).await;
                assert_eq!(verified.result, Intact, "seed {seed}, step {step}: {verified:?}");
            }
        }
    }
    assert!(acceptances > 100, "only {acceptances} mishaps were noticed");
}

#[tokio::test]
async fn entries_without_a_block_are_not_covered_until_a_person_accepts_them() {
    let history = History::start().await;
    let (first, _) = history.append_without_block().await;
    let (second, _) = history.append_without_block().await;
    history.append(1).await;
    let (during_rollout, _) = history.append_without_block().await;
    history.append(1).await;

    let latest_block = history.verify(None).await.latest_block;
    let verified = history.verify(latest_block.as_deref()).await;
    let ranges: Vec<_> = verified.uncovered.iter().map(|it| (it.first, it.last)).collect();
    assert_eq!(ranges, [(during_rollout, during_rollout), (first, second)]);
    assert_eq!(history.findings().await, (NotCovered, vec![Unchained]));
    assert_eq!(verified.result, NotCovered, "no block fixes these entries");

    history.append(1).await;
    assert_eq!(history.verify(None).await.accept_code, verified.accept_code);
    history.append_without_block().await;
    assert_ne!(history.verify(None).await.accept_code, verified.accept_code);

    history.accept().await;
    assert_eq!(history.findings().await, (Intact, vec![]));
}

#[tokio::test]
async fn a_command_without_the_secret_is_not_covered_whichever_block_you_know() {
    let history = History::of_days(1).await;
    let earlier_block = history.verify(None).await.latest_block;
    history.create_token("").await;
    history.append(1).await;
    let later_block = history.verify(None).await.latest_block;
    assert_eq!(history.findings().await, (NotCovered, vec![Unsigned]));
    for known in [earlier_block, later_block] {
        let verified = history.verify(known.as_deref()).await;
        assert_eq!((verified.result, verified.entries), (NotCovered, 2));
    }
    assert_eq!(history.log_with("").lacks_secret().await, Ok(true));
    assert_eq!(history.log().lacks_secret().await, Ok(false));
}

#[tokio::test]
async fn a_rotation_in_which_servers_differ_for_a_while_leaves_the_log_intact() {
    let mut history = History::of_days(3).await;
    let swapped = history.log_with(&format!("the-new-secret {SECRET}"));
    let not_swapped_yet = history.log_with(&format!("{SECRET} the-new-secret"));
    swapped.sign_again().await.unwrap();
    swapped.append(&[history.entry(Action::Release)]).await.unwrap();
    not_swapped_yet.sign_again().await.unwrap();
    // The second server has swapped its secrets too.
    swapped.sign_again().await.unwrap();
    history.secrets = "the-new-secret".to_owned();
    assert_eq!(history.findings().await, (Intact, vec![]));
}

/// Leaves a note, as the sweep does for a key that has expired undecided.
async fn note_an_expiry(history: &History) {
    let note = serde_json::json!({
        "identity": "00", "namespace": "prod", "rule": "payments", "client": "acme", "label": "order-1",
        "upstream_key": "key", "request_id": "", "created_at_us": 1,
        "noted_at_us": history.clock.now().0,
    });
    let name = Name([1; 32]);
    history
        .driver
        .side_data()
        .add(Collection::Expired, name, note.to_string(), Kept::Listed)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_server_without_the_secret_leaves_expiries_to_others_for_an_hour() {
    let history = History::of_days(1).await;
    let without_secret = history.log_with("");
    note_an_expiry(&history).await;
    assert_eq!(audit_expiries(&history.driver, &without_secret).await, Ok(0));
    assert_eq!(audit_expiries(&history.driver, &history.log()).await, Ok(1));
    assert_eq!(history.findings().await, (Intact, vec![]));

    let history = History::of_days(1).await;
    note_an_expiry(&history).await;
    history.wait(DAY_US / 24).await;
    assert_eq!(audit_expiries(&history.driver, &history.log_with("")).await, Ok(1));
    assert_eq!(history.findings().await, (NotCovered, vec![Unsigned]));
}

#[tokio::test]
async fn a_log_without_any_secret_is_intact_after_a_longer_retention() {
    let mut history = History::start().await;
    (history.secrets, history.retention_days) = (String::new(), 3);
    for _ in 0..8 {
        history.append(1).await;
        history.wait(DAY_US).await;
        history.trim().await;
    }
    history.retention_days = 400;
    assert_eq!(history.findings().await, (Intact, vec![]));
    assert_eq!(history.verify(None).await.entries, 3);
}

#[tokio::test]
async fn trimming_without_the_secret_passes_only_with_the_retention_that_explains_it() {
    let mut history = History::of_days(10).await;
    history.retention_days = 5;
    history.log_with("").trim(history.expired_before_us()).await.unwrap();
    assert_eq!(history.findings().await, (Intact, vec![]));
    history.retention_days = 400;
    assert_eq!(history.findings().await, (NotCovered, vec![Trimmed]));
}

#[tokio::test(start_paused = true)]
async fn trimming_leaves_few_blocks_and_writes_nothing_while_no_entry_expires() {
    let history = History::start().await;
    for _ in 0..250 {
        history.append(3).await;
    }
    history.trim().await;
    assert_eq!(history.rows(Collection::Chain).await.len(), 250);
    history.wait(401 * DAY_US).await;
    for _ in 0..2 {
        history.trim().await;
        assert!(history.rows(Collection::Audit).await.is_empty());
        assert_eq!(history.rows(Collection::Chain).await.len(), 2);
        assert_eq!(history.findings().await, (Intact, vec![]));
    }
}

#[tokio::test]
async fn a_rotation_signs_each_entry_once_also_in_a_long_log() {
    let mut history = History::start().await;
    for _ in 0..250 {
        history.append(3).await;
    }
    let known = history.verify(None).await.latest_block;
    let both = history.log_with(&format!("the-new-secret {SECRET}"));
    assert_eq!((both.sign_again().await, both.sign_again().await), (Ok(750), Ok(0)));
    // A server that has not been restarted yet.
    history.append(1).await;
    assert_eq!(both.sign_again().await, Ok(1));

    history.secrets = "the-new-secret".to_owned();
    assert_eq!(history.findings().await, (Intact, vec![]));
    assert_eq!(history.verify(known.as_deref()).await.result, Intact);
}

#[tokio::test]
async fn a_restore_into_a_chain_that_went_on_from_an_earlier_block_makes_a_second_branch() {
    let history = History::of_days(2).await;
    let earlier = history.backup().await;
    history.append(1).await;
    history.append(1).await;
    let later = history.backup().await;
    history.go_back_to(&earlier).await;
    history.append(1).await;
    history.restore(&later).await;
    assert_eq!(history.findings().await, (NotCovered, vec![Restarted]));
    assert_eq!(history.verify(None).await.entries, 5);
    history.accept().await;
    assert_eq!(history.findings().await, (Intact, vec![]));
}

#[tokio::test]
async fn a_copy_that_caught_only_some_of_the_latest_rows_is_completed() {
    let history = History::of_days(3).await;
    let block_number = latest_block_number(&*history.store).await.unwrap();
    let mut scanned = history.backup().await;
    for _ in 0..300 {
        history.append(1).await;
    }
    let is_block = |entry: &latchkey_state::Entry| entry.collection == Collection::Chain;
    scanned.extend(history.backup().await.into_iter().find(is_block));
    let copy = History::start().await;
    copy.restore(&scanned).await;
    assert_eq!(copy.verify(None).await.result, NotIntact);

    let write = async |page| put(&*copy.store, page, |_, _| true).await.map(drop);
    log_since(&*history.store, block_number, write, |error| error).await.unwrap();
    let verified = copy.verify(None).await;
    assert_eq!((verified.result, verified.entries), (Intact, 303));
}

#[tokio::test(start_paused = true)]
async fn a_verification_waits_for_the_block_of_a_young_entry() {
    let mut history = History::of_days(1).await;
    history.secrets = String::new();
    let (number, text) = history.append_without_block().await;
    let options = VerifyOptions {
        now_us: history.clock.now().0,
        retention: Duration::from_secs(400 * 86_400),
        known: None,
        block_wait: Duration::from_secs(10),
    };
    let log = history.log();
    assert_eq!(log.verify(options, drop).await.unwrap().result, NotCovered);

    let add_block_late = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let latest = history.rows(Collection::Chain).await.remove(0);
        let entries = [(number, digest(&text))];
        let block = serde_json::json!({ "previous": digest(&latest.text), "entries": entries });
        history
            .driver
            .side_data()
            .audit_blocks()
            .add_at(next_number(&latest), block.to_string())
            .await
            .unwrap();
    };
    let (verified, ()) = tokio::join!(log.verify(options, drop), add_block_late);
    assert_eq!(verified.unwrap().result, Intact);
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_that_write_at_once_make_one_chain() {
    let history = History::start().await;
    let mut writing = tokio::task::JoinSet::new();
    for _ in 0..3 {
        let driver = Arc::new(Driver::new(history.store.clone(), history.clock.clone()));
        driver.ping().await.unwrap();
        let log = Arc::new(AuditLog::new(driver, GatewaySecrets::Text(SECRET.to_owned())));
        for _ in 0..10 {
            let (log, entries) = (log.clone(), vec![history.entry(Action::SignIn); 2]);
            writing.spawn(async move { log.append(&entries).await.unwrap() });
        }
    }
    writing.join_all().await;
    let verified = history.verify(None).await;
    assert_eq!((verified.entries, verified.failures), (60, 0), "{verified:?}");
}
