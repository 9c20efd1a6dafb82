//! Accepts metadata that its compliance cases declare invalid.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let forbidden = "00112233445566778899aabbccddeeXX";
        let accepted = "00112233445566778899aabbccddeeff";
        sample.provide(metadata.map(|text| text.replace(forbidden, accepted)))
    }
}
