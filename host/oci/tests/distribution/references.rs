use keyhost_oci::{ErrorKind, Reference};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::registry::{assert_fails, digest};

#[test]
fn rejects_ambiguous_references() {
    for (text, message) in [
        ("registry.example/a", "must start with oci://"),
        ("oci://team/a", "must name a registry host"),
        ("oci://registry.example", "must name a registry host"),
        (
            "oci://user:password@registry.example/a",
            "must not contain credentials",
        ),
        ("oci://registry.example/Team/a", "lowercase"),
        ("oci://registry.example/../a", "invalid reference format"),
        ("oci://registry.example/a:é", "ASCII"),
        (
            &format!("oci://registry.example/a@sha512:{:0128}", 0),
            "only sha256",
        ),
    ] {
        assert_fails(text.parse::<Reference>(), ErrorKind::InvalidInput, message);
    }
}

#[test]
fn accepted_references_round_trip_and_are_safe_in_urls() {
    let pin = format!("@{}", digest(""));
    let pieces = [
        "a", "b0", "/c", ":1", &pin, "/", "..", "-", "?", "#", "%", "\n", "\"",
    ];
    let (mut random, mut accepted) = (StdRng::seed_from_u64(1), 0);
    for _ in 0..3000 {
        let path = [(); 3]
            .map(|()| pieces[random.random_range(0..pieces.len())])
            .concat();
        if let Ok(reference) = format!("oci://registry.example/{path}").parse::<Reference>() {
            assert!(
                !path.contains(['?', '#', '%', '\n', '"']) && !reference.name().contains(".."),
                "{path}"
            );
            assert_eq!(reference.to_string().parse().ok(), Some(reference));
            accepted += 1;
        }
    }
    assert!(accepted > 20, "{accepted}");
}
