//! `cargo xtask fuzz parts`

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| latchparts_fuzz::parts::run(data));
