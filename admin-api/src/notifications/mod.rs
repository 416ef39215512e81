//! Posts a notification to `notify_url` when an operator must act.
//!
//! Each problem (finding) on the status page becomes a message. A run reads what is open now
//! (`situation`), compares that with what the last message of each kind covered (`sent`), and posts
//! a `message` if something is new. Nothing is queued: after a failed call, the same things are
//! still new a minute later, unless somebody has dealt with them.

mod message;
mod sent;
mod situation;
#[cfg(test)]
mod tests;

pub(crate) use sent::was_notified;

use std::sync::Arc;
use std::time::Duration;

use latchkey_api::overview::status::{FindingKind, Status};
use latchkey_core::time::StoreTime;
use latchkey_state::StoreError;
use parking_lot::Mutex;

use crate::Admin;
use crate::auth::Actor;
use crate::http::problem::ApiError;
use crate::monitoring::status::Facts;
use crate::webhooks::{Caller, WebhookSettings, WebhookUrl, host_of};
use sent::{Turn, TurnResult};
use situation::{Kind, Situation};

/// A finding about gateways is sent only once it has lasted this long. Right after a start no
/// gateway has called yet, and during a rollout gateways differ.
const GATEWAYS_SETTLE: Duration = Duration::from_mins(1);

/// Sends the notifications of a whole fleet. Any number of servers can have one.
pub struct Notifier {
    admin: Arc<Admin>,
    url: WebhookUrl,
    caller: Caller,
    /// Since when the status has had a finding about gateways.
    gateways_since: Mutex<Option<StoreTime>>,
}

/// Why people may not have heard of something.
#[derive(Debug, thiserror::Error)]
pub enum NotifyError {
    /// The store cannot be reached.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The last call has failed, or the status cannot be read.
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
        Some(Self { admin: Arc::clone(admin), url, caller, gateways_since: Mutex::default() })
    }

    /// Sends the messages that are due.
    ///
    /// # Errors
    /// The first failure. The other kinds of messages are still sent.
    pub async fn run(&self) -> Result<(), NotifyError> {
        let admin = &self.admin;
        let read_at = admin.driver.moment().now;
        // Lost data and duplicates are also told if another part of the status cannot be read.
        let read = Facts::read(admin, &Actor::without_token("server", "")).await;
        let status = read.as_ref().ok().map(Facts::status);
        let status = status.as_ref();

        let data_loss = self.notify(situation::data_loss(admin).await, status).await;
        let duplicates = self.notify(situation::suspected_duplicates(admin).await, status).await;
        let mut result = data_loss.and(duplicates);

        let of_keys = situation::of_keys(admin).await?;
        let findings = status.map(|status| situation::of_findings(status, read_at));
        for situation in of_keys.into_iter().chain(findings.unwrap_or_default()) {
            if !self.may_soon_end(&situation) {
                let notified = self.notify(Ok(situation), status).await;
                result = result.and(notified);
            }
        }
        result.and(read.map(drop).map_err(NotifyError::from))
    }

    /// Whether `situation` is about gateways, and is too new for a message. This also notes when it
    /// began, or that it has ended.
    fn may_soon_end(&self, situation: &Situation) -> bool {
        if situation.kind != Kind::Finding(FindingKind::Gateways) {
            return false;
        }
        let mut since = self.gateways_since.lock();
        *since = if situation.items.is_empty() { None } else { since.or(Some(situation.read_at)) };
        since.is_some_and(|since| situation.read_at.since(since) < GATEWAYS_SETTLE)
    }

    /// Posts a message if `situation` has something new, and this server gets the turn: of all
    /// servers, only one may post each kind in a minute.
    async fn notify(
        &self,
        situation: Result<Situation, StoreError>,
        status: Option<&Status>,
    ) -> Result<(), NotifyError> {
        let situation = situation?;
        // The receiver has asked for a pause, with 429 and `Retry-After`.
        if self.caller.is_paused(self.url.expose()) {
            return Ok(());
        }

        let turn = match sent::take_turn(&self.admin.driver, &situation).await? {
            TurnResult::Taken(turn) => turn,
            TurnResult::NothingToSend => return Ok(()),
            TurnResult::WaitsAfterFailure(why) => return Err(NotifyError::Other(why)),
        };

        let posted = self.post(&situation, &turn, status).await;
        sent::end_turn(&self.admin.driver, &situation, &turn, &posted).await?;
        posted.map_err(NotifyError::Other)
    }

    async fn post(
        &self,
        situation: &Situation,
        turn: &Turn,
        status: Option<&Status>,
    ) -> Result<(), String> {
        let body = message::body(&self.admin.settings, situation, &turn.news, status);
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
