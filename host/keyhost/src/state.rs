//! Encrypts and decrypts states and plans as OpenTofu does. A target's primary method encrypts, and
//! decryption also tries its fallbacks.

pub use keyhost_keys::state::{Opened, Rotated, Sealed, StateEncryption};

pub mod indent {
    //! Indents a state's JSON.

    pub use keyhost_keys::state::indent::write_indented;
}

pub mod inspection {
    //! Reads what a state or plan shows without a key. It is untrusted, so sanitize it before display.

    pub use keyhost_keys::state::inspection::{Entry, EnvelopeFacts, Inspection, Parameters};
}
