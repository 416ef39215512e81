//! What a rule's fingerprints compare by default. [`Implied`] says why.

use super::{ClientName, ClientRule, KeyRule, MissingClient, Part, Rule};
use crate::fingerprint::{
    BodyMode, Credentials, Implied, Parts, Recipe, is_compared_by_default, is_of_login,
    names_caller,
};

/// The version of a rule under which a key may be stored, and the client's name under it.
#[derive(Clone, Copy, Debug)]
pub struct Owner<'a> {
    /// How that version names clients.
    pub client: &'a ClientRule,
    /// Where that version reads keys.
    pub key: &'a KeyRule,
    /// Whether other callers have the same name. See [`ClientRule::is_shared`].
    pub is_shared: bool,
}

impl ClientRule {
    /// Whether several callers can have one name.
    #[must_use]
    pub fn may_be_shared(&self) -> bool {
        matches!(self.name, ClientName::Fixed(_)) || self.missing == MissingClient::Anonymous
    }

    /// Whether the client `name` stands for any number of callers.
    #[must_use]
    pub fn is_shared(&self, name: &str) -> bool {
        let without_realm = match &self.realm {
            Some(realm) => name.strip_prefix(realm).and_then(|rest| rest.strip_prefix(':')),
            None => Some(name),
        };
        // Under `missing: anonymous`, a request without a client's name gets the empty name.
        let is_anonymous = self.missing == MissingClient::Anonymous && without_realm == Some("");
        is_anonymous || matches!(self.name, ClientName::Fixed(_))
    }

    /// The header with the client's name, if fingerprints would take it for an account or a login.
    fn account_header(&self) -> Option<&String> {
        let ClientName::Header(name) = &self.name else { return None };
        (is_compared_by_default(name) || is_of_login(name)).then_some(name)
    }
}

impl KeyRule {
    /// Whether a browser's page may hold the key, so that cookies can change before its retry.
    fn may_be_of_page(&self) -> bool {
        self.reads_body() || self.forms.iter().flatten().any(Part::is_credential)
    }

    /// Whether the key of `request` can come from its plain headers alone.
    fn is_in_headers(&self, request: &Parts<'_>) -> bool {
        let is_sent = |part: &Part| match part {
            Part::Header(name) => {
                !part.is_credential() && request.headers.iter().any(|(sent, _)| sent == name)
            }
            Part::Cookie(_) | Part::Query(_) | Part::Path(_) | Part::Field(_) | Part::Body => false,
        };
        self.forms.iter().any(|form| form.iter().all(is_sent))
    }
}

impl Rule {
    /// Whether the rule's fingerprints have implied headers. An event is compared by its id, and a
    /// session has its own rules.
    #[must_use]
    pub fn has_implied_headers(&self) -> bool {
        !self.is_for_events() && !self.key.is_session
    }

    /// Whether `fingerprint.headers` has a credential that counts.
    #[must_use]
    pub fn names_credential(&self) -> bool {
        self.fingerprints.first().is_some_and(|recipe| {
            let compares_headers = recipe.body != BodyMode::Ignore || self.has_implied_headers();
            compares_headers && recipe.names_credential()
        })
    }

    /// Whether a renewed credential of `client` can make its retry another request.
    #[must_use]
    pub fn has_credential_in_fingerprint(&self, client: &str) -> bool {
        self.has_implied_headers() && (self.names_credential() || self.client.is_shared(client))
    }

    /// Whether a shared client's retry needs the first request's credential, even if that is a cookie.
    #[must_use]
    pub fn compares_credential(&self) -> bool {
        let compares_cookies = self.once_per.is_none() && !self.key.may_be_of_page();
        self.names_credential() || (self.has_implied_headers() && compares_cookies)
    }

    /// What `recipe` implies for a key of `owner`. If the rule [has implied
    /// headers](Self::has_implied_headers), a new key uses the first entry. The others find keys
    /// from before a change of the rule.
    #[must_use]
    pub fn implied(&self, recipe: &Recipe, owner: Owner<'_>, request: &Parts<'_>) -> Vec<Implied> {
        // A rule for events may have had other keys under its `previous` settings.
        if self.key.is_session || (self.is_for_events() && self.previous.is_empty()) {
            return Vec::new();
        }

        let is_of_page = owner.key.may_be_of_page() && !owner.key.is_in_headers(request);
        let credentials: &[Credentials] = if !owner.is_shared || recipe.names_login() {
            &[Credentials::None]
        } else if is_of_page || recipe.names_credential() {
            &[Credentials::Headers]
        } else if self.once_per.is_some() {
            // Cookies change during a checkout. But `once_per` can come and go without an entry in
            // `previous`.
            &[Credentials::Headers, Credentials::HeadersAndCookies]
        } else {
            &[Credentials::HeadersAndCookies, Credentials::Headers]
        };

        let mut all = Vec::new();
        for except in self.exceptions(owner) {
            for &credentials in credentials {
                all.push(Implied { credentials, except: except.clone() });
            }
        }
        all
    }

    /// The lists of headers that do not count for `owner`. A new key uses the first.
    ///
    /// Say that `x-account` replaces `x-user` as the header that names clients. If it is new,
    /// requests that were stored under `x-user` lack it. If clients have always sent it, their
    /// fingerprints have it. For the rule's current version, an absent header is always a value.
    fn exceptions(&self, owner: Owner<'_>) -> Vec<Vec<String>> {
        let key_headers = self.keys().flat_map(|key| &key.headers);
        let mut own: Vec<_> =
            key_headers.filter(|name| names_caller(name.as_bytes())).cloned().collect();
        own.extend(owner.client.account_header().cloned());

        let mut all = own.clone();
        let newer = self.clients().take_while(|client| *client != owner.client);
        let of_newer = newer.filter_map(ClientRule::account_header);
        all.extend(of_newer.filter(|name| !own.contains(name)).cloned());
        if all == own { vec![own] } else { vec![own, all] }
    }
}
