//! Turns one target into key providers and methods that call the agent.
//!
//! `tofu` requires an encryption key from every key provider, but only [`Role::Write`] returns one
//! that can be recovered. The others return random bytes. `tofu` encrypts with a target's first
//! method, even for a remote state: most backends create a missing state when a data source opens
//! it. So a first method never encrypts with such a key, and is an `external` one that fails instead.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use hcl::{Expression, Object};
use keyhost_config::target::TargetName;
use keyhost_policy::descriptor::METADATA_ALIAS_ATTRIBUTE;
use keyhost_secrets::message::message;

use super::blocks::{self, BUILT_IN, Blocks, first_of};
use super::targets::{AesGcm, Target, TofuMethod};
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

const PROBE: &str = "keyhost_probe";

pub(super) struct Writer<'a> {
    pub(super) encryption: &'a Encryption,
    pub(super) access: Access,
    pub(super) invocation: &'a Invocation,
    pub(super) agent: &'a Agent,
    pub(super) loaded: &'a Loaded,
    pub(super) providers: &'a KeyProviders<'a>,
    pub(super) known_keys: BTreeSet<String>,
    /// The metadata keys that the modules' own `encryption` blocks use.
    pub(super) own_keys: &'a BTreeSet<String>,
    /// The data sources that only other configurations name.
    pub(super) other_sources: &'a BTreeSet<String>,
    pub(super) plaintext: Plaintext,
    pub(super) keys: Keys,
    pub(super) blocks: Blocks,
    /// The recorders that all remote states share, by their metadata keys.
    pub(super) shared_recorders: BTreeMap<String, Expression>,
}

/// The metadata keys that no key provider of a target has taken yet.
struct MetadataKeys {
    free: BTreeSet<String>,
    /// Those under which the method that encrypts stores copies of its metadata.
    copies: BTreeSet<String>,
}

impl Writer<'_> {
    pub(super) fn target(
        &mut self,
        target: &Target,
        migration: &Migration,
        module_has_fallback: bool,
    ) -> Result<()> {
        let name = &target.name;
        // A generated fallback would replace the module's own, so none is added in normal operation
        // if the module has one and the configuration does not.
        let has_fallback = !(module_has_fallback
            && self.access == Access::ReadWrite
            && target.methods.len() == 1
            && *migration == Migration::None);

        let mut keys = self.metadata_keys(name, migration, has_fallback);
        let mut methods = self.configured_methods(target, migration, has_fallback, &mut keys)?;
        if has_fallback {
            self.add_agent_method(name, &keys.free, &mut methods)?;
        }

        let enforced = target.enforced && !migration.adds_method();
        self.blocks.target(name, enforced, methods);
        Ok(())
    }

    fn metadata_keys(
        &self,
        name: &TargetName,
        migration: &Migration,
        has_fallback: bool,
    ) -> MetadataKeys {
        // `tofu` accepts each metadata key only once per target. A method or fallback that the
        // module declares may need `COMMON_KEY`, so if one is in use, the generated providers must
        // not use that metadata key.
        let mut free = self.known_keys.clone();
        if migration.uses_module_method() || !has_fallback {
            free.remove(COMMON_KEY);
        }

        // Copies of the metadata are stored under these keys, so that the state stays readable
        // after a method is renamed, and for the module's own `encryption` block.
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
        has_fallback: bool,
        keys: &mut MetadataKeys,
    ) -> Result<Vec<Expression>> {
        let name = &target.name;
        let writes = self.writes(name, migration);
        let is_checked = *name == TargetName::State
            && self.invocation.may_write(name)
            && migration.keeps_own_block();
        let decryption = match self.access {
            Access::Rewrite => Decryption::Never,
            _ if has_fallback => Decryption::Optional,
            _ => Decryption::Required,
        };

        let mut methods = Vec::new();
        for method in &target.methods {
            let method = match method {
                TofuMethod::AesGcm(method) => method,
                TofuMethod::Other(other) => {
                    methods.extend(self.other_methods(target, other)?);
                    continue;
                }
            };
            let is_primary = methods.is_empty();
            if self.access == Access::ReadOnly || self.access == Access::Rewrite && !is_primary {
                continue;
            }

            let key = names::metadata_key(&method.address);
            keys.free.remove(&key);
            keys.copies.remove(&key);

            if writes && is_primary {
                let copies = mem::take(&mut keys.copies);
                keys.free.retain(|key| !copies.contains(key));

                let written_keys = if is_checked {
                    [key].into_iter().chain(copies.iter().cloned()).collect()
                } else {
                    Vec::new()
                };
                let role = Role::Write {
                    aad: method.aad.clone(),
                    decryption,
                    written_keys,
                };
                methods.push(self.aes_gcm(name, method, role, &copies)?);
            } else {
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

    /// Whether the target's primary method may get a key for new data.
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
        if *name == TargetName::Remote(String::new()) {
            self.add_other_sources(methods, recorders.as_ref())?;
        }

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
        let refuse = self.command(&TargetName::Remote(String::new()), Role::Encrypt)?;
        let attributes = vec![
            ("encrypt_command", refuse),
            ("decrypt_command", fail()),
            ("keys", Expression::Object(keys)),
        ];
        self.blocks
            .declare(["method", "external", "keyhost-refuse"], attributes)
    }

    /// Adds a `state` target whose only method fails both to encrypt and to decrypt.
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

    /// Like [`probe`], with the settings of this command.
    pub(super) fn probe(&mut self) -> Result<()> {
        let command = self.command(
            &TargetName::Remote(PROBE.to_owned()),
            Role::Export(self.loaded.variant.clone()),
        )?;
        add_probe(command, &mut self.blocks)
    }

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

    /// Declares key providers that only pass the metadata under `keys` to the agent.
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

        let recorder = self.provider(&TargetName::Remote(String::new()), Role::Record, key)?;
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

    fn other_methods(&mut self, target: &Target, other: &OtherMethod) -> Result<Vec<Expression>> {
        match other {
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

    fn provider(&mut self, target: &TargetName, role: Role, key: &str) -> Result<Expression> {
        let attributes = vec![
            (METADATA_ALIAS_ATTRIBUTE, key.into()),
            ("command", self.command(target, role)?),
        ];
        let name = self.blocks.unique_name();
        self.blocks
            .declare(["key_provider", "external", &name], attributes)
    }

    fn command(&self, target: &TargetName, role: Role) -> Result<Expression> {
        let migration = &self.encryption.migration;
        let mut plaintext = self.plaintext.clone();
        if !role.lists_sources(target) {
            plaintext.sources.clear();
        }

        let call = Call {
            lookup: self.agent.options.lookup,
            target: target.clone(),
            plaintext,
            keys: self.keys,
            is_rekey: self.access == Access::Rewrite && !matches!(migration, Migration::To(_)),
            needs_backup: matches!(migration, Migration::To(OtherMethod::Module(_)))
                && *target == TargetName::State
                && self.access == Access::ReadWrite
                && self.invocation.may_write(target),
            expected: self.encryption.expected.clone(),
            role,
        };
        command(self.encryption, self.agent, call)
    }
}

/// The shortest command that fails, for one that `tofu` is not expected to start.
fn fail() -> Expression {
    vec!["false"].into()
}

fn command(encryption: &Encryption, agent: &Agent, call: Call) -> Result<Expression> {
    let config = agent.root().identity().to_owned();
    let words = encryption.callback_command(&Callback { config, call })?;
    Ok(words.into())
}

/// Adds a target for a remote state data source that no module has. `tofu` requests its key at
/// startup anyway, which gives the agent a chance to refuse the module.
pub(super) fn probe(encryption: &Encryption, agent: &Agent, blocks: &mut Blocks) -> Result<()> {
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
    add_probe(command(encryption, agent, call)?, blocks)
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
