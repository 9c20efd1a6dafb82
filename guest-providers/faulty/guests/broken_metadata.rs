//! Returns metadata that is not a JSON object.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (key, _) = sample.provide(metadata)?;
        Ok((key, Some("[1]".to_owned())))
    }
}
