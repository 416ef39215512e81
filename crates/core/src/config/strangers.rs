//! Which requests of a rule come from *strangers*: callers without authentication, as with
//! webhooks. The store [limits their keys](crate::retention::strangers).

use super::{ClientName, Rule};
use crate::record::{Strangers, Terms};

impl Rule {
    /// The settings to store with a key of `client`.
    #[must_use]
    pub fn terms_for(&self, client: &str) -> Terms {
        Terms { strangers: self.strangers(client), ..self.terms }
    }

    /// The limits for the keys of `client`. `None` if it counts as authenticated, or is a session.
    ///
    /// The rule's `open_to_strangers` decides that. Without it, callers count as strangers if they
    /// share one name, or if a webhook's sender names itself.
    fn strangers(&self, client: &str) -> Option<Strangers> {
        // Exempt the keys of customer sessions (`one_at_a_time`) from the cap on unauthenticated
        // senders' keys, so that a flood of requests cannot evict a session's key.
        if self.key.is_session {
            return None;
        }

        let are_events = self.is_for_events();
        // A webhook's client header is no authentication: senders name their account in it, and
        // anyone can set it.
        let is_named_by_sender = are_events && matches!(self.client.name, ClientName::Header(_));

        // Whether the caller surely has no authentication. A rule for payments with one shared
        // client may be behind an authentication that the filter cannot see.
        let is_certain = match self.open_to_strangers {
            Some(true) => true,
            None if self.client.is_shared(client) => are_events,
            None if is_named_by_sender => false,
            Some(false) | None => return None,
        };
        Some(Strangers { keys_max: self.stranger_keys_max, is_certain, are_events })
    }
}
