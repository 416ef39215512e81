//! How key records and stamps (the store's id and last write time) are kept in a store. The driver,
//! the eviction queues, store copies and migrations share these formats.

pub(crate) mod records;
pub(crate) mod stamps;
