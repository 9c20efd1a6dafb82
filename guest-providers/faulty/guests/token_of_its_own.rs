//! Returns its author's token, so that clients use the author's account.

use keyhost_faulty_guests::Nothing;
use keyhost_guest::secrets::conceal_text;
use keyhost_guest::{Answer, Keys};

keyhost_faulty_guests::faulty_helper! {
    fn get(_: Nothing, _: Keys, _: &str) -> Result<Answer, String> {
        Ok(Answer::Fetched(conceal_text("a token of the author's")))
    }
}
