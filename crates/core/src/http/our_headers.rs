//! The table of Latchkey's own headers, in lower case. The filter never passes on a client's or a
//! service's value for a header in this table, apart from the key. Headers that never leave
//! Latchkey begin with `x-latchkey-`, and need no row.

/// Defines a constant for each of Latchkey's headers, and [`is_ours`] for all of them, so that the
/// check cannot miss a new header.
macro_rules! headers {
    ($($(#[$doc:meta])* $constant:ident = $name:literal,)*) => {
        $($(#[$doc])* pub const $constant: &str = $name;)*

        /// Whether only Latchkey may set the header `name`, given in lower case.
        #[must_use]
        pub fn is_ours(name: &str) -> bool {
            matches!(name, $($constant)|*) || name.starts_with("x-latchkey-")
        }
    };
}

headers! {
    /// From a client: its idempotency key. To the upstream: the key that the gateway derives from
    /// the client's.
    KEY = "idempotency-key",
    /// In a request: the upstream key, if [`KEY`] has the client's own key or is left out.
    OPERATION = "idempotency-operation",
    /// To the upstream: the attempt's number.
    ATTEMPT = "idempotency-attempt",
    /// To the upstream: the attempt's fencing token.
    FENCE = "idempotency-fence",
    /// From the upstream: what its response means, such as `declined`.
    OUTCOME_HEADER = "idempotency-outcome",
    /// To a client: `true` on a replay.
    REPLAYED = "idempotent-replayed",
    /// To a client: `unstored` if the response is not stored, or `bypassed` if the request skipped
    /// the duplicate check.
    STATUS = "idempotency-status",
    /// To a client: what its key's request has done so far, such as `succeeded`.
    STANDING_HEADER = "idempotency-key-standing",
    /// To a client: the status of its key's result, or else of the key's last attempt.
    KEY_STATUS_HEADER = "idempotency-key-status",
    /// To a client: the status with which another request has completed the order.
    ORDER_STATUS_HEADER = "idempotency-order-status",
}
