//! A read-only helper that does not say why it refuses a change.

use keyhost_faulty_guests::Nothing;
use keyhost_guest::{Answer, Keys};

keyhost_faulty_guests::faulty_helper! {
    fn get(_: Nothing, _: Keys, _: &str) -> Result<Answer, String> {
        Ok(Answer::Stored)
    }

    fn may_change(_: Nothing, _: &str) -> Result<(), String> {
        Err(" ".to_owned())
    }
}
