//! Side data: everything in the store that is not a key's record.
//!
//! A crash may lose a counter's latest updates, but no audit entry. So there are three kinds of
//! storage:
//!
//! | kind | guarantee |
//! |---|---|
//! | [`Table`] | Durable. The store has a change before the call returns, and no change overwrites another unseen. |
//! | `Buffered` | Best effort. No request waits for the store, and what is dropped is counted. |
//! | [`Log`] | Append only. A row never changes, and only old rows are dropped. |
//!
//! Each collection declares its kind and its expiry in [`crate::collections`], and one [`Sweep`]
//! serves all. All three kinds are built on the untyped texts of [`SideData`]. Nothing here knows
//! the driver or a record.

pub(crate) mod allowances;
pub(crate) mod buffered;
pub mod dropped;
mod encoding;
mod expiry;
mod log;
mod revoked_tokens;
pub(crate) mod rounds;
pub mod side_data;
mod sweep;
mod table;
pub(crate) mod text;
mod update;
pub(crate) mod write_buffer;

pub use encoding::{Encoding, Json, PlainText};
pub use log::{Log, LogRow};
pub use revoked_tokens::RevokedTokens;
pub use side_data::SideData;
pub use sweep::Sweep;
pub use table::{ListedRow, RowChange, Table};
pub use text::Text;
