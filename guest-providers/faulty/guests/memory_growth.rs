//! Allocates memory until allocation fails.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let mut buffers: Vec<Vec<u8>> = Vec::new();
        loop {
            buffers.push(std::hint::black_box(vec![1; 1 << 20]));
        }
    }
}
