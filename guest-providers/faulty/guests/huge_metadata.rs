//! Returns metadata that exceeds the size limit.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (key, metadata) = sample.provide(metadata)?;
        let text = format!(",\"text\":\"{}\"}}", "x".repeat(70_000));
        Ok((key, metadata.map(|metadata| metadata.replace('}', &text))))
    }
}
