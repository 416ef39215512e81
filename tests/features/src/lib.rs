//! Libraries that only tests use switch on features of libraries that the server uses too. Without these features,
//! the test of `cargo install` would compile most libraries again. So it installs the server with `as-tested`, which
//! adds this crate. A test in `tests/tests/release/git/` says when the list in `Cargo.toml` lacks something.
