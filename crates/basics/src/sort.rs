//! A stable sort whose code all types share.
//!
//! The standard sorts add about 7 kB to the filter for each type and comparison, which Envoy
//! compiles at every start. Use them only for the lists that are long in ordinary requests, such as
//! the fields of a body.

use std::cmp::Ordering;

/// As [`slice::sort`].
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, T::cmp);
}

/// As [`slice::sort_by`].
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    if items.len() < 2 {
        return;
    }

    let mut destinations =
        destinations(items.len(), &|left, right| compare(&items[left], &items[right]));
    for index in 0..items.len() {
        // Each swap takes one item to its final index.
        while destinations[index] != index {
            let destination = destinations[index];
            items.swap(index, destination);
            destinations.swap(index, destination);
        }
    }
}

/// For each item, its index in the sorted list: `[2, 0, 1]` for `c, a, b`. This function is not
/// generic, so it holds the only copy of the standard sort.
#[inline(never)]
fn destinations(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut sorted: Vec<_> = (0..length).collect();
    sorted.sort_by(|left, right| compare(*left, *right));

    let mut destinations = vec![0; length];
    for (destination, index) in sorted.into_iter().enumerate() {
        destinations[index] = destination;
    }
    destinations
}

#[cfg(test)]
mod tests {
    use super::sort_by;

    #[test]
    fn every_short_list_gets_the_order_of_the_standard_stable_sort() {
        for length in 0..=6 {
            for digits in 0..4_u32.pow(length) {
                let item = |index| (digits / 4_u32.pow(index) % 4, index);
                let mut items: Vec<_> = (0..length).map(item).collect();
                let mut expected = items.clone();
                expected.sort_by_key(|item| item.0);
                sort_by(&mut items, |left, right| left.0.cmp(&right.0));
                assert_eq!(items, expected);
            }
        }
    }
}
