//! Writes the main block for a pinned component that has no case file.
//!
//! That is possible if every required attribute is a secret, because the suite can make one up.
//! A component with a service also needs that service's address or its example responses.

use std::collections::BTreeMap;

use keyhost_policy::descriptor::{Attribute, AttributeType};
use keyhost_policy::kind::PluginKind;
use keyhost_sandbox::plugins::credentials_helper::Change;

use crate::case::{CaseFile, EphemeralCase, HelperCase, ProvideCase};
use crate::context::{Context, Options};
use crate::generator::{made_up_secret, unquoted};
use crate::hosted::HostedComponent;
use crate::subject::Keys;

/// Returns `None` if the component accepts no block that has only secrets.
pub(super) fn write(component: &HostedComponent, options: Options) -> Option<CaseFile> {
    let descriptor = component.descriptor().ok()?;
    let (required, optional): (Vec<_>, Vec<_>) = descriptor
        .attributes
        .iter()
        .partition(|attribute| attribute.required);
    let has_service = component.uses_network() || component.kms().is_some();
    if has_service || required.iter().any(|attribute| !attribute.kind.is_hidden()) {
        return None;
    }

    // A component may need one of several optional secrets, such as a passphrase or another key.
    let with_optional = optional
        .into_iter()
        .filter(|attribute| attribute.kind.is_hidden())
        .map(|attribute| [&required[..], &[attribute]].concat());

    [required.clone()]
        .into_iter()
        .chain(with_optional)
        .find_map(|secrets| accepted_cases(component, &secrets, options))
}

/// Cases whose main block sets these secrets, if the component accepts that block.
fn accepted_cases(
    component: &HostedComponent,
    secrets: &[&Attribute],
    options: Options,
) -> Option<CaseFile> {
    let mut cases = CaseFile {
        is_made_up: true,
        ..CaseFile::default()
    };

    let mut attributes = BTreeMap::new();
    for secret in secrets {
        let mut value = made_up_secret(&secret.name, 0);
        if secret.kind == AttributeType::KeyProvider {
            let address = format!("key_provider.test.{}", secret.name);
            let keys = Keys {
                encryption_key: hex::decode(unquoted(&value)).ok()?,
                decryption_key: None,
            };
            cases.keys.insert(address.clone(), keys);
            value = address.into();
        }
        attributes.insert(secret.name.clone(), value);
    }

    let settings = Context::new(component, Some(&cases), options)
        .settings(&attributes)
        .ok()?;
    component.build(&settings).ok()?;

    match component.kind() {
        PluginKind::KeyProvider => {
            cases.provide = Some(ProvideCase {
                attributes,
                key_length: None,
                encryption_key: None,
            });
        }
        PluginKind::CredentialsHelper => {
            let store = component.allows(&settings, "example.com", Change::Store);
            cases.helper = Some(HelperCase {
                attributes,
                read_only: store.is_err(),
                answers: BTreeMap::new(),
            });
        }
        PluginKind::EphemeralResource => {
            cases.ephemeral = Some(EphemeralCase {
                attributes,
                maximum_lifetime: None,
                values: BTreeMap::new(),
            });
        }
    }
    Some(cases)
}
