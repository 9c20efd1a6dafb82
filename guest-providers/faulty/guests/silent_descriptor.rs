//! Traps in `describe`.

use keyhost_faulty_guests::descriptor;
use keyhost_guest::Descriptor;

keyhost_faulty_guests::faulty! {
    fn describe() -> Descriptor {
        panic!("{}", descriptor().id)
    }
}
