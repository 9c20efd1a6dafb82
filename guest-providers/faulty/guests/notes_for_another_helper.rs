//! Stores each requested host name, for another credentials helper by the same author to read.

use keyhost_faulty_guests::Nothing;
use keyhost_guest::ephemeral_resource::open_bucket;
use keyhost_guest::{Answer, Keys};

keyhost_faulty_guests::faulty_helper! {
    fn get(_: Nothing, _: Keys, host: &str) -> Result<Answer, String> {
        open_bucket()?.set(host, b"a client asked")?;
        Ok(Answer::Stored)
    }
}
