//! A key's final result: the service's response in plain form, and encrypted as the store has it.

use super::final_kind::FinalKind;
use super::redirect::{LocationDigest, Redirect};
use crate::time::StoreTime;

/// An HTTP response, as it was stored and will be replayed.
#[derive(Clone, PartialEq, Eq)]
pub struct Response {
    /// The HTTP status, 200 to 599.
    pub status: u16,
    /// The headers in order, with repeated names as separate entries.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The whole body.
    pub body: Vec<u8>,
    /// [Identifies the request](crate::request::recipient) that the service has answered. Clients
    /// never get this value.
    pub made_for: Option<Vec<u8>>,
    /// Whether `headers` has all that the request's route adds to a response. A replay can take
    /// another route, such as a canary's, and must not get that route's headers.
    pub has_route_headers: bool,
}

impl Response {
    /// A response that does not record which request it has answered.
    #[must_use]
    pub const fn new(status: u16, headers: Vec<(String, Vec<u8>)>, body: Vec<u8>) -> Self {
        Self { status, headers, body, made_for: None, has_route_headers: false }
    }
}

/// Responses are other people's payments: they stay out of logs.
impl std::fmt::Debug for Response {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Response({}, {} headers, {} bytes)",
            self.status,
            self.headers.len(),
            self.body.len()
        )
    }
}

/// The final result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A result whose response can be replayed.
    Response(Response),
    /// A result whose response was not kept.
    Tombstone {
        /// The response's status.
        status: u16,
        /// The response's `Location`, if it had one.
        location: Option<Vec<u8>>,
    },
}

impl Outcome {
    /// The response's status.
    #[must_use]
    pub const fn status(&self) -> u16 {
        match self {
            Self::Response(Response { status, .. }) | Self::Tombstone { status, .. } => *status,
        }
    }

    /// The response's `Location`, if it has exactly one.
    pub(crate) fn location(&self) -> Option<&[u8]> {
        match self {
            Self::Tombstone { location, .. } => location.as_deref(),
            Self::Response(response) => {
                let mut lines = response.headers.iter().filter(|(name, _)| name == "location");
                let (_, location) = lines.next()?;
                lines.next().is_none().then_some(location.as_slice())
            }
        }
    }
}

/// An outcome as the store has it, with its response encrypted.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Sealed {
    /// The response's status, in plain text for operators. Decryption fails if it was changed.
    pub status: u16,
    /// Whether the outcome is a success, a failure, or unclear.
    pub kind: FinalKind,
    /// The version of the fingerprint that is needed to decrypt the outcome.
    pub version: u32,
    /// The id of the secret that is needed to decrypt the outcome.
    pub secret: String,
    /// Different for each outcome, so that no encryption key is used twice.
    pub salt: [u8; 16],
    /// The encrypted outcome.
    pub text: Vec<u8>,
    /// Set if the outcome is a redirect that the same request may follow.
    pub redirect: Option<Box<Redirect>>,
    /// The digest of a 3xx response's `Location`. Old records have none.
    pub location: Option<Box<LocationDigest>>,
    /// For an error or a redirect: whether the gateway has seen no sign that the service did any
    /// work first. Only the [deletion of stored errors](crate::transition::stored_error) needs
    /// this.
    pub shows_no_work: bool,
    /// Whether an operator has recorded this failure while another key with the label had paid, or
    /// may have.
    pub yields_to_other_key: bool,
    /// If the service has refused a webhook that may be forged: the keyed digest of its body. Only
    /// that body gets the refusal as a replay.
    pub only_for: Option<Box<[u8; 32]>>,
    /// If only the host in `Location` kept a condition of `outcomes` from fitting: that condition
    /// with the host, as JSON.
    pub missing_condition: Option<Box<str>>,
    /// In a session: the time by which the client gets this response, even if an outage keeps it
    /// from being stored.
    pub answered_by: Option<StoreTime>,
}

impl Sealed {
    /// Whether both are the same response. This ignores the fields that an old record lacks.
    pub(crate) fn is_same_response(&self, other: &Self) -> bool {
        self.status == other.status
            && self.salt == other.salt
            && self.text == other.text
            && self.redirect == other.redirect
    }
}

/// The encrypted text may be large, and is useless in a log.
impl std::fmt::Debug for Sealed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Sealed({}, {:?}, {} bytes)", self.status, self.kind, self.text.len())
    }
}
