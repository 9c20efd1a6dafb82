//! Prints through WASI in an infinite loop.

use keyhost_faulty_guests::{Answer, Sample};
use wasip2::cli::stdout;

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let out = stdout::get_stdout();
        loop {
            let _ = out.blocking_write_and_flush(&[b'x'; 4096]);
        }
    }
}
