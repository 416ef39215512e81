//! The buckets in which the store's latency is counted.

use std::time::Duration;

/// The upper bounds of the latency buckets, in ms. One more bucket counts everything above.
pub const BOUNDS_MS: [u64; 10] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000];

/// The number of buckets.
pub const BUCKETS: usize = BOUNDS_MS.len() + 1;

/// The bucket for a latency: the first whose bound is not below it.
#[must_use]
pub fn bucket(latency: Duration) -> usize {
    BOUNDS_MS.partition_point(|ms| Duration::from_millis(*ms) < latency)
}

/// The bucket that contains a percentile of `counts`. `None` if nothing was counted.
#[must_use]
pub fn percentile(counts: &[u64], percent: u64) -> Option<usize> {
    let total: u64 = counts.iter().sum();

    let mut cumulative = 0;
    for (bucket, count) in counts.iter().enumerate() {
        cumulative += count;
        // Compare `cumulative / total` with `percent / 100`, without a division.
        if cumulative > 0 && cumulative * 100 >= total * percent {
            return Some(bucket);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_latency_bucket_includes_its_upper_bound() {
        let us = [0, 1_000, 1_001, 5_000, 150_000, 1_000_000, 1_000_001];
        assert_eq!(us.map(Duration::from_micros).map(bucket), [0, 0, 1, 2, 7, 9, 10]);
    }
}
