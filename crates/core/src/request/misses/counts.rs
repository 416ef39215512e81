//! Counts of unguarded requests by path, with a limit on the number of paths.

use std::collections::BTreeMap;

use latchkey_basics::sort::sort;

/// Counts of unguarded requests (*misses*), by their kind `K`, such as rule and reason, and by a
/// text such as `POST /pay`. Each entry has `N` counters, such as one for each ten seconds.
pub type MissCounts<K, const N: usize> = BTreeMap<(K, String), [u64; N]>;

/// Keeps the `kept` most frequent paths, and counts the others under the empty path of their kind.
/// No sum changes.
pub fn keep_leading<K: Ord, const N: usize>(counts: &mut MissCounts<K, N>, kept: usize) {
    let mut totals: Vec<_> = counts
        .iter()
        .filter(|((_, path), _)| !path.is_empty())
        .map(|(_, parts)| total(parts))
        .collect();
    sort(&mut totals);
    // The highest total that does not make the cut. All paths with this total go, so after a tie,
    // fewer than `kept` stay.
    let Some(&rare_max) = totals.iter().rev().nth(kept) else { return };

    for ((kind, path), parts) in std::mem::take(counts) {
        let path = if total(&parts) > rare_max { path } else { String::new() };
        let sums = counts.entry((kind, path)).or_insert([0; N]);
        for (sum, part) in sums.iter_mut().zip(parts) {
            *sum = sum.saturating_add(part);
        }
    }
}

fn total(parts: &[u64]) -> u64 {
    parts.iter().copied().fold(0, u64::saturating_add)
}
