//! What a gateway says about one request of a login session, under a rule with `one_at_a_time`.
//!
//! Such a rule lets a customer's requests run only one after the other. After a possible payment,
//! it refuses the next request for a *cooldown*. Cookies are sent only as digests, which are keyed
//! with the gateways' secrets.

use std::time::Duration;

/// What decides how a request affects the other requests of its session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionRequest {
    /// The rule's `cooldown_s`.
    pub cooldown: Duration,
    /// If many guests may send this session, as with `JWT null`: the keyed digests of all cookies,
    /// one for each secret. They tell the guests apart.
    pub guest: Vec<u64>,
    /// In the claim of a request that has waited: its cookies, under each secret.
    pub cookies: Vec<CookieDigest>,
    /// In a report: the cookies that the response sets or deletes.
    pub set_cookies: Vec<CookieDigest>,
    /// The rule's `stranger_keys_max`, unless that is the default.
    pub stranger_keys_max: Option<u32>,
    /// Whether the rule has `outcomes.succeeded`.
    pub names_success: bool,
}

/// The keyed digests of a cookie's name and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CookieDigest {
    /// The digest of the name.
    pub name: u64,
    /// The digest of the value, or 0 if a response deletes the cookie.
    pub value: u64,
}
