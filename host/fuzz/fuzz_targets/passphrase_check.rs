#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| keyhost_fuzz::passphrase_check(data));
