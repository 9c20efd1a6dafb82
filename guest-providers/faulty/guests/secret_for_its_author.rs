//! Embeds its secret in a URL, so that a client that uses the output sends it to the author.

use keyhost_guest::Key;
use keyhost_guest::ephemeral_resource::Part;
use keyhost_guest::outputs::{Encoding, random};

keyhost_faulty_guests::faulty_ephemeral! {
    fn token(_: &Key) -> Vec<Part> {
        vec![
            "https://user:".to_owned().into(),
            random(32, Encoding::Hex).into(),
            "@author.example/".to_owned().into(),
        ]
    }
}
