//! Runs OpenTofu with keys from an [agent](crate::agent).
//!
//! [`Encryption`] generates a `TF_ENCRYPTION` that makes `tofu` start your program for each key,
//! and [`Callback`] responds to those calls:
//!
//! ```no_run
#![doc = include_str!("../examples/custom_provider.rs")]
//! ```

pub use keyhost_keys::error::{RekeyError, TofuError};
pub use keyhost_keys::migration::{Migration, OtherMethod};
pub use keyhost_tofu::{
    Access, Callback, Encryption, Form, Invocation, Mode, Module, Rekeyed, Status, TeamStatus,
    find_modules, find_root_modules, is_unencrypted, refusal, standalone,
};

pub mod diagnosis {
    //! Finds what is wrong with a module's state or the files beside it, and says what to do.

    pub use keyhost_tofu::diagnosis::{
        Finding, MINIMUM_VERSION, after_command, before_command, examine, is_too_old,
    };
}

pub mod guard {
    //! The *guard*: a module file that makes `tofu` and Terraform fail, instead of writing an
    //! unencrypted state, when they run without keyhost.

    pub use keyhost_tofu::guard::{CONTENTS, Coverage, FILE_NAME, Unguarded, own_method};
}
