//! Answers the external key providers of the generated `TF_ENCRYPTION`.

use std::path::{Path, PathBuf};

use keyhost_config::lookup;
use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use keyhost_secrets::threads::side_by_side;

use super::event::EventKind;
use super::protocol::{Call, Caller, Decryption, HexKey, Response, Role, failure};
use super::session::Session;
use super::sessions::Agent;
use crate::error::Result;
use crate::key_provider::cache::lock;
use crate::key_provider::metadata::StoredMetadata;
use crate::key_provider::output::{DecryptionKey, Output};
use crate::readers::Readers;
use crate::tofu::local_state;

/// How many sets of stored metadata are kept per module. `tofu` reads remote states in parallel.
const MAXIMUM_STORED: usize = 64;

impl Agent {
    /// Prepares the keys that `tofu` will request for the module in `directory`. Call this before
    /// starting `tofu`, which prints over prompts and kills a key provider after 60 seconds.
    ///
    /// # Errors
    /// If there is no key for new data, or this user could not decrypt that data.
    pub fn unlock(&self, directory: &Path) -> Result<()> {
        let caller = Caller::in_directory(directory);
        let session = self.nearest(&caller, self.options.lookup)?;
        let config = session.config();
        let new_keys = || {
            for name in [TargetName::State, TargetName::Plan] {
                if config.has_target(&name)
                    && let Some(address) = config.target(&name)?.methods[0].method.key_provider()
                {
                    encryption_key(&session, address)?;
                }
            }
            Ok(())
        };
        // A failure here is reported when `tofu` reads the state.
        let stored_key = || {
            let stored = local_state::metadata(directory, caller.workspace())?;
            let methods = config.target(&TargetName::State).ok()?.methods;
            let mut addresses = methods
                .iter()
                .filter_map(|named| named.method.key_provider());
            addresses.find_map(|address| self.stored_key_or_defer(&session, address, &stored))
        };
        let (local_key, result) = side_by_side(stored_key, new_keys);
        if result.is_ok() {
            unlock_identities(&session, local_key.is_some());
        }
        result
    }

    pub(super) fn provide(
        &self,
        session: &Session,
        caller: &Caller,
        call: &Call,
        stored: Option<StoredMetadata>,
    ) -> Result<Response> {
        self.remember(caller, call, stored.as_ref());
        let is_serving = self.serving.get().is_some();
        let decryption_key = |address: &Address, decryption| match (&stored, decryption) {
            (None, _) | (_, Decryption::Never) => Ok(None),
            (Some(stored), Decryption::Optional) if is_serving => {
                Ok(self.stored_key_or_defer(session, address, stored))
            }
            (Some(stored), _) => self
                .stored_key(session, address, stored)
                .map(|found| Some(found.key)),
        };
        // `tofu` requires an encryption key even from a provider that never encrypts.
        let unused = Secret::new(random::bytes(32).map_err(failure)?);
        let (encryption, decryption, metadata) = match &call.role {
            // This process lacks the variables of the stopped agent, so its key could differ.
            Role::Write {
                decryption: Decryption::Never,
                ..
            } if !is_serving => {
                return Err(failure("the agent has stopped"));
            }
            Role::Write { aad, decryption } => {
                let address = writer(session, &call.target, Some(aad))?;
                let (new, old) = side_by_side(
                    || encryption_key(session, &address),
                    || decryption_key(&address, *decryption),
                );
                let (old, new) = (old?, new?);
                if let (Some(stored), TargetName::State) = (&stored, &call.target)
                    && !matches!(decryption, Decryption::Never)
                {
                    self.warn_about_readers(caller, stored, &new.metadata);
                }
                self.emit(
                    caller,
                    &call.target,
                    EventKind::NewKey(new.metadata.clone()),
                );
                (new.keys.encryption_key, old, new.metadata)
            }
            // Without a server, this process cannot know the key that another one gave out.
            Role::Copy if is_serving => {
                let address = writer(session, &call.target, None)?;
                (unused, None, encryption_key(session, &address)?.metadata)
            }
            Role::Read { config, provider } if *config == session.identity => {
                let address = provider.parse().map_err(failure)?;
                (
                    unused,
                    decryption_key(&address, Decryption::Optional)?,
                    StoredMetadata::new(),
                )
            }
            // `tofu` skips an external method that has no decryption key.
            Role::Record => (unused.clone(), Some(unused), StoredMetadata::new()),
            _ => (unused, None, StoredMetadata::new()),
        };
        Ok(Response::KeyPair {
            encryption: HexKey::new(&encryption),
            decryption: decryption.as_ref().map(HexKey::new),
            metadata,
        })
    }

    /// Either the state or the checkout is out of date, and only the user knows which.
    fn warn_about_readers(&self, caller: &Caller, stored: &StoredMetadata, new: &StoredMetadata) {
        let changes = Readers::of(stored).changes(&Readers::of(new));
        if changes.is_empty() {
            return;
        }
        let directory = lookup::relative(caller.directory());
        let unit: PathBuf = directory
            .iter()
            .take_while(|part| *part != ".terragrunt-cache")
            .collect();
        let place = match unit.as_os_str().is_empty() {
            true => String::new(),
            false => format!(" of {}", shown_text::path(&unit)),
        };
        self.warn_once(&format!(
            "the next write changes who can read the state{place}\n  {}\nhelp: run `keyhost rekey` to apply this now; if it is unexpected, update your checkout first",
            changes.join("\n  ")
        ));
    }

    pub(super) fn remember(&self, caller: &Caller, call: &Call, stored: Option<&StoredMetadata>) {
        let stored =
            stored.filter(|stored| !(stored.is_empty() && matches!(call.role, Role::Copy)));
        self.record(caller, |activity| {
            if let Some(stored) = stored {
                self.emit(caller, &call.target, EventKind::Stored(stored.clone()));
                let entry = (call.target.clone(), stored.clone());
                activity.stored.retain(|other| *other != entry);
                activity.stored.insert(0, entry);
                activity.stored.truncate(MAXIMUM_STORED);
            }
        });
    }

    /// An error from a key provider would stop `tofu` from trying its fallbacks.
    fn stored_key_or_defer(
        &self,
        session: &Session,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Option<Secret> {
        match self.stored_key(session, address, stored) {
            Ok(found) => Some(found.key),
            Err(error) => {
                lock(&session.deferred).insert(address.clone(), (stored.clone(), error));
                None
            }
        }
    }

    pub(super) fn stored_key(
        &self,
        session: &Session,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        let deferred = lock(&session.deferred).remove(address);
        match (deferred, self.serving.get()) {
            (Some((metadata, error)), _) if metadata == *stored => Err(error),
            (_, Some(_)) => session.providers().shared_decryption_key(address, stored),
            (_, None) => session.providers().decryption_key(address, stored),
        }
    }
}

/// Unlocks the age identities of methods that only decrypt. Their data is not at hand yet, but
/// the round trip of a new key prompts in the same way and contacts no service.
fn unlock_identities(session: &Session, has_state_key: bool) {
    let config = session.config();
    let names = config.targets().filter(|name| match name {
        TargetName::State => !has_state_key,
        other => matches!(other, TargetName::Remote(_)),
    });
    for named in names
        .filter_map(|name| config.target(&name).ok())
        .flat_map(|target| target.methods)
    {
        if let Some(address) = named
            .method
            .key_provider()
            .filter(|address| address.kind() == "age")
        {
            // The method may never be needed. If it is, `tofu` reports the error.
            let _ = session.providers().session_key(address);
        }
    }
}

fn encryption_key(session: &Session, address: &Address) -> Result<Output> {
    let providers = session.providers();
    providers.confirmed(address, |address| providers.session_key(address))
}

/// The key provider that encrypts a target. All modules of a command share one `TF_ENCRYPTION`,
/// so they can differ in their keys but not in the cipher or its associated data.
fn writer(
    session: &Session,
    target: &TargetName,
    expected_aad: Option<&Vec<u8>>,
) -> Result<Address> {
    let target = session.config().target(&session.target_or_state(target))?;
    let named = &target.methods[0];
    match (&named.method, named.method.key_provider()) {
        (Method::AesGcm { aad, .. }, Some(address))
            if expected_aad.is_none_or(|expected| expected == aad) =>
        {
            Ok(address.clone())
        }
        _ => Err(failure(format!(
            "{} in {} differs in type or aad from the method that `keyhost exec` started with\nhelp: start `keyhost exec` in this module's directory and workspace",
            named.address,
            shown_text::path(session.path())
        ))),
    }
}
