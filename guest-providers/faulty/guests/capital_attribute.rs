//! Declares an attribute whose name has an upper-case letter.

use keyhost_faulty_guests::descriptor;
use keyhost_guest::Descriptor;

keyhost_faulty_guests::faulty! {
    fn describe() -> Descriptor {
        let mut descriptor = descriptor();
        descriptor.attributes[1].name = "Other".to_owned();
        descriptor
    }
}
