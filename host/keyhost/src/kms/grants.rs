//! Which `kms` grants a block may use.
//!
//! A grant is bound to a block: it records the block's name and attributes. An upgrade of the
//! component therefore cannot redirect a block to a server that was approved for another block, or
//! for another workspace. Older grants record neither. When the component's digest changes, each of
//! them is either bound to the blocks that use it or withdrawn.

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_policy::kms::Service;
use serde_json::Value;

use super::block::{self, BlockAttributes};
use super::component::KmsComponent;
use super::description::fixed::keys_in_body;
use super::protocol::Protocol;

/// A component's grants, and the subset that one block may use.
pub(crate) struct BlockGrants {
    pub(super) attributes: BlockAttributes,
    all: Vec<Service>,
    /// The grants that do not belong to another block.
    own: Vec<Service>,
}

impl BlockGrants {
    pub(crate) fn new(
        config: &Config,
        address: &Address,
        component: &KmsComponent,
        all: &[Service],
    ) -> Self {
        let all = component.without_withheld(all);
        let mut own = all.clone();
        own.retain(|grant| may_belong_to(grant, address.name()));

        for other in block::addresses(config, address.kind()).filter(|other| *other != address) {
            if own.iter().any(|grant| grant.block.is_none()) {
                // Drop the grants without a block name that match the other block's requests. If
                // that block cannot be evaluated, any of them may belong to it, so drop all.
                let other = block::configure(config, other, component);
                own.retain(|grant| {
                    grant.block.is_some()
                        || other
                            .as_ref()
                            .is_ok_and(|other| !is_same(grant, &other.service))
                });
            }
        }

        Self {
            attributes: BlockAttributes::of(config, address),
            all,
            own,
        }
    }

    /// Checks that a grant approves the block's requests. The error explains why none does.
    pub(super) fn check(&self, protocol: &Protocol) -> Result<(), String> {
        let required = self.attributes.grant(protocol);
        if is_granted(&self.all, &required) {
            return Ok(());
        }

        let closest = usable(&self.all, &required)
            .into_iter()
            .map(|grant| grant.differences(&required))
            .min_by_key(Vec::len);
        let has_own = self.all.iter().any(|grant| grant.block == required.block);
        Err(match closest {
            Some(names) => format!("the closest `kms` grant differs in {}", names.join(", ")),
            None if has_own => "the block has no `kms` grant for its current attributes".to_owned(),
            None if self.all.is_empty() => "the component has no `kms` grant".to_owned(),
            None => "none of the component's `kms` grants is for this block".to_owned(),
        })
    }

    /// The grants under which the block may have written data earlier. If the name of the
    /// block's KMS key may differ between workspaces, a grant for another KMS key is assumed to
    /// belong to another workspace. Such a grant is left out, unless it is `unwrap_only` and
    /// names this block.
    pub(super) fn earlier(&self, protocol: &Protocol) -> impl Iterator<Item = &Service> {
        let keys = keys_in_body(&protocol.service);
        let is_variable = self.attributes.has_variable_key(protocol);
        self.own.iter().filter(move |grant| {
            let is_explicit = grant.unwrap_only && grant.block.is_some();
            !is_variable || is_explicit || keys_in_body(grant) == keys
        })
    }

    /// Approves the wrap field values of the [`BlockGrants::earlier`] grants for use in stored
    /// metadata.
    pub(super) fn approve_earlier_values(&self, protocol: &mut Protocol) {
        let earlier = self.earlier(protocol).collect::<Vec<_>>();
        if let Some(values) = &mut protocol.approved_values {
            for grant in earlier {
                values.add(grant);
            }
        }
    }
}

pub(super) fn is_granted(grants: &[Service], required: &Service) -> bool {
    usable(grants, required)
        .iter()
        .any(|grant| is_same(grant, required))
}

/// The grants that are eligible to authorize requests of the block that `required` names. If any
/// grant records the block's current attributes, grants that record no attributes do not count.
fn usable<'a>(grants: &'a [Service], required: &Service) -> Vec<&'a Service> {
    let name = required.block.as_deref().unwrap_or_default();
    let own = grants
        .iter()
        .filter(|grant| !grant.unwrap_only && may_belong_to(grant, name));
    let exact: Vec<_> = own
        .clone()
        .filter(|grant| grant.block_attributes == required.block_attributes)
        .collect();

    if exact.is_empty() {
        own.filter(|grant| grant.block_attributes.is_none())
            .collect()
    } else {
        exact
    }
}

/// Whether a grant approves requests without being bound to a block's attributes.
pub(super) fn is_unbound(grant: &Service) -> bool {
    grant.block_attributes.is_none() && !grant.unwrap_only
}

/// Binds each unbound grant to the blocks that use it. `used` has the [`BlockAttributes::grant`] of
/// each block. Returns the updated list of grants, and the unbound grants that no block uses.
///
/// An unused grant is withdrawn, because it may belong to another workspace and must not approve
/// this one's requests. If it has wrap fields, it stays as `unwrap_only`, since stored metadata may
/// still have its values.
pub(super) fn bind(grants: &[Service], used: &[Service]) -> (Vec<Service>, Vec<Service>) {
    let mut bound = Vec::new();
    let mut withdrawn = Vec::new();
    for grant in grants {
        let users: Vec<_> = used
            .iter()
            .filter(|user| is_same(grant, user) && usable(grants, user).contains(&grant))
            .cloned()
            .collect();

        if !is_unbound(grant) {
            bound.push(grant.clone());
        } else if users.is_empty() {
            withdrawn.push(grant.clone());
            if !grant.wrap_fields.is_empty() {
                let mut kept = grant.clone();
                kept.unwrap_only = true;
                bound.push(kept);
            }
        } else {
            bound.extend(users);
        }
    }

    (bound, withdrawn)
}

/// The new value of the `kms` attribute of a `grants` block, or `None` if the grants are
/// unchanged.
pub(super) fn changed(old: &[Service], new: &[Service]) -> Option<Value> {
    let new = to_value(new);
    (to_value(old) != new).then_some(new)
}

fn to_value(grants: &[Service]) -> Value {
    grants
        .iter()
        .map(|grant| Value::from_iter(grant.attributes()))
        .collect()
}

fn may_belong_to(grant: &Service, name: &str) -> bool {
    grant.block.as_deref().is_none_or(|block| block == name)
}

pub(super) fn is_same(a: &Service, b: &Service) -> bool {
    a.differences(b).is_empty()
}

#[cfg(test)]
mod tests;
