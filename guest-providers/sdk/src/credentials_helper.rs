//! The API for credentials helpers.

use crate::plugin::read;
use crate::{Adapter, Key, Keys, Plugin};

pub use crate::bindings::credentials_helper::exports::keyhost::plugin::credentials_helper as exported;
pub use exported::Answer;

/// Selects the token that a client receives for a host. Host names arrive in normalized form.
pub trait CredentialsHelper: Plugin {
    /// Selects the token for a host.
    ///
    /// # Errors
    /// If the lookup fails.
    fn get(attributes: Self::Attributes, keys: Keys, host: &str) -> Result<Answer, String>;

    /// Decides whether a client may store or delete a host's token. The default allows both.
    ///
    /// # Errors
    /// The reason for refusing, which is shown to the user.
    fn may_change(_: Self::Attributes, _host: &str) -> Result<(), String> {
        Ok(())
    }
}

impl<H: CredentialsHelper> exported::Guest for Adapter<H> {
    fn get(attributes: String, keys: Vec<(String, Key)>, host: String) -> Result<Answer, String> {
        crate::log_panics();
        H::get(read(&attributes)?, Keys(keys), &host)
    }

    fn may_store(attributes: String, host: String) -> Result<(), String> {
        crate::log_panics();
        H::may_change(read(&attributes)?, &host)
    }

    fn may_forget(attributes: String, host: String) -> Result<(), String> {
        Self::may_store(attributes, host)
    }
}

/// Exports a type that implements [`CredentialsHelper`] as this component's
/// credentials helper.
#[macro_export]
macro_rules! export_credentials_helper {
    ($helper:ty) => {
        type Exported = $crate::Adapter<$helper>;
        $crate::bindings::plugin::export!(Exported with_types_in $crate::bindings::plugin);
        $crate::bindings::credentials_helper::export!(
            Exported with_types_in $crate::bindings::credentials_helper
        );
    };
}
