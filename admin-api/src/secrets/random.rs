//! Random bytes, for secrets and ids.

use latchkey_core::hex;

/// Random bytes.
///
/// # Panics
/// If the system has no random numbers. Tokens would not be safe without them.
pub(crate) fn random<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    if let Err(error) = getrandom::fill(&mut bytes) {
        panic!("the system has no random numbers: {error}");
    }
    bytes
}

/// The same, in hexadecimal.
pub(crate) fn random_hex<const BYTES: usize>() -> String {
    hex::encode(&random::<BYTES>())
}
