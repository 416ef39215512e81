//! Side data: everything in the store that is not a key's record.

pub(crate) mod buffered;
pub mod dropped;
pub mod side_data;
