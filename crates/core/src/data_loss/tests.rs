use std::collections::BTreeSet;

use super::stamp::{LONG_GAPS, RECENT_GAPS};
use super::*;
use crate::time::StoreTime;

const fn second(n: u64) -> StoreTime {
    StoreTime(n * 1_000_000)
}

fn served(mut stamp: StoreStamp, seconds: std::ops::Range<u64>) -> StoreStamp {
    seconds.for_each(|n| stamp.advance(second(n)));
    stamp
}

fn found(stamp: &StoreStamp, seen: &StoreStamp) -> Option<(Cause, StoreTime)> {
    stamp.lacks(&seen.as_seen()).map(|loss| (loss.cause, loss.from_us))
}

#[test]
fn store_outages_and_clock_jumps_do_not_count_as_data_loss() {
    let (mut stamp, mut seen) = (StoreStamp::new(1, second(100)), Vec::new());
    for n in (101..140).chain([900, 901, 50, 51]).chain((1..40).map(|n| n * 1_000)) {
        seen.push(stamp.clone());
        stamp.advance(second(n));
        assert!(seen.iter().all(|it| found(&stamp, it).is_none()), "at {n}");
    }
    assert_eq!(stamp.gaps.len(), RECENT_GAPS + LONG_GAPS);
}

#[test]
fn emptied_rolled_back_and_replaced_stores_are_different_causes_of_data_loss() {
    let backup = served(StoreStamp::new(1, second(10)), 11..21);
    let seen = served(backup.clone(), 21..60);
    assert_eq!(found(&StoreStamp::new(2, second(70)), &seen), Some((Cause::Empty, second(10))));
    assert_eq!(found(&StoreStamp::new(2, second(5)), &seen), Some((Cause::Other, second(10))));
    assert_eq!(found(&backup, &seen), Some((Cause::Older, second(20))));
    assert_eq!(found(&served(backup, 70..5_000), &seen), Some((Cause::Older, second(20))));
}

#[test]
fn an_acknowledgement_covers_only_the_data_loss_that_the_operator_saw() {
    let mut stamp = StoreStamp::new(1, second(10));
    let loss = |until| Loss::new(1, Cause::Older, second(10), second(until));
    stamp.record(loss(20), second(30));
    stamp.record(loss(35), second(40));
    stamp.acknowledge(second(30));
    assert_eq!(stamp.open_loss(), Some(&loss(40)));
    stamp.acknowledge(second(40));
    stamp.record(loss(25), second(50));
    assert_eq!(stamp.open_loss(), None, "a gateway that reports the same loss late");
    stamp.record(loss(45), second(50));
    assert_eq!(stamp.open_loss(), Some(&loss(50)));
}

#[test]
fn data_loss_reported_for_one_namespace_affects_no_other_and_hides_no_later_loss() {
    let mut stamp = StoreStamp::new(1, second(10));
    let only = Some(BTreeSet::from(["cards".to_owned()]));
    stamp.record(
        Loss { only, ..Loss::new(1, Cause::Other, StoreTime(0), StoreTime(u64::MAX)) },
        second(20),
    );
    let loss = stamp.open_loss().unwrap();
    assert!(loss.affects("cards") && !loss.affects("payroll"));
    assert_eq!(loss.until_us, second(20));
    stamp.record(Loss::new(1, Cause::Older, StoreTime(0), second(15)), second(21));
    assert!(stamp.open_loss().unwrap().affects("payroll"));
}

#[test]
fn a_report_of_earlier_data_loss_extends_the_loss_period_unless_a_restored_backup_covers_it() {
    let mut stamp = StoreStamp::new(1, second(10));
    let since = |from| Loss::new(1, Cause::Older, second(from), second(20));
    stamp.record(since(15), second(30));
    stamp.record(since(12), second(31));
    assert_eq!(stamp.open_loss().unwrap().from_us, second(12));
    stamp.restored(second(18));
    stamp.record(since(12), second(32));
    assert_eq!(stamp.open_loss().unwrap().from_us, second(18));
}

#[test]
fn confirming_older_admin_tokens_after_data_loss_leaves_newer_ones_distrusted() {
    let mut stamp =
        StoreStamp { doubts_tokens_before_us: StoreTime(9), ..StoreStamp::new(1, StoreTime(10)) };
    stamp.confirm_tokens(StoreTime(5));
    assert_eq!(stamp.doubts_tokens_before_us, StoreTime(9));
    stamp.confirm_tokens(StoreTime(9));
    assert_eq!(stamp.doubts_tokens_before_us, StoreTime(0));
}

#[test]
fn only_a_new_eviction_is_a_data_loss_also_across_a_servers_restart() {
    let counts = |count| Evictions::from([("node".to_owned(), count)]);
    for (last, count, is_loss) in [
        (Some(5), 5, false),
        (Some(4), 4, false),
        (Some(5), 0, false),
        (None, 5, false),
        (None, 6, true),
        (Some(5), 2, true),
    ] {
        let mut stamp = StoreStamp::new(1, second(10));
        stamp.compare_evictions(&counts(5), None, second(11));
        stamp.compare_evictions(&counts(count), last.map(counts).as_ref(), second(12));
        assert_eq!(stamp.open_loss().is_some(), is_loss, "{last:?} {count}");
    }
}

#[test]
fn a_backup_and_a_copy_without_the_last_write_are_old() {
    let copy = served(StoreStamp::new(1, second(10)), 11..21);
    let live = served(copy.clone(), 21..60);
    let backup = StoreStamp { doubts_tokens_before_us: live.written_at(), ..live.clone() };

    assert!(!live.is_old_copy([&copy.as_seen(), &live.as_seen()]));
    assert!(copy.is_old_copy([&copy.as_seen(), &live.as_seen()]));
    assert!(backup.is_old_copy([]));
    assert!(!served(backup, 60..61).is_old_copy([]), "a server has used the backup since");
}
