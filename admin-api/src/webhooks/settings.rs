//! The settings for outgoing calls: questions to services ("did this request take effect?"), and
//! notifications.

use latchkey_core::questions::{AskedRuleError, AskedRules};

use super::{Lookup, WebhookSecrets, WebhookUrl};
use crate::http::client::PrivateAuthorities;

/// The settings of questions and notifications.
#[derive(Clone)]
pub struct WebhookSettings {
    /// The secrets that sign all calls.
    pub secrets: WebhookSecrets,
    /// The rules whose services the server asks about held keys.
    pub asked: AskedRules,
    /// The lookups to which `asked` refers.
    pub lookups: Vec<Lookup>,
    /// The most questions a second that one address gets.
    pub ask_rate: u32,
    /// Who may have signed the certificates of those services.
    pub ask_authorities: PrivateAuthorities,
    /// Who may have signed the certificate of `notify_url`.
    pub notify_authorities: PrivateAuthorities,
    /// Where notifications go.
    pub notify_url: Option<WebhookUrl>,
    /// Where people open the dashboard, without a final `/`.
    pub dashboard_url: Option<String>,
}

impl WebhookSettings {
    /// Gives the rule `name`, or `NAMESPACE/RULE`, a lookup.
    ///
    /// # Errors
    /// If `name` is invalid, or has an address already.
    pub fn add_lookup(&mut self, name: &str, lookup: Lookup) -> Result<(), AskedRuleError> {
        self.asked.add_lookup(name, lookup.address(), self.lookups.len())?;
        self.lookups.push(lookup);
        Ok(())
    }
}

impl Default for WebhookSettings {
    fn default() -> Self {
        Self {
            secrets: WebhookSecrets::default(),
            asked: AskedRules::default(),
            lookups: Vec::new(),
            ask_rate: 50,
            ask_authorities: PrivateAuthorities::default(),
            notify_authorities: PrivateAuthorities::default(),
            notify_url: None,
            dashboard_url: None,
        }
    }
}

impl std::fmt::Debug for WebhookSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WebhookSettings").finish_non_exhaustive()
    }
}
