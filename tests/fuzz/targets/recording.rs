//! `cargo xtask fuzz recording`

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| latchkey_fuzz::recording::run(data));
