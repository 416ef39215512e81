//! The names of what operators do. The audit log uses them, and so do proposals: changes that wait
//! for a second operator's approval.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

/// The actions in the audit log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Action {
    /// A key was released.
    Release,
    /// A key was resolved.
    Resolve,
    /// A key was deleted.
    Forget,
    /// A stuck key was kept longer.
    Keep,
    /// A key expired, although its request may have had an effect and nobody had decided it.
    Expire,
    /// A stored body was read.
    SeeBody,
    /// A token was created.
    CreateToken,
    /// A token was revoked.
    RevokeToken,
    /// A user signed in to the dashboard.
    SignIn,
    /// A user signed out of the dashboard.
    SignOut,
    /// A loss of data in the store was acknowledged.
    AcknowledgeLoss,
    /// Entries of the audit log that no signed link covered were accepted.
    AcceptAudit,
    /// A backup was restored.
    Restore,
    /// A settlement from a file was started, stopped, continued or deleted.
    Settle,
    /// A retry budget was raised for a while.
    RaiseBudget,
    /// A link to a client's report was created.
    ShareReport,
    /// An operator ended a user's session.
    EndSession,
    /// The tokens were confirmed after a loss of data.
    ConfirmTokens,
    /// The author of a proposal withdrew it.
    WithdrawProposal,
    /// Another operator declined a proposal.
    DeclineProposal,
    /// A link to a client's report was revoked.
    RevokeReportLink,
    /// A request that may have run twice was marked as checked.
    CheckDuplicate,
    /// A change of many selected keys in the background was started, stopped, continued or deleted.
    ChangeSelection,
    /// An order was reopened, because its payment has failed after its answer.
    Reopen,
}
