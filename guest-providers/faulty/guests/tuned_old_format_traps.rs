//! Panics if the list in its first metadata format is empty.

keyhost_faulty_guests::tuned! {
    fn stored(metadata: &mut Value, _: &Value) {
        assert!(metadata["cost"].as_array().is_none_or(|cost| !cost.is_empty()));
    }
}
