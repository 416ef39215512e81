//! Calls from the server to its users' addresses: questions, lookups and notifications.
//!
//! A caller takes its host from [`WebhookSettings`], and never from a request, a record or a
//! response. A URL can contain a secret, as Slack's do. So show it only as [`host_of`] returns it.

mod caller;
mod lookup;
mod secrets;
mod settings;
mod url;
mod url_template;

#[cfg(test)]
pub(crate) use caller::CallError;
#[cfg(feature = "simulated")]
pub use caller::Network;
pub(crate) use caller::{CallResponse, Caller};
pub use lookup::Lookup;
pub use secrets::WebhookSecrets;
pub use settings::WebhookSettings;
pub use url::{WebhookUrl, host_of};
pub(crate) use url_template::Slot;
