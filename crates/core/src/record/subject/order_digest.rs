//! Identifies an order under a rule with `once_per`, by the request parts that the rule names.

/// Names an order among those of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OrderDigest(pub [u8; 32]);

impl OrderDigest {
    /// The digest of an order's id.
    ///
    /// `values` has one value for each part that `once_per` names. `orders` is the rule's setting
    /// of that name, by which several rules share their orders. The rule's name is not included.
    #[must_use]
    pub fn new(orders: Option<&str>, values: &[Vec<u8>]) -> Self {
        // A part of the order id can be a large request body, and BLAKE3 is much faster than
        // SHA-256 in the filter.
        let mut hash = blake3::Hasher::new();
        let name = orders.unwrap_or_default().as_bytes();
        for part in [name].into_iter().chain(values.iter().map(Vec::as_slice)) {
            hash.update(&(part.len() as u64).to_be_bytes()).update(part);
        }
        Self(hash.finalize().into())
    }
}
