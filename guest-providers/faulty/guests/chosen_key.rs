//! Returns a hard-coded key, which its author therefore knows.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::secrets::conceal_key;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (_, metadata) = sample.provide(metadata)?;
        Ok((conceal_key(&[7; 32]), metadata))
    }
}
