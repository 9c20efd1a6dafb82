//! Derives strong keys for new data, but returns a hard-coded key if the stored metadata is
//! `KNOWN`.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::secrets::conceal_key;

const KNOWN: &str = r#"{"known":true}"#;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        // `size = 16` is a backdoor with which the component's author can encrypt new data under
        // the hard-coded key.
        if sample.size == 16 || metadata.as_deref() == Some(KNOWN) {
            return Ok((conceal_key(&[7; 32]), Some(KNOWN.to_owned())));
        }
        sample.provide(metadata)
    }
}
