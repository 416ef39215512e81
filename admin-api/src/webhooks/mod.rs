//! Signed calls from the server to its users' addresses: questions and notifications.
//!
//! A caller takes its URL from [`WebhookSettings`], and never from a request, a record or a
//! response. A URL can contain a secret, as Slack's do. So show it only as [`host_of`] returns it.

mod caller;
mod secrets;
mod settings;
mod url;

#[cfg(test)]
pub(crate) use caller::CallError;
#[cfg(feature = "simulated")]
pub use caller::Network;
pub(crate) use caller::{CallResponse, Caller};
pub use secrets::WebhookSecrets;
pub use settings::WebhookSettings;
pub use url::{WebhookUrl, host_of};
