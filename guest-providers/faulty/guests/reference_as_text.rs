//! Declares a key provider reference as a string.

use keyhost_faulty_guests::descriptor;
use keyhost_guest::Descriptor;

keyhost_faulty_guests::faulty! {
    fn describe() -> Descriptor {
        let mut descriptor = descriptor();
        descriptor.attributes[1].kind = keyhost_guest::AttributeType::String;
        descriptor
    }
}
