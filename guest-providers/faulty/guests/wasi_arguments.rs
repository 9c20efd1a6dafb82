//! Reports the arguments and the working directory that WASI provides.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use wasip2::cli::environment::{get_arguments, initial_cwd};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        Err(Error::failure(format!(
            "found {:?} in {:?}",
            get_arguments(),
            initial_cwd()
        )))
    }
}
