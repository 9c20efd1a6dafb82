//! The summary that `keyhost pin` shows for a KMS component, and the grants that it writes.

mod summary;
pub(super) mod upgrade;

use keyhost_config::Config;
use keyhost_config::components::ComponentConfig;
use keyhost_config::reference::Address;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::kms::Service;
use keyhost_sandbox::plugins::component::Component;
use keyhost_secrets::message::message;
use serde_json::Value;

use super::block::{self, BlockAttributes};
use super::component::KmsComponent;
use super::credentials::login;
use super::error::{Error, Rule};
use super::grants::{self, BlockGrants};
use super::http_kms;
use super::protocol::Protocol;
use super::provider::block_error;

/// The services to which a component's blocks send data keys.
#[derive(Debug)]
#[non_exhaustive]
pub struct Review {
    /// The requests, for the operator to read.
    pub summary: String,
    /// The new value of the `kms` grant, unless the current one already covers every block.
    pub grant: Option<Value>,
}

/// A block whose requests need a grant.
struct BlockToReview<'a> {
    address: &'a Address,
    component: KmsComponent,
    protocol: Protocol,
}

impl Review {
    /// Whether a bundled component has blocks that may need a grant, for a key field to confirm.
    #[doc(hidden)]
    pub fn concerns_bundled(config: &Config, name: &str) -> bool {
        name == http_kms::ID && block::addresses(config, name).next().is_some()
    }

    /// Reviews every block that uses this KMS component. Reads no secret and sends no request.
    ///
    /// Fails if a new grant would put the data key into a field that keyhost does not know.
    pub fn new(
        config: &Config,
        configured: &ComponentConfig,
        component: &Component,
        declared: &Descriptor,
    ) -> crate::Result<Self> {
        Self::allowing(config, configured, component, declared, &[])
    }

    /// Like [`Review::new`], after the operator has confirmed `key_fields` for the data key.
    #[doc(hidden)]
    pub fn allowing(
        config: &Config,
        configured: &ComponentConfig,
        component: &Component,
        declared: &Descriptor,
        key_fields: &[String],
    ) -> crate::Result<Self> {
        let mut text = String::new();
        let mut blocks = Vec::new();
        for address in block::addresses(config, &configured.name) {
            let component = KmsComponent::new(component, declared)
                .map_err(|error| block_error(address, error))?;
            let protocol = block::configure(config, address, &component)?;
            check_login(config, address, &component)?;
            if component.needs_grant(&protocol) {
                blocks.push(BlockToReview {
                    address,
                    component,
                    protocol,
                });
            } else {
                text += &format!("{address} sends data keys to {}\n", protocol.destination());
            }
        }

        let mut current = configured.kms_grants.clone();
        if let Some(block) = blocks.first() {
            current = block.component.without_withheld(&current);
            if grants::changed(&configured.kms_grants, &current).is_some() {
                text += "removed the values of `login` from the grants; if they had a password, change it\n";
            }
        }

        let required: Vec<_> = blocks
            .iter()
            .map(|block| BlockAttributes::of(config, block.address).grant(&block.protocol))
            .collect();
        let is_upgrade = configured.sha256 != Some(component.contents().digest);
        let update = GrantUpdate::new(current, &required, is_upgrade);

        for (mut block, grant) in blocks.into_iter().zip(&required) {
            let address = block.address;
            let status = if grants::is_granted(&update.approved, grant) {
                "already granted"
            } else {
                require_confirmation(address, &block.protocol, key_fields)?;
                "new grant"
            };

            BlockGrants::new(config, address, &block.component, &update.all)
                .approve_earlier_values(&mut block.protocol);
            text += &format!("{address} sends data keys and credentials here ({status}):\n");
            text += &summary::review(&block.component, &block.protocol);
        }

        text += &describe_unused(&update.all, &required);
        text += &summary::unbound(&update.withdrawn);
        Ok(Self {
            summary: text,
            grant: grants::changed(&configured.kms_grants, &update.all),
        })
    }
}

/// How a component's grants change so that they cover every block.
struct GrantUpdate {
    /// The grants to write.
    all: Vec<Service>,
    /// The current grants that show what the operator has already approved.
    approved: Vec<Service>,
    /// The unbound grants that an upgrade withdraws.
    withdrawn: Vec<Service>,
}

impl GrantUpdate {
    /// `required` has one grant for each block.
    fn new(current: Vec<Service>, required: &[Service], is_upgrade: bool) -> Self {
        let (mut all, withdrawn) = if is_upgrade {
            grants::bind(&current, required)
        } else {
            (current.clone(), Vec::new())
        };
        for grant in required {
            if !grants::is_granted(&all, grant) {
                all.retain(|old| {
                    !(old.unwrap_only && old.block.is_none() && grants::is_same(old, grant))
                });
                all.push(grant.clone());
            }
        }

        // After an upgrade, the previous release is no longer installed, so for a grant that is not
        // bound to a block's attributes, it is unknown which block or workspace used it. Unless
        // there is only one grant and one block, such a grant does not show that the block's
        // requests were already approved.
        let is_unambiguous = current.len() == 1 && required.len() == 1;
        let mut approved = current;
        if is_upgrade && !is_unambiguous {
            approved.retain(|grant| !grants::is_unbound(grant));
        }

        Self {
            all,
            approved,
            withdrawn,
        }
    }
}

/// Reports the grants that no block uses. They are kept, because another workspace may need them.
fn describe_unused(all: &[Service], required: &[Service]) -> String {
    let mut text = String::new();
    for grant in all.iter().filter(|grant| !grant.unwrap_only) {
        let is_used = required
            .iter()
            .any(|required| grants::is_granted(std::slice::from_ref(grant), required));
        if !is_used {
            let name = summary::grant_name(grant);
            text += &format!("kept the grant for {name}, which no block here uses\n");
        }
    }
    text
}

/// Refuses a login URL that the provider would refuse, unless the URL is unknown without a secret.
fn check_login(config: &Config, address: &Address, component: &KmsComponent) -> crate::Result<()> {
    match config.plain_member(address, login::ATTRIBUTE, "url") {
        Some(url) if !component.sees(login::ATTRIBUTE) => {
            login::check_url(url).map_err(|error| block_error(address, error))
        }
        _ => Ok(()),
    }
}

/// Refuses a key field that is neither known nor confirmed.
fn require_confirmation(
    address: &Address,
    protocol: &Protocol,
    confirmed: &[String],
) -> crate::Result<()> {
    match protocol.unknown_key_field() {
        Some(name) if !confirmed.iter().any(|field| field == name) => {
            Err(block_error(address, unconfirmed(protocol, None)))
        }
        _ => Ok(()),
    }
}

pub(super) fn unconfirmed(protocol: &Protocol, cause: Option<String>) -> Error {
    let name = &protocol.service.key_field;
    let message = message!(
        "sending the data key to {} needs your confirmation",
        protocol.destination(),
        cause = Rule::KeyField.violated(format!(
            "keyhost does not know the field `{name}`, which the service might log"
        )),
        help = "if the service's API reference says that `{name}` holds the plaintext, run `keyhost pin {} --allow-key-field {name}`",
        protocol.component.name()
    );
    Error::Configuration(message.causes(cause.as_slice()).to_string())
}
