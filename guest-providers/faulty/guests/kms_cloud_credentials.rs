//! Asks for the user's Google credentials.

keyhost_faulty_guests::kms_fault! {
    const AUTHENTICATION: &str = "google";
}
