//! Tells people what needs them, at the address in `notify_url`.
//!
//! A run reads what is open now (`situation`), compares that with what the last message of each kind
//! covered (`sent`), and posts a `message` if something is new. Nothing is queued: after a failed call,
//! the same things are still new a minute later, unless somebody has dealt with them.

mod message;
mod sent;
mod situation;

use std::sync::Arc;

use latchkey_state::StoreError;

use crate::Admin;
use crate::http::problem::ApiError;
use crate::webhooks::{Caller, WebhookSettings, WebhookUrl, host_of};
use sent::{Turn, TurnResult};
use situation::Situation;

/// Sends the notifications of a whole fleet. Any number of servers can have one.
pub struct Notifier {
    admin: Arc<Admin>,
    url: WebhookUrl,
    caller: Caller,
}

/// Why people may not have heard of something.
#[derive(Debug, thiserror::Error)]
pub enum NotifyError {
    /// The store cannot be reached.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The last call has failed, or proposals cannot be read.
    #[error("{0}")]
    Other(String),
}

impl From<ApiError> for NotifyError {
    fn from(error: ApiError) -> Self {
        Self::Other(error.detail)
    }
}

impl Notifier {
    /// `None` if the server has no address for notifications.
    pub(crate) fn new(admin: &Arc<Admin>) -> Option<Self> {
        let url = admin.settings.webhooks.notify_url.clone()?;
        let WebhookSettings { secrets, notify_authorities, .. } = admin.settings.webhooks.clone();
        let caller = Caller::new(secrets).trusting(notify_authorities);
        Some(Self { admin: Arc::clone(admin), url, caller })
    }

    /// Sends the messages that are due.
    ///
    /// # Errors
    /// The first failure. The other kinds of messages are still sent.
    pub async fn run(&self) -> Result<(), NotifyError> {
        let data_loss = self.notify(situation::data_loss(&self.admin).await).await;
        let duplicates = self.notify(situation::suspected_duplicates(&self.admin).await).await;
        let mut result = data_loss.and(duplicates);
        for situation in situation::of_keys(&self.admin).await? {
            let notified = self.notify(Ok(situation)).await;
            result = result.and(notified);
        }
        result
    }

    async fn notify(&self, situation: Result<Situation, StoreError>) -> Result<(), NotifyError> {
        let situation = situation?;
        if self.caller.is_paused(self.url.expose()) {
            return Ok(());
        }
        let turn = match sent::take_turn(&self.admin.driver, &situation).await? {
            TurnResult::Taken(turn) => turn,
            TurnResult::NothingToSend => return Ok(()),
            TurnResult::WaitsAfterFailure(why) => return Err(NotifyError::Other(why)),
        };
        let posted = self.post(&situation, &turn).await;
        sent::end_turn(&self.admin.driver, &situation, &turn, &posted).await?;
        posted.map_err(NotifyError::Other)
    }

    async fn post(&self, situation: &Situation, turn: &Turn) -> Result<(), String> {
        let body = message::body(&self.admin.settings, situation, &turn.news);
        let url = self.url.expose();
        let why = match self.caller.post(url, &turn.message_id, body).await {
            Ok(response) if (200..300).contains(&response.status) => return Ok(()),
            // The response's body can repeat the URL.
            Ok(response) => format!("{} returned status {}", host_of(url), response.status),
            Err(error) => error.to_string(),
        };
        Err(format!("cannot send a notification: {why}. Check notify_url"))
    }
}
