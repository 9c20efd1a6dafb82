//! Bundled components and `component` blocks: their files, pins, grants and limits.

mod edit;
mod kms;
mod source;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hcl::Value;
use keyhost_components::Official;
use keyhost_policy::grants::Grants;
use keyhost_policy::host_name::HostName;
use keyhost_policy::kms::Service;
use keyhost_policy::limits::{Limit, Limits};
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::sha256::Digest;

use super::document::{Attribute, Block, Body};
use super::evaluate::Evaluator;
use super::source::{ConfigError, Span};

pub use edit::ComponentEditor;
pub use kms::run_token_command;
pub use source::{ComponentSource, Signer, store_directory, stored_path};

/// The default `deadline` of a component with the `network` grant, in milliseconds. The clients of
/// OpenBao and Vault wait equally long.
const NETWORK_DEADLINE: u64 = 60_000;

/// A component, as the operator configured it.
#[derive(Clone, Debug)]
pub struct ComponentConfig {
    /// The component's type name, which is the first label of the blocks that use it.
    pub name: String,
    /// The component's file. A relative `path` has already been joined to the configuration's
    /// directory. For a bundled component, this is the component's name.
    pub path: PathBuf,
    /// The matching bundled component, or `None` for a component from a file or registry.
    pub official: Option<&'static Official>,
    /// The pinned digest. A component file does not run without one.
    pub sha256: Option<Digest>,
    /// The registry that the component comes from. If set, `path` is in the component store.
    pub source: Option<ComponentSource>,
    /// The capabilities granted to the component.
    pub grants: Grants,
    /// The services to which a KMS component may send data keys.
    pub kms_grants: Vec<Service>,
    /// The component's resource limits.
    pub limits: Limits,
    /// The location of the `component` block, if there is one.
    pub(super) span: Option<Span>,
}

impl ComponentConfig {
    fn new(name: String, path: PathBuf) -> Self {
        Self {
            name,
            path,
            official: None,
            sha256: None,
            source: None,
            grants: Grants::default(),
            kms_grants: Vec::new(),
            limits: Limits::default(),
            span: None,
        }
    }

    fn official(official: &'static Official) -> Self {
        Self {
            official: Some(official),
            grants: official.grants(),
            ..Self::new(official.name.to_owned(), official.name.into())
        }
    }
}

/// Reads every `component` block. A block without `path` or `source` configures the bundled
/// component of that name.
pub(super) fn components(
    evaluator: Evaluator<'_>,
    body: &Body,
    directory: &Path,
) -> Result<BTreeMap<String, ComponentConfig>, ConfigError> {
    let official = keyhost_components::BUNDLED.iter();
    let mut components: BTreeMap<_, _> = official
        .map(|official| {
            (
                official.name.to_owned(),
                ComponentConfig::official(official),
            )
        })
        .collect();
    for block in body.blocks("component") {
        let component = Reader(evaluator).component(block, directory)?;
        let name = component.name.clone();
        let earlier = components.insert(name.clone(), component);
        if earlier.is_some_and(|earlier| earlier.span.is_some()) {
            let message = format!("the component \"{name}\" is configured twice");
            return Err(evaluator.error(&block.span, message));
        }
    }
    Ok(components)
}

struct Reader<'a>(Evaluator<'a>);

impl Reader<'_> {
    fn component(&self, block: &Block, directory: &Path) -> Result<ComponentConfig, ConfigError> {
        let name = block.labels.concat();
        let official = keyhost_components::named(&name);
        let source = ComponentSource::read(self.0, block)?;
        let mut component = match (block.body.attribute("path"), official) {
            _ if source.is_some() => ComponentConfig::new(name, store_directory()?),
            (Some(path), _) => ComponentConfig::new(name, directory.join(self.string(path)?)),
            (None, Some(official)) => ComponentConfig::official(official),
            (None, None) => {
                let message = format!("the component \"{name}\" has no path");
                return Err(self.0.error(&block.span, message));
            }
        };
        if let Some(attribute) = block.body.attribute("sha256") {
            component.sha256 = self.digest(attribute)?;
        }
        if let (Some(_), Some(digest)) = (&source, component.sha256) {
            component.path = stored_path(&component.path, digest);
        }
        component.source = source;
        for attribute in nested_attributes(block, "grants") {
            self.grant(attribute, &mut component)?;
        }
        if !component.grants.network.is_empty() {
            component.limits.set(Limit::Deadline, NETWORK_DEADLINE);
        }
        for attribute in nested_attributes(block, "limits") {
            self.limit(attribute, &mut component.limits)?;
        }
        component.span = Some(block.span.clone());
        Ok(component)
    }

    fn string(&self, attribute: &Attribute) -> Result<String, ConfigError> {
        match self.0.evaluate(&attribute.value)? {
            Value::String(text) => Ok(text),
            _ => Err(self.error(attribute, format!("{} must be a string", attribute.name))),
        }
    }

    /// Parses `sha256`. Returns `None` for an empty string, which means that the component has not
    /// been pinned yet.
    fn digest(&self, attribute: &Attribute) -> Result<Option<Digest>, ConfigError> {
        let text = self.string(attribute)?;
        if text.is_empty() {
            return Ok(None);
        }
        text.parse().map(Some).map_err(|error| {
            self.error(
                attribute,
                Message::new(error).help("remove `sha256`, then run `keyhost pin`"),
            )
        })
    }

    fn grant(
        &self,
        attribute: &Attribute,
        component: &mut ComponentConfig,
    ) -> Result<(), ConfigError> {
        let name = &attribute.name;
        let value = self.0.evaluate(&attribute.value)?;
        if name == "kms" {
            let services = kms::parse(&value);
            component.kms_grants = services.map_err(|cause| self.error(attribute, cause))?;
            return Ok(());
        }
        let grants = &mut component.grants;
        if name == "network" {
            grants.network = self.hosts(attribute, &value)?;
            return Ok(());
        }
        let Some(flag) = grants.by_name(name) else {
            let known = Grants::NAMES.join(", ");
            let message = message!(
                "unknown grant \"{name}\"",
                help = "the grants are {known}, kms"
            );
            return Err(self.error(attribute, message));
        };
        let granted = value.as_bool();
        *flag = granted.ok_or_else(|| {
            self.error(attribute, format!("the grant {name} must be true or false"))
        })?;
        Ok(())
    }

    /// Parses the `network` grant into normalized host names.
    fn hosts(&self, attribute: &Attribute, value: &Value) -> Result<Vec<String>, ConfigError> {
        let hosts = value.as_array().ok_or_else(|| {
            let message = "the grant network must be a list of hosts, such as [\"example.com\"]";
            self.error(attribute, message.to_owned())
        })?;
        let host = |host: &Value| {
            let host = host.as_str().unwrap_or_default().parse::<HostName>();
            let host = host.map_err(|error| self.error(attribute, error))?;
            Ok(host.to_string())
        };
        hosts.iter().map(host).collect()
    }

    fn limit(&self, attribute: &Attribute, limits: &mut Limits) -> Result<(), ConfigError> {
        let name = &attribute.name;
        let Some(limit) = Limit::ALL.into_iter().find(|limit| limit.name() == name) else {
            let known = Limit::ALL.map(Limit::name).join(", ");
            let message = message!("unknown limit \"{name}\"", help = "the limits are {known}");
            return Err(self.error(attribute, message));
        };
        let text = match self.0.evaluate(&attribute.value)? {
            Value::Number(number) => number.to_string(),
            Value::String(text) => text,
            _ => String::new(),
        };
        let amount = limit.unit().parse(&text);
        let amount = amount.filter(|amount| (1..=limit.highest()).contains(amount));
        let amount = amount.ok_or_else(|| {
            let range = match limit.highest() {
                u64::MAX => "more than 0".to_owned(),
                highest => format!("from 1 to {highest}"),
            };
            let form = limit.unit().form();
            self.error(
                attribute,
                format!("the limit {name} must be {form}, {range}"),
            )
        })?;
        limits.set(limit, amount);
        Ok(())
    }

    /// An error that quotes the attribute unmasked, because nothing in a `component` block is
    /// secret.
    fn error(&self, attribute: &Attribute, message: impl Explain) -> ConfigError {
        self.0.error_showing(attribute, false, message)
    }
}

fn nested_attributes<'a>(
    component: &'a Block,
    name: &'a str,
) -> impl Iterator<Item = &'a Attribute> {
    let blocks = component.body.blocks(name);
    blocks.flat_map(|block| &block.body.attributes)
}
