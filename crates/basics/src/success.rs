//! Which HTTP statuses look like a success to a client. `FinalKind` says whether the payment really
//! succeeded.

/// Whether a client takes `status` for "done". A 303 leads to the receipt, but a 307 asks for the
/// request again.
#[must_use]
pub const fn is_success(status: u16) -> bool {
    status < 400 && status != 307 && status != 308
}
