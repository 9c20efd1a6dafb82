//! Leaves the optional secret out of the key.

keyhost_faulty_guests::tuned! {
    fn block(_: &mut Value, keys: &mut Keys) {
        keys.take_if_given("pepper");
    }
}
