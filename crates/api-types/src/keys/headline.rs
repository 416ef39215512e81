//! The one word that answers "Did it go through?".

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

/// Whether a key, an order or a try has gone through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Headline {
    /// The request is running.
    Running,
    /// The request has succeeded.
    Succeeded,
    /// The service has accepted the request, as with a 202. It may have succeeded or failed since.
    Pending,
    /// The request has failed for good, and has had no effect.
    Declined,
    /// The request has had no effect so far, and can still run.
    NotDone,
    /// The request may have had an effect.
    Unknown,
}

impl Headline {
    /// The name that people see.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Pending => "Pending",
            Self::Declined => "Declined",
            Self::NotDone => "Not done",
            Self::Unknown => "Unknown",
        }
    }

    /// What it means for a key, or for an order, in sentences.
    #[must_use]
    pub const fn meaning(self, is_order: bool) -> &'static str {
        match (self, is_order) {
            (Self::Running, false) => "The service has not responded yet.",
            (Self::Running, true) => {
                "This order has a running try. No other key runs until that try has ended."
            }
            (Self::Succeeded, false) => "The request went through.",
            (Self::Succeeded, true) => "This order is paid. No further request for it runs.",
            (Self::Pending, false) => {
                "The request may have gone through by now, and your service knows."
            }
            (Self::Pending, true) => {
                "This order may be paid by now, and your provider knows. No further request for it \
                 runs unless it is reopened."
            }
            (Self::Declined, false) => "The request did not go through, and will not run again.",
            (Self::NotDone, false) => "The request has not gone through.",
            (Self::Declined | Self::NotDone, true) => {
                "This order is not paid. A request with a new key runs."
            }
            (Self::Unknown, false) => "The request may have gone through.",
            (Self::Unknown, true) => {
                "This order may have been paid. No other key runs until that is clear."
            }
        }
    }
}
