//! Reads what earlier releases have stored, where that needs the store. `latchkey_core` decodes
//! the records themselves, in its module `wire::old_records`.

pub(crate) mod migration;
mod observed;

pub use observed::observed_payments;
