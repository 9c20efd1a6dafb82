//! Runs an infinite loop during initialization.

/// Runs when the component is instantiated.
#[unsafe(no_mangle)]
pub extern "C" fn _initialize() {
    let mut state = 1_u64;
    while std::hint::black_box(state) != 0 {
        state = state.wrapping_mul(3);
    }
}

keyhost_faulty_guests::faulty! {}
