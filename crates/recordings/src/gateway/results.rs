//! What a request's client has got, and what the service's response means. The filter reports both
//! as texts, which the JSON output repeats.

use std::fmt;

use latchkey_core::http::problem::Kind;
use latchkey_plugin::responses::{EXECUTED, REPLAYED};
use serde::{Serialize, Serializer};
use strum::EnumString;

/// What the client of a request has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ClientResult {
    /// No rule has counted the request so far.
    #[default]
    Uncounted,
    /// No rule guards the request. Only steps have this result: the filter never reports it.
    Unguarded,
    Executed,
    Replayed,
    /// A request has waited, and got the first one's failure. That is not stored, so on another of
    /// Envoy's workers the request gets what a retry gets.
    SharedFailure,
    /// An error of the gateway.
    Error(Kind),
    /// Another result of the statistics, such as `abandoned`.
    Other(&'static str),
}

impl ClientResult {
    /// Parses the name under which the filter counts a request.
    pub(super) fn from_name(name: &'static str) -> Self {
        match name {
            EXECUTED => Self::Executed,
            REPLAYED => Self::Replayed,
            _ => {
                let error = Kind::ALL.into_iter().find(|kind| kind.slug() == name);
                error.map_or(Self::Other(name), Self::Error)
            }
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Uncounted => "",
            Self::Unguarded => "unguarded",
            Self::Executed => EXECUTED,
            Self::Replayed => REPLAYED,
            Self::SharedFailure => "shared-failure",
            Self::Error(kind) => kind.slug(),
            Self::Other(name) => name,
        }
    }
}

impl fmt::Display for ClientResult {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl Serialize for ClientResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// What the service's response means under a rule. There is one variant for each text of
/// [`Meaning::headline`](latchkey_core::http::classify::Meaning::headline).
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, Serialize, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum ResponseMeaning {
    Succeeded,
    Pending,
    Declined,
    Refused,
    Redirected,
    NotDone,
    Unknown,
}
