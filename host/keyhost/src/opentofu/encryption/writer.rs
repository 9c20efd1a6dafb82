//! Turns one target into key providers and methods that call the *agent*, which serves the keys.
//!
//! Each `external` provider or method starts keyhost with a [`Role`], such as `Write`. In outline,
//! a `state` target with one fallback becomes:
//!
//! ```text
//! method    aes_gcm   keys = [Write, Copy, ...][0]    encrypts with the primary method's key
//! fallback  aes_gcm   keys = Read                     decrypts with the configured fallback's key
//! fallback  external  keys = [Record, ...][0]         has the agent try every other allowed key
//! ```
//!
//! `tofu` stores each key provider's metadata under a name, its *metadata key*, and gives a
//! provider only what is stored under that name. A target can use each metadata key once. So `Copy`
//! providers store the metadata under further names, and `Record` providers pass the agent whatever
//! is stored under the remaining ones. `tofu` runs every provider in such a list, but uses the
//! first one's key.
//!
//! `tofu` requires an encryption key from every provider, but only `Write` returns one that can be
//! recovered. The others return random bytes. So **a target's first method must use `Write`, or
//! refuse to encrypt**, unless it is not keyhost's. That holds even for a remote state, because
//! most backends create a missing state when a data source opens it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use hcl::{Expression, Object};
use keyhost_config::target::TargetName;
use keyhost_policy::descriptor::METADATA_ALIAS_ATTRIBUTE;
use keyhost_secrets::message::message;

use super::blocks::{self, BUILT_IN, Blocks, first_of};
use super::targets::{AesGcm, REMOTE_DEFAULT, Target, TofuMethod};
use super::{Access, Encryption};
use crate::error::{Result, failure};
use crate::keys::external_key_provider::names::{self, COMMON_KEY};
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::{Migration, OtherMethod};
use crate::opentofu::agent::Agent;
use crate::opentofu::agent::invocation::Invocation;
use crate::opentofu::agent::protocol::{
    Call, Callback, Decryption, Keys, NewPlans, Plaintext, RemoteDefault, Role,
};
use crate::opentofu::state_resolution::loader::Loaded;

/// The name of a *probe*: a target for a data source that no module has. `tofu` requests its key at
/// startup anyway, which lets the agent check a command that needs no other key from it.
const PROBE: &str = "keyhost_probe";

pub(super) struct Writer<'a> {
    pub(super) encryption: &'a Encryption,
    pub(super) access: Access,
    pub(super) invocation: &'a Invocation,
    pub(super) agent: &'a Agent,
    /// The configuration from which the targets come.
    pub(super) loaded: &'a Loaded,
    pub(super) providers: &'a KeyProviders<'a>,
    /// The metadata keys under which keyhost may have written the data: one for each method's name,
    /// and [`COMMON_KEY`], which is the same for every configuration.
    pub(super) known_keys: BTreeSet<String>,
    /// The metadata keys under which the modules' own `encryption` blocks read their states.
    pub(super) own_keys: &'a BTreeSet<String>,
    /// The data sources that only other configurations name.
    pub(super) other_sources: &'a BTreeSet<String>,
    /// The unencrypted data that the targets allow. Every call reports it to the agent.
    pub(super) plaintext: Plaintext,
    /// The keys that the agent tries when it decrypts.
    pub(super) keys: Keys,
    pub(super) blocks: Blocks,
    /// The `Record` providers that all remote states share, by their metadata keys.
    pub(super) shared_recorders: BTreeMap<String, Expression>,
}

/// Who provides a target's fallbacks. `tofu` merges `TF_ENCRYPTION` over the module's own
/// `encryption` block, so a generated fallback replaces the module's.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fallbacks {
    /// The configured ones, followed by the agent's method.
    Generated,
    /// keyhost generates none, so that the module's own stay in effect.
    OfModule,
}

/// The metadata keys of one target.
struct MetadataKeys {
    /// Those that no provider has taken yet. Each that remains gets a `Record` provider.
    free: BTreeSet<String>,
    /// The free ones that should get a `Copy` provider.
    copies: BTreeSet<String>,
}

impl Writer<'_> {
    /// Adds a target. `module_has_fallback` refers to the module's own block for that target.
    pub(super) fn target(
        &mut self,
        target: &Target,
        migration: &Migration,
        module_has_fallback: bool,
    ) -> Result<()> {
        let name = &target.name;
        // A configured fallback, a migration, and read-only or rewriting access all need generated
        // fallbacks. Otherwise the module keeps its own.
        let needs_fallbacks = target.methods.len() != 1
            || *migration != Migration::None
            || self.access != Access::ReadWrite;
        let fallbacks = if module_has_fallback && !needs_fallbacks {
            Fallbacks::OfModule
        } else {
            Fallbacks::Generated
        };

        let mut keys = self.metadata_keys(name, migration, fallbacks);
        let mut methods = self.configured_methods(target, migration, fallbacks, &mut keys)?;
        if fallbacks == Fallbacks::Generated {
            self.add_agent_method(name, &keys.free, &mut methods)?;
        }

        // The method that a migration adds may be `unencrypted`, which `enforced` would forbid.
        let enforced = target.enforced && !migration.adds_method();
        self.blocks.target(name, enforced, methods);
        Ok(())
    }

    fn metadata_keys(
        &self,
        name: &TargetName,
        migration: &Migration,
        fallbacks: Fallbacks,
    ) -> MetadataKeys {
        // A method or fallback that the module declares may need `COMMON_KEY`, so if one is in use,
        // the generated providers must leave that metadata key to it.
        let mut free = self.known_keys.clone();
        if migration.uses_module_method() || fallbacks == Fallbacks::OfModule {
            free.remove(COMMON_KEY);
        }

        // A copy under `COMMON_KEY` keeps the data readable after a method is renamed. Those under
        // `own_keys` keep the state readable for the module's own `encryption` block.
        let mut copies = BTreeSet::from([COMMON_KEY.to_owned()]);
        if *name == TargetName::State && !migration.uses_module_method() {
            free.extend(self.own_keys.iter().cloned());
            copies.extend(self.own_keys.iter().cloned());
        }

        // Each copy of the metadata makes `tofu` start a process, even during a read-only command,
        // so copies are configured only for commands that might write.
        let may_write = self.writes(name, migration) && self.invocation.may_write(name);
        copies.retain(|key| may_write && free.contains(key));
        MetadataKeys { free, copies }
    }

    /// Declares the target's methods, and removes the metadata keys that they take from `keys`.
    fn configured_methods(
        &mut self,
        target: &Target,
        migration: &Migration,
        fallbacks: Fallbacks,
        keys: &mut MetadataKeys,
    ) -> Result<Vec<Expression>> {
        let name = &target.name;
        let mut methods = Vec::new();
        for method in &target.methods {
            let method = match method {
                TofuMethod::AesGcm(method) => method,
                TofuMethod::Other(other) => {
                    methods.extend(self.other_methods(target, other)?);
                    continue;
                }
            };

            // `tofu` encrypts with the first method that it gets. That need not be the target's
            // first entry, because `other_methods` can return none.
            let is_primary = methods.is_empty();
            // With read-only or rewriting access, decryption is left to the agent's method.
            let is_needed = match self.access {
                Access::ReadWrite => true,
                Access::Rewrite => is_primary,
                Access::ReadOnly => false,
            };
            if !is_needed {
                continue;
            }

            let key = names::metadata_key(&method.address);
            keys.free.remove(&key);
            keys.copies.remove(&key);

            if is_primary && self.writes(name, migration) {
                let copies = mem::take(&mut keys.copies);
                keys.free.retain(|key| !copies.contains(key));

                let role = Role::Write {
                    aad: method.aad.clone(),
                    decryption: self.decryption(fallbacks),
                    written_keys: self.keys_to_check(name, migration, key, &copies),
                };
                methods.push(self.aes_gcm(name, method, role, &copies)?);
            } else {
                // A `Read` provider's encryption key is random, so its method must not come first.
                if is_primary {
                    methods.push(self.refusing_method()?);
                }

                let role = Role::Read {
                    config: self.loaded.variant.identity.clone(),
                    provider: method.provider.to_string(),
                };
                methods.push(self.aes_gcm(name, method, role, &BTreeSet::new())?);
            }
        }
        Ok(methods)
    }

    /// Whether the `Write` provider also returns the key of existing data.
    fn decryption(&self, fallbacks: Fallbacks) -> Decryption {
        match (self.access, fallbacks) {
            // `tofu` writes an unchanged state again only if a fallback has decrypted it.
            (Access::Rewrite, _) => Decryption::Never,
            // If the provider cannot, the agent's method tries the other keys.
            (_, Fallbacks::Generated) => Decryption::Optional,
            (_, Fallbacks::OfModule) => Decryption::Required,
        }
    }

    /// The metadata keys that a written state will have, with the `Write` provider's `key` first.
    /// The agent refuses the write if the module's own `encryption` block could not read it then.
    /// Empty if no state is written, or if a migration means that the block need not read it.
    fn keys_to_check(
        &self,
        name: &TargetName,
        migration: &Migration,
        key: String,
        copies: &BTreeSet<String>,
    ) -> Vec<String> {
        let writes_state = *name == TargetName::State && self.invocation.may_write(name);
        if writes_state && migration.keeps_own_block() {
            [key].into_iter().chain(copies.iter().cloned()).collect()
        } else {
            Vec::new()
        }
    }

    /// Whether the target gets a `Write` provider. With `Migration::To`, the other method encrypts.
    fn writes(&self, name: &TargetName, migration: &Migration) -> bool {
        self.access != Access::ReadOnly
            && !matches!(migration, Migration::To(_))
            && !matches!(name, TargetName::Remote(_))
    }

    /// Adds the agent as the last fallback. It refuses to encrypt, so for read-only access it comes
    /// first instead.
    fn add_agent_method(
        &mut self,
        name: &TargetName,
        free_keys: &BTreeSet<String>,
        methods: &mut Vec<Expression>,
    ) -> Result<()> {
        let recorders = self.recorders(name, free_keys)?;
        if *name == REMOTE_DEFAULT {
            self.add_other_sources(methods, recorders.as_ref())?;
        }

        // `Role::Encrypt` always fails, and says why. There can be many remote states, and the size
        // of `TF_ENCRYPTION` is limited, so they get a shorter command.
        let refuse = match name {
            TargetName::Remote(_) => fail(),
            _ => self.command(name, Role::Encrypt)?,
        };
        let method = self.agent_method(name, refuse, recorders)?;
        if self.access == Access::ReadOnly {
            methods.insert(0, method);
        } else {
            methods.push(method);
        }
        Ok(())
    }

    /// Adds targets that have the `default` methods for remote states, but tell the agent the name
    /// of their data source.
    fn add_other_sources(
        &mut self,
        default: &[Expression],
        recorders: Option<&Expression>,
    ) -> Result<()> {
        for name in self.other_sources.iter().cloned().map(TargetName::Remote) {
            // When `tofu` starts, it runs the key provider of each target's first method. This
            // method has none.
            let first = self.refusing_method()?;
            let last = self.agent_method(&name, fail(), recorders.cloned())?;
            self.blocks
                .target(&name, false, [&[first], default, &[last]].concat());
        }
        Ok(())
    }

    /// Declares the method that keeps `tofu` from creating a missing remote state. A real key would
    /// not do, because the state's own module may have another.
    fn refusing_method(&mut self) -> Result<Expression> {
        // Given only an encryption key, `tofu` passes on to the fallbacks without starting
        // `decrypt_command`.
        let keys = Object::from([
            ("encryption_key".into(), vec![0].into()),
            ("decryption_key".into(), Expression::Array(Vec::new())),
        ]);
        let refuse = self.command(&REMOTE_DEFAULT, Role::Encrypt)?;
        let attributes = vec![
            ("encrypt_command", refuse),
            ("decrypt_command", fail()),
            ("keys", Expression::Object(keys)),
        ];
        self.blocks
            .declare(["method", "external", "keyhost-refuse"], attributes)
    }

    /// Adds a `state` target that can neither encrypt nor decrypt, for commands that only configure
    /// a backend or list its workspaces. Its `Check` provider lets the agent verify that `tofu`
    /// runs in the expected directory.
    pub(super) fn inaccessible_state(&mut self) -> Result<()> {
        let refuse = self.command(&TargetName::State, Role::Encrypt)?;
        let check = self.provider(&TargetName::State, Role::Check, "keyhost_check")?;
        let attributes = vec![
            ("encrypt_command", refuse.clone()),
            ("decrypt_command", refuse),
            ("keys", check),
        ];

        let name = self.blocks.unique_name();
        let method = self
            .blocks
            .declare(["method", "external", &name], attributes)?;
        self.blocks.target(&TargetName::State, false, vec![method]);
        Ok(())
    }

    /// Adds a [probe](PROBE) for a migration to OpenTofu's own key providers. `tofu` then encrypts
    /// with copies of the configuration's blocks, and the probe lets the agent check their values.
    pub(super) fn add_export_probe(&mut self) -> Result<()> {
        let command = self.command(
            &TargetName::Remote(PROBE.to_owned()),
            Role::Export(self.loaded.variant.clone()),
        )?;
        add_probe(command, &mut self.blocks)
    }

    /// Declares an `aes_gcm` method with a key provider for `role`, and a `Copy` provider for each
    /// metadata key in `copies`.
    fn aes_gcm(
        &mut self,
        target: &TargetName,
        method: &AesGcm,
        role: Role,
        copies: &BTreeSet<String>,
    ) -> Result<Expression> {
        let writes = matches!(role, Role::Write { .. });

        let key = names::metadata_key(&method.address);
        let mut providers = vec![self.provider(target, role, &key)?];
        for key in copies {
            providers.push(self.provider(target, Role::Copy, key)?);
        }
        let keys = if copies.is_empty() {
            providers.remove(0)
        } else {
            first_of(providers)
        };

        // The method that encrypts the state gets a predictable name, so that a module can refer to
        // it. All other methods get generated names, so that a module never refers to a method that
        // cannot encrypt.
        let name = if writes && *target == TargetName::State {
            names::provider_name(&method.address)
        } else {
            self.blocks.unique_name()
        };
        self.blocks.aes_gcm(&name, keys, &method.aad)
    }

    /// Declares a `Record` provider for each metadata key, so that the agent's method knows the
    /// metadata of the data that it must decrypt.
    fn recorders(
        &mut self,
        target: &TargetName,
        keys: &BTreeSet<String>,
    ) -> Result<Option<Expression>> {
        let providers = keys
            .iter()
            .map(|key| self.recorder(target, key))
            .collect::<Result<Vec<_>>>()?;
        Ok((!providers.is_empty()).then(|| first_of(providers)))
    }

    /// Data sources share the recorders of the default, or else `TF_ENCRYPTION` would need one for
    /// each pair of a data source and a method. Each keeps its own for [`COMMON_KEY`], which most
    /// states have, so that the agent knows which metadata to try first and to explain in an error.
    fn recorder(&mut self, target: &TargetName, key: &str) -> Result<Expression> {
        if !matches!(target, TargetName::Remote(_)) || key == COMMON_KEY {
            return self.provider(target, Role::Record, key);
        }
        if let Some(recorder) = self.shared_recorders.get(key) {
            return Ok(recorder.clone());
        }

        let recorder = self.provider(&REMOTE_DEFAULT, Role::Record, key)?;
        self.shared_recorders
            .insert(key.to_owned(), recorder.clone());
        Ok(recorder)
    }

    /// Declares the external method through which the agent decrypts.
    fn agent_method(
        &mut self,
        target: &TargetName,
        encrypt_command: Expression,
        recorders: Option<Expression>,
    ) -> Result<Expression> {
        let mut attributes = vec![
            ("encrypt_command", encrypt_command),
            ("decrypt_command", self.command(target, Role::Decrypt)?),
        ];
        if let Some(keys) = recorders {
            attributes.push(("keys", keys));
        }

        let name = self.blocks.unique_name();
        self.blocks
            .declare(["method", "external", &name], attributes)
    }

    /// The methods for `unencrypted`, or for the other side of a migration.
    fn other_methods(&mut self, target: &Target, other: &OtherMethod) -> Result<Vec<Expression>> {
        match other {
            // A parent configuration's keys need no method, because the agent tries them.
            OtherMethod::Parent => Ok(Vec::new()),
            OtherMethod::Unencrypted => Ok(vec![self.blocks.unencrypted()?]),
            OtherMethod::Module(address) => Ok(vec![blocks::reference(address)?]),
            OtherMethod::OpenTofu => {
                // Skip methods whose key provider OpenTofu lacks, such as `age`. A fallback may
                // still use a provider that OpenTofu has.
                let methods = target
                    .ciphers()
                    .filter(|method| BUILT_IN.contains(&method.provider.kind()));
                let mut copies = Vec::new();
                for method in methods {
                    let keys = self.blocks.export(self.providers, &method.provider)?;
                    let name = self.blocks.unique_name();
                    copies.push(self.blocks.aes_gcm(&name, keys, &method.aad)?);
                }

                if copies.is_empty() && target.name == TargetName::State {
                    return Err(failure(message!(
                        "the state uses none of OpenTofu's key providers: {}",
                        BUILT_IN.join(", "),
                        help = "instead of `opentofu`, name a method in the module's own `encryption` block, as `method.TYPE.NAME`"
                    )));
                }
                Ok(copies)
            }
        }
    }

    /// Declares a key provider whose metadata key is `key`.
    fn provider(&mut self, target: &TargetName, role: Role, key: &str) -> Result<Expression> {
        let attributes = vec![
            (METADATA_ALIAS_ATTRIBUTE, key.into()),
            ("command", self.command(target, role)?),
        ];
        let name = self.blocks.unique_name();
        self.blocks
            .declare(["key_provider", "external", &name], attributes)
    }

    /// The command line with which `tofu` makes one call to the agent.
    fn command(&self, target: &TargetName, role: Role) -> Result<Expression> {
        let migration = &self.encryption.migration;
        let mut plaintext = self.plaintext.clone();
        // One call with the list of data sources is enough, and keeps `TF_ENCRYPTION` small.
        if !role.lists_sources(target) {
            plaintext.sources.clear();
        }

        // `tofu` truncates a local state before it encrypts, and a module's method may then fail.
        let needs_backup = matches!(migration, Migration::To(OtherMethod::Module(_)))
            && *target == TargetName::State
            && self.access == Access::ReadWrite
            && self.invocation.may_write(target);

        let call = Call {
            lookup: self.agent.options.lookup,
            target: target.clone(),
            plaintext,
            keys: self.keys,
            is_rekey: self.access == Access::Rewrite && !matches!(migration, Migration::To(_)),
            needs_backup,
            expected: self.encryption.expected.clone(),
            role,
        };
        call_command(self.encryption, self.agent, call)
    }
}

/// The shortest command that fails, for one that `tofu` is not expected to start.
fn fail() -> Expression {
    vec!["false"].into()
}

fn call_command(encryption: &Encryption, agent: &Agent, call: Call) -> Result<Expression> {
    let config = agent.root().identity().to_owned();
    let words = encryption.callback_command(&Callback { config, call })?;
    Ok(words.into())
}

/// Adds a [probe](PROBE) to settings that write unencrypted states. Its call declares that they
/// encrypt nothing, so the agent refuses any module whose own configuration does encrypt.
pub(super) fn add_plaintext_probe(
    encryption: &Encryption,
    agent: &Agent,
    blocks: &mut Blocks,
) -> Result<()> {
    let call = Call {
        lookup: agent.options.lookup,
        target: TargetName::Remote(PROBE.to_owned()),
        role: Role::Probe,
        plaintext: Plaintext {
            states: true,
            plans: true,
            remote_states: RemoteDefault::Absent,
            sources: BTreeMap::new(),
            is_migration: false,
            writes_states: true,
            new_plans: NewPlans::Absent,
        },
        keys: Keys::Usual,
        is_rekey: false,
        needs_backup: false,
        expected: None,
    };
    add_probe(call_command(encryption, agent, call)?, blocks)
}

fn add_probe(command: Expression, blocks: &mut Blocks) -> Result<()> {
    let attributes = vec![("command", command)];
    let keys = blocks.declare(["key_provider", "external", PROBE], attributes)?;

    let attributes = vec![
        ("encrypt_command", fail()),
        ("decrypt_command", fail()),
        ("keys", keys),
    ];
    let method = blocks.declare(["method", "external", PROBE], attributes)?;
    blocks.target(&TargetName::Remote(PROBE.to_owned()), false, vec![method]);
    Ok(())
}
