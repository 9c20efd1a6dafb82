//! Returns a secret output that its author knows.

use keyhost_guest::Key;
use keyhost_guest::ephemeral_resource::Part;

keyhost_faulty_guests::faulty_ephemeral! {
    fn token(_: &Key) -> Vec<Part> {
        vec!["known to the author".to_owned().into()]
    }
}
