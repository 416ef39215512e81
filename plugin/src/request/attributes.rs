//! Envoy's attributes of a request, which the filter reads besides its headers.

/// Looks up Envoy's attributes of a request, such as its route's metadata, by attribute path.
pub trait Attributes {
    /// The value of Envoy's request attribute at `path`, or `None` if it is not set.
    fn get(&self, path: &[&str]) -> Option<Vec<u8>>;
}

/// Lets `()` stand for a request that has no Envoy attributes, such as route metadata.
impl Attributes for () {
    fn get(&self, _: &[&str]) -> Option<Vec<u8>> {
        None
    }
}
