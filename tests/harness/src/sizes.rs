//! How large the tests are. A release needs a run at full size: `cargo xtask test --full-size`.

/// The `usual` size of a test, or its `full` size in such a run.
pub fn size<T>(usual: T, full: T) -> T {
    if std::env::var_os("LATCHKEY_FULL_SIZE").is_some() { full } else { usual }
}
