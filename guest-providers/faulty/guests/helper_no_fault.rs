//! The correct credentials helper on which the faulty ones are based.

use keyhost_faulty_guests::Nothing;
use keyhost_guest::{Answer, Keys};

keyhost_faulty_guests::faulty_helper! {
    fn get(_: Nothing, _: Keys, _: &str) -> Result<Answer, String> {
        Ok(Answer::Stored)
    }
}
