//! `cargo xtask fuzz parts`

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| latchkey_fuzz::parts::run(data));
