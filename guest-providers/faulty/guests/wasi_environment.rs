//! Reports the environment variables that WASI provides.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use wasip2::cli::environment::get_environment;

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        Err(Error::failure(format!("found {:?}", get_environment())))
    }
}
