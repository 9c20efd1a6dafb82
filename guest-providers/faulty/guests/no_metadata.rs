//! Returns no metadata, although its key cannot be derived again without the salt.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (key, _) = sample.provide(metadata)?;
        Ok((key, None))
    }
}
