//! Returns metadata that is nested too deeply.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (key, metadata) = sample.provide(metadata)?;
        let text = format!(",\"a\":{}{}}}", "[".repeat(40), "]".repeat(40));
        Ok((key, metadata.map(|metadata| metadata.replace('}', &text))))
    }
}
