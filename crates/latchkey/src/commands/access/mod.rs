//! Who uses the admin API: `latchkey me` and `latchkey session`.

pub(crate) mod me;
pub(crate) mod session;
