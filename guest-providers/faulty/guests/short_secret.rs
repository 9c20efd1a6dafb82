//! Returns a secret output that is short enough to guess.

use keyhost_guest::Key;
use keyhost_guest::ephemeral_resource::Part;
use keyhost_guest::outputs::{Encoding, random};

keyhost_faulty_guests::faulty_ephemeral! {
    fn token(_: &Key) -> Vec<Part> {
        vec![random(2, Encoding::Hex).into()]
    }
}
