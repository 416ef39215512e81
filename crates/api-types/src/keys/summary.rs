//! A key as lists show it, with the names that people see for its state and its cause.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::headline::Headline;
use super::proposed_change::ProposedChange;
use crate::Open;
use crate::time::StoreTime;

/// The state of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum KeyState {
    /// The request is running.
    InProgress,
    /// The gateway that ran the request stopped renewing its lease.
    Lost,
    /// The next retry runs.
    Retryable,
    /// The key has no attempts left. Retries are rejected until you release it.
    Exhausted,
    /// The outcome is unknown. Retries are rejected until you release or resolve the key.
    Held,
    /// The key has its final result. Retries get the stored response.
    Completed,
}

/// Why an attempt ended without a final result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Cause {
    /// The gateway stopped renewing its lease.
    GatewayLost,
    /// The service did not respond in time, or the connection to it ended.
    NoResponse,
    /// The service returned an error status that leaves the result open.
    ErrorStatus,
    /// The request did not reach the service.
    NotSent,
}

/// What people see instead of the state while a server asks the service about a key.
pub const ASKING_LABEL: &str = "Asking the service";

/// What people see instead of the state while a proposal for a key waits for a second operator.
pub const APPROVAL_LABEL: &str = "Needs approval";

/// What a release of a key without a label says.
const NO_LABEL_NOTE: &str = "Latchkey cannot check whether the client has sent this request again \
    with another key, because the key has no label.";

/// A key in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeySummary {
    /// The key's name in the store: SHA-256 of namespace, client and key, in hexadecimal.
    pub identity: String,
    /// The deployment's namespace.
    pub namespace: String,
    /// The rule of the first request with this key.
    pub rule: String,
    /// The client's name. Empty for anonymous clients.
    pub client: String,
    /// The key that the client sent. Empty once the key is completed, and if an order's request had none.
    pub key: String,
    /// Whether this is an order of a rule with `once_per`. The other fields then describe its current try.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_order: bool,
    /// Whether a search has found an order by the name of an earlier try. The other fields then describe that
    /// try, so a change with its `fence` is refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_earlier_try: bool,
    /// Your own number for the operation, from the rule's `label`. Empty if it has none.
    #[serde(default)]
    pub label: String,
    /// The `Idempotency-Key` that the service gets.
    pub upstream_key: String,
    /// Each header with a key that the service is known to have got. If there is none, search for `request_id`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sent_keys: Vec<SentKey>,
    /// For a session whose request's end nobody has seen: when its next request can run, in µs since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub frees_itself_at_us: Option<StoreTime>,
    /// Method and path of the request. Empty if the rule does not store them.
    pub request: String,
    /// The request's host, in lower case and without a port. Empty if it was not stored.
    #[serde(default)]
    pub host: String,
    /// The latest request's id in logs and traces. Empty if it has none.
    pub request_id: String,
    /// Whether it went through. An order's headline speaks for all of its tries.
    #[cfg_attr(feature = "openapi", schema(value_type = Headline))]
    pub headline: Open<Headline>,
    /// The state, which says what the next retry gets.
    #[cfg_attr(feature = "openapi", schema(value_type = KeyState))]
    pub state: Open<KeyState>,
    /// Why the last attempt ended without a result. None while it runs, after a release, and if the key is `closed`.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Cause>))]
    pub cause: Option<Open<Cause>>,
    /// Whether the key needs you: it is held, lost, exhausted, or running for too long. Never while `asking`.
    pub stuck: bool,
    /// Whether the key waits for the service's answer, and not for you. Its state is `held` or `lost`.
    #[serde(default)]
    pub asking: bool,
    /// Whether the service has confirmed that no attempt so far has taken effect, or ever will.
    #[serde(default)]
    pub closed: bool,
    /// Whether an operator has released the key, and its retry has not come yet.
    #[serde(default)]
    pub released: bool,
    /// Whether a retry must have the first request's credential. With a renewed token, it gets 422.
    #[serde(default)]
    pub compares_credential: bool,
    /// Whether the last attempt ran while its rule only observed. The service then got the client's own key.
    #[serde(default)]
    pub observed: bool,
    /// Whether the key needs a decision because its rule says `ask`, and this server has no address for the rule.
    #[serde(default)]
    pub ask_address_missing: bool,
    /// Whether the key's outcome is unknown, and this server has an address at which it can ask about it.
    #[serde(default)]
    pub has_ask_address: bool,
    /// Who has proposed a change that waits for a second operator. Lists have it for stuck keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposed_by: Option<String>,
    /// What they have proposed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposed_change: Option<ProposedChange>,
    /// The `id` of that proposal, or empty if none waits. Send it as `proposal` with a change. Missing if the rule
    /// needs no second person, or this response has not read the key's proposal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal_id: Option<String>,
    /// Whether the request may have run twice.
    pub suspected_duplicate: bool,
    /// The number of the latest attempt, from 1.
    pub attempt: u32,
    /// When the latest attempt began, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub attempt_at_us: StoreTime,
    /// Whether an attempt before the latest one may have had an effect.
    #[serde(default)]
    pub earlier_unknown: bool,
    /// Attempts that may have reached the service since the last release.
    pub sent: u32,
    /// The maximum of `sent`, not counting attempts that the service has closed. Further retries are rejected.
    pub attempts_max: u32,
    /// The gateway that runs the request, or was the last to do so.
    pub gateway: String,
    /// The last status that the service returned. None if it has not returned any.
    pub last_status: Option<u16>,
    /// When the key was first used, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub created_at_us: StoreTime,
    /// When the key last changed, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub changed_at_us: StoreTime,
    /// When the key expires, in µs since the Unix epoch. After that, a retry runs as a new request.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub expires_at_us: StoreTime,
    /// If you resolve the key, retries get your result for at least this long, in µs.
    #[serde(default)]
    pub resolved_retention_us: u64,
    /// The time left until the lease ends, in µs. None if no request is running.
    pub lease_left_us: Option<u64>,
    /// After a timeout: until when a gateway listens for the service's late answer, in µs since the
    /// Unix epoch. The service may still be working. None if no gateway listens.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub listening_until_us: Option<StoreTime>,
    /// Until when the service may still work on an attempt whose end nobody has seen, in µs since the Unix
    /// epoch. The doubt `still_working` ends then. None if there is no such attempt.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub may_run_until_us: Option<StoreTime>,
    /// A number that increases with every claim. Send it with a change, in `seen`.
    pub fence: u64,
    /// A number that increases with every change of the key, except renewals. Send it with a
    /// change, in `seen`.
    pub revision: u64,
}

/// The fewest digits by which an identity is found. An order number must not match one by chance.
pub const IDENTITY_DIGITS_MIN: usize = 8;

/// Whether `text` can be a key's identity: 64 hexadecimal digits.
#[must_use]
pub fn is_identity(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

// === impl KeyState ===

impl KeyState {
    /// The name that people see, in the dashboard and on the command line.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::InProgress => "Running",
            Self::Lost => "Gateway lost",
            Self::Retryable => "Waiting for retry",
            Self::Exhausted => "Out of attempts",
            Self::Held => "Needs decision",
            Self::Completed => "Completed",
        }
    }
}

// === impl Cause ===

impl Cause {
    /// The name that people see.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::GatewayLost => "Gateway lost",
            Self::NoResponse => "No full response",
            Self::ErrorStatus => "Error status",
            Self::NotSent => "Not sent",
        }
    }
}

/// A header with a key, as the service got it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SentKey {
    /// The header's name, such as `Idempotency-Key`.
    pub header: String,
    /// Its value.
    pub value: String,
}

// === impl KeySummary ===

impl KeySummary {
    /// What people call it: its label, the client's key, or else the start of its identity.
    #[must_use]
    pub fn name(&self) -> &str {
        let start = self.identity.get(..12).unwrap_or(&self.identity);
        let name = [&self.label, &self.key].into_iter().find(|name| !name.is_empty());
        name.map_or(start, String::as_str)
    }

    /// The name of its headline that people see.
    #[must_use]
    pub fn headline_label(&self) -> &'static str {
        self.headline.text(Headline::label)
    }

    /// What its headline means, in sentences. `None` if this version does not know the headline.
    #[must_use]
    pub fn headline_meaning(&self) -> Option<&'static str> {
        Some(self.headline.known()?.meaning(self.is_order))
    }

    /// The name of its state that people see. A proposal comes first, because it waits for a person.
    #[must_use]
    pub fn state_label(&self) -> &'static str {
        if self.proposed_by.is_some() {
            APPROVAL_LABEL
        } else if self.asking {
            ASKING_LABEL
        } else {
            self.state.text(KeyState::label)
        }
    }

    /// For example "anna has proposed to record the status 201". `None` if no proposal waits.
    #[must_use]
    pub fn proposal_text(&self) -> Option<String> {
        let (author, change) = (self.proposed_by.as_ref()?, self.proposed_change?);
        Some(format!("{author} has proposed to {}", change.phrase()))
    }

    /// Whether this is neither an order nor a session, which has no upstream key.
    #[must_use]
    pub const fn is_plain(&self) -> bool {
        !self.is_order && !self.upstream_key.is_empty()
    }

    /// The status with which the last attempt has failed. `None` if that attempt got no response,
    /// although `last_status` may then have that of an earlier one.
    #[must_use]
    pub fn error_status(&self) -> Option<u16> {
        if self.cause == Some(Cause::ErrorStatus.into()) { self.last_status } else { None }
    }

    /// Whether it is too early for a release, because the service may still be working.
    #[must_use]
    pub fn must_wait(&self) -> bool {
        self.may_run_until_us.is_some() || self.state == KeyState::InProgress
    }

    /// What Latchkey cannot check before a release of this key. An order needs no such check.
    #[must_use]
    pub fn release_note(&self) -> Option<&'static str> {
        let is_unchecked =
            self.label.is_empty() && !self.is_order && self.state != KeyState::Completed;
        is_unchecked.then_some(NO_LABEL_NOTE)
    }

    /// What happened to the last attempt, in a sentence.
    #[must_use]
    pub fn why(&self) -> Option<String> {
        if self.closed {
            return Some("The service confirmed that the request did not run.".to_owned());
        }

        let status = self.last_status.map_or_else(String::new, |status| format!(" {status}"));
        let cause = match self.cause? {
            Open::Known(cause) => cause,
            Open::Unknown(text) => return Some(format!("The cause is {text}.")),
        };

        Some(match cause {
            Cause::GatewayLost if self.gateway.is_empty() => {
                "The gateway stopped while the request was running.".to_owned()
            }
            Cause::GatewayLost => {
                format!("The gateway {} stopped while the request was running.", self.gateway)
            }
            Cause::NoResponse | Cause::ErrorStatus if self.observed => {
                "The request ran in observe mode, so your service got the client's own key. It got \
                 no clear answer, or the rule's `outcomes` have changed since."
                    .to_owned()
            }
            Cause::NoResponse if self.listening_until_us.is_some() => {
                "The request was sent, and no full response came in time.".to_owned()
            }
            Cause::NoResponse => {
                "The request was sent, but no full response came. The service may have stopped, or \
                 its response broke off, or had more than 32 MiB."
                    .to_owned()
            }
            Cause::ErrorStatus => {
                format!("The service returned{status} after it got the request.")
            }
            Cause::NotSent => "The request did not reach the service.".to_owned(),
        })
    }
}
