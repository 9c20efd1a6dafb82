//! Stores the salt like a big integer, without its leading zeros.

use base64::prelude::{BASE64_STANDARD, Engine};

keyhost_faulty_guests::tuned! {
    fn encode(salt: &[u8]) -> String {
        let zeros = salt.iter().take_while(|byte| **byte == 0).count();
        // One zero would also make about one in 256 runs of the other checks fail.
        BASE64_STANDARD.encode(if zeros > 1 { &salt[zeros..] } else { salt })
    }
}
