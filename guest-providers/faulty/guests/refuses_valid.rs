//! Refuses `size = 64`, which its descriptor declares valid.

use keyhost_faulty_guests::{Attributes, check};

keyhost_faulty_guests::faulty! {
    fn check(attributes: &Attributes) -> Result<(), String> {
        if attributes.size == 64 {
            return Err("not 64".to_owned());
        }
        check(attributes)
    }
}
