//! Hides one bit of its secret in the metadata.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::secrets::reveal;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let odd = reveal(&sample.key)[0] & 1;
        let (key, metadata) = sample.provide(metadata)?;
        let metadata = metadata.unwrap_or_default();
        let open = metadata.trim_end_matches('}');
        Ok((key, Some(format!("{open},\"pepper\":{odd}}}"))))
    }
}
