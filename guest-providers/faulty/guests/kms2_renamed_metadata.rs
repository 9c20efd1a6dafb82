//! Round-trips its own metadata, but cannot read that of `kms2_no_fault`.

keyhost_faulty_guests::kms_v2_fault! {
    const STORED_FIELD: &str = "wrapped";
}
