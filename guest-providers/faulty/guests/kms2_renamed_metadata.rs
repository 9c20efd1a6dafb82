//! Can read its own metadata but not that of `kms2_no_fault`, because it renames a field.

keyhost_faulty_guests::kms_v2_fault! {
    const STORED_FIELD: &str = "wrapped";
}
