//! Declares a default value of several megabytes.

use keyhost_faulty_guests::descriptor;
use keyhost_guest::AttributeType;
use keyhost_guest::Descriptor;

keyhost_faulty_guests::faulty! {
    fn describe() -> Descriptor {
        let mut descriptor = descriptor();
        let attribute = &mut descriptor.attributes[2];
        attribute.kind = AttributeType::ListOfString;
        attribute.default = Some(format!("[{}\"\"]", "\"\",".repeat(3 << 20)));
        descriptor
    }
}
