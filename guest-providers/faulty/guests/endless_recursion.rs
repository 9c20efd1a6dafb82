//! Recurses infinitely.

use keyhost_faulty_guests::{Answer, Sample};

#[allow(unconditional_recursion)]
fn recurse(depth: u64) -> u64 {
    std::hint::black_box(recurse(std::hint::black_box(depth) + 1)) + 1
}

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        Err(keyhost_guest::Error::failure(recurse(0)))
    }
}
