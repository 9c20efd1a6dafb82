//! Code shared by the faulty credentials helpers.

use keyhost_guest::Descriptor;

/// The descriptor that all the faulty credentials helpers share.
pub fn descriptor() -> Descriptor {
    Descriptor {
        id: "sample_helper".to_owned(),
        version: "1.0.0".to_owned(),
        attributes: Vec::new(),
    }
}

/// Exports a credentials helper with the given functions.
#[macro_export]
macro_rules! faulty_helper {
    ($($function:item)*) => {
        struct Faulty;

        impl ::keyhost_guest::Plugin for Faulty {
            type Attributes = $crate::Nothing;

            fn describe() -> ::keyhost_guest::Descriptor {
                $crate::helper::descriptor()
            }
        }

        impl ::keyhost_guest::CredentialsHelper for Faulty {
            $($function)*
        }

        ::keyhost_guest::export_credentials_helper!(Faulty);
    };
}
