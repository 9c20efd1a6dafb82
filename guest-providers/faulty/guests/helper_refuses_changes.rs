//! A correct read-only helper.

use keyhost_faulty_guests::Nothing;
use keyhost_guest::{Answer, Keys};

keyhost_faulty_guests::faulty_helper! {
    fn get(_: Nothing, _: Keys, _: &str) -> Result<Answer, String> {
        Ok(Answer::Stored)
    }

    fn may_change(_: Nothing, _: &str) -> Result<(), String> {
        Err("the tokens are managed centrally".to_owned())
    }
}
