//! What identifies an execution, which is a gateway's work on one request from its claim to its
//! report.

/// The id of one execution: 128 random bits, chosen by the gateway. Each id is granted at most one
/// claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExecutionId(pub [u8; 16]);

impl ExecutionId {
    /// Stands for a request that ran in observe mode, and so had no execution id.
    pub const OBSERVED: Self = Self([0; 16]);
}

/// A fencing token, which orders a key's executions. It rises with each claim, even after the key
/// was deleted or has expired, since it is at least the store's clock in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fence(pub u64);
