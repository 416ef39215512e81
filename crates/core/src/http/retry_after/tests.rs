use proptest::prelude::*;

use super::*;
use crate::time::micros;

#[test]
fn the_retry_backoff_grows_with_the_attempts_up_to_its_cap() {
    let backoff = Backoff { base_s: 1, cap_s: 60 };
    let most = [0, 1, 2, 3, 5, 6, 31, 32, u32::MAX].map(|attempt| {
        let RetryAfter { least_s, most_s } = backoff.after(attempt);
        assert_eq!(least_s, 1);
        most_s
    });
    assert_eq!(most, [1, 2, 4, 8, 32, 60, 60, 60, 60]);
    assert_eq!(Backoff { base_s: 3600, cap_s: 3600 }.after(31).most_s, 3600);
}

#[test]
fn an_upstreams_retry_after_is_seconds_or_a_date() {
    let date = "Mon, 07 Dec 2026 07:00:00 GMT";
    let cases = [
        ("120", None, Some(120_000_000)),
        (" 0 ", None, Some(0)),
        ("99999999999999999999", None, Some(u64::MAX)),
        ("Mon, 07 Dec 2026 07:01:30 GMT", Some(date), Some(90_000_000)),
        ("Mon, 07 Dec 2026 06:00:00 GMT", Some(date), Some(0)),
        ("Mon, 07 Dec 2026 07:01:30 GMT", None, None),
        ("Mon, 07 Dec 2026 07:01:30 GMT", Some("today"), None),
        ("-1", None, None),
        ("1.5", None, None),
        ("", None, None),
    ];
    for (retry_after, date, expected) in cases {
        let read = requested_delay(retry_after.as_bytes(), date.map(str::as_bytes), None);
        assert_eq!(read.map(micros), expected, "{retry_after}");
    }
}

#[test]
fn an_absolute_retry_after_is_relative_to_the_date_header_or_else_the_stores_clock() {
    let now = Some(StoreTime(1_000_000_002_000_000));
    for time in ["1000000007", "1000000007000", "Sun, 09 Sep 2001 01:46:47 GMT"] {
        let read =
            |date: Option<&str>| requested_delay(time.as_bytes(), date.map(str::as_bytes), now);
        assert_eq!(
            read(Some("Sun, 09 Sep 2001 01:46:40 GMT")),
            Some(Duration::from_secs(7)),
            "{time}"
        );
        assert_eq!([read(None), read(Some("today"))], [Some(Duration::from_secs(5)); 2], "{time}");
    }
}

proptest! {
    #[test]
    fn a_random_retry_after_is_within_its_range(least in 0_u32.., spread in 0_u32.., lot in 0_u64..) {
        let range = RetryAfter::spread(least, spread);
        let drawn = range.draw(lot);
        prop_assert!(range.least_s >= 1);
        prop_assert!((range.least_s..=range.most_s).contains(&drawn));
    }

    #[test]
    fn any_retry_after_from_an_upstream_is_parsed_without_a_panic(
        retry_after in proptest::collection::vec(any::<u8>(), 0..40),
        date in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..40)),
    ) {
        let _ = requested_delay(&retry_after, date.as_deref(), None);
    }
}

#[test]
fn a_random_retry_after_is_uniform_over_its_range_including_both_ends() {
    let range = RetryAfter::spread(3, 9);
    let mut counts = [0_u32; 10];
    for lot in (0..1000_u64).map(|at| at * (u64::MAX / 1000)) {
        counts[(range.draw(lot) - 3) as usize] += 1;
    }
    assert!(counts.iter().all(|count| (99..=101).contains(count)), "{counts:?}");
}
