//! Traps in `provide`, with a failed `expect`.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        unwrap_nothing(std::hint::black_box(None))
    }
}

#[inline(never)]
fn unwrap_nothing(nothing: Option<keyhost_guest::Key>) -> Answer {
    Ok((nothing.expect("nothing is something"), None))
}
