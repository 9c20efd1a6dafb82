//! Has an empty version in its descriptor.

use keyhost_faulty_guests::descriptor;
use keyhost_guest::Descriptor;

keyhost_faulty_guests::faulty! {
    fn describe() -> Descriptor {
        let mut descriptor = descriptor();
        descriptor.version.clear();
        descriptor
    }
}
