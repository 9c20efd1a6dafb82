//! `keyhost inspect`.

use std::path::Path;

use anyhow::Context;
use keyhost::key_provider::kms::KmsComponent;
use keyhost_components::Official;
use keyhost_policy::descriptor::{Attribute, AttributeType, Descriptor, Output, is_name};
use keyhost_policy::grants::Grants;
use keyhost_policy::kind::PluginKind;
use keyhost_policy::limits::Limits;
use keyhost_sandbox::component::Request;
use keyhost_sandbox::component::imports::Interface;
use keyhost_secrets::message::{message, shell_word};
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text;
use serde_json::{Map, Value, json};

use crate::cli::{Format, Global, Inspect};
use crate::error::UsageError;
use crate::{files, stderr};

/// A component's kind, imports and descriptor.
pub(super) struct Inspection {
    pub(super) kind: PluginKind,
    size: usize,
    pub(super) digest: Digest,
    pub(super) interface: Interface,
    pub(super) descriptor: Descriptor,
    kms: Option<KmsInspection>,
}

/// Describes a component file, or else the configured, bundled or built-in type of that name.
pub(crate) fn run(global: &Global, command: &Inspect) -> anyhow::Result<()> {
    let shown = files::shown(&command.path);
    let name = command.path.to_str().filter(|_| !command.path.is_file());
    if name.is_some_and(|name| name.starts_with("oci://")) {
        let message = message!(
            "`inspect` does not download components",
            help = "`keyhost add --dry-run {}` shows and tests it, and adds nothing",
            shell_word(&shown)
        );
        return Err(UsageError::new(message).into());
    }
    let name = name.filter(|name| is_name(name));
    let has_config = || global.named_config().is_some() || global.config_path().exists();
    let config = (name.is_some() && has_config()).then(|| global.load_config());
    let configured = config
        .iter()
        .flatten()
        .flat_map(|it| it.components())
        .find(|it| name == Some(&it.name) && it.official.is_none());
    let bundled = name.and_then(keyhost_components::named);
    let registry = keyhost::key_provider::Registry::default();
    let native = registry
        .descriptors()
        .find(|native| name == Some(&native.id));
    let mut inspection = match (configured, bundled, native) {
        (Some(configured), ..) => Inspection::load(global, keyhost::request(configured))?,
        (None, None, Some(native)) => {
            return match command.format {
                Format::Text => files::print(native_text(native)),
                Format::Json => files::print_json(&native_json(native)),
            };
        }
        (None, None, None) if name.is_some() => {
            config.transpose()?;
            let message = message!(
                "{shown} is neither a file nor a configured or bundled component",
                help = "`keyhost components` lists the bundled ones"
            );
            return Err(UsageError::new(message).into());
        }
        _ => {
            if matches!(config, Some(Err(_))) {
                stderr::warning(&format!(
                    "the configuration does not load, so this is the bundled {shown}"
                ));
            }
            Inspection::of(global, &command.path, bundled)?
        }
    };
    if let Some(kms) = &mut inspection.kms {
        kms.find_destinations(global, inspection.digest);
    }
    match command.format {
        Format::Text => files::print(inspection.text()),
        Format::Json => files::print_json(&inspection.json()),
    }
}

impl Inspection {
    /// Loads the component with the default limits, and calls its `describe`.
    pub(super) fn of(
        global: &Global,
        path: &Path,
        bundled: Option<&'static Official>,
    ) -> anyhow::Result<Self> {
        Self::load(global, Request::new(path, bundled, &Limits::default()))
    }

    fn load(global: &Global, request: Request<'_>) -> anyhow::Result<Self> {
        let request = Request {
            // Grant every import so that the component loads. This is safe, because it gets no
            // secrets and can reach no network host.
            grants: Grants::to_look_at(),
            ..request
        };
        let name = files::shown(request.path);
        let component = global.load_component(&name, &request)?;
        let unusable = || format!("{name} cannot be used");
        let declared = component.describe().with_context(unusable)?;
        let kms = component
            .is_kms()
            .then(|| KmsComponent::new(&component, &declared));
        let kms = kms.transpose().with_context(unusable)?;
        let contents = component.contents();
        Ok(Self {
            kind: contents.kind,
            size: contents.size,
            digest: contents.digest,
            interface: contents.interface.clone(),
            descriptor: kms.as_ref().map_or(declared, KmsComponent::descriptor),
            kms: kms.map(KmsInspection::new),
        })
    }

    /// Lists the grants that the component needs, with their purposes.
    fn grants(&self) -> String {
        let interface = &self.interface;
        let secrets = "secrets (to read the secret attributes of its block)";
        let storage = "storage (to store values)";
        let network = "network (to send requests to the listed hosts)";
        let choose_keys = "choose_keys (only to encrypt with a key that it supplies)";
        let kms = self.kms.as_ref().filter(|kms| !kms.component.is_bundled());
        let needed = [
            kms.map(|_| "kms (one per key, written by `keyhost pin`)"),
            interface.imports_secrets().then_some(secrets),
            interface.imports_storage().then_some(storage),
            interface.imports_network().then_some(network),
            interface.may_choose_keys(self.kind).then_some(choose_keys),
        ];
        let needed: Vec<_> = needed.into_iter().flatten().collect();
        if needed.is_empty() {
            "none needed".to_owned()
        } else {
            needed.join(", ")
        }
    }

    /// Describes whether the component or only the host sees an attribute.
    fn visibility(&self, attribute: &Attribute) -> &'static str {
        let kms = self.kms.as_ref();
        match attribute.kind {
            _ if kms.is_some_and(|kms| !kms.component.sees(&attribute.name)) => {
                ", seen only by the host"
            }
            _ if !attribute.kind.is_hidden() => "",
            _ if self.interface.imports_secrets() => ", seen by the component",
            AttributeType::Passphrase => ", seen only by the host, which derives keys from it",
            _ => ", seen only by the host",
        }
    }

    fn text(&self) -> String {
        let Descriptor {
            id,
            version,
            attributes,
            outputs,
        } = &self.descriptor;
        let wasi = if self.interface.imports_wasi() {
            "imported, but disabled"
        } else {
            "not imported"
        };
        let mut text = format!("{} {id}, version {version}\n", self.kind);
        for (label, value) in [
            ("size", format!("{} bytes", self.size)),
            ("sha256", self.digest.to_string()),
            ("wasi", wasi.to_owned()),
            ("grants", self.grants()),
            ("imports", self.interface.imports.join("\n             ")),
        ] {
            text += &format!("{label:<11}  {value}\n");
        }
        text.extend(self.kms.as_ref().map(KmsInspection::text));
        let names = attributes.iter().map(|attribute| &attribute.name);
        let names = names.chain(outputs.iter().map(|output| &output.name));
        let width = names.map(String::len).max().unwrap_or(0);
        text += "attributes\n";
        for attribute in attributes {
            let Attribute {
                name,
                kind,
                description,
                ..
            } = attribute;
            let requirement = requirement(attribute);
            let visibility = self.visibility(attribute);
            text += &format!("  {name:width$}  {kind}; {requirement}{visibility}. {description}\n");
        }
        if !outputs.is_empty() {
            text += "outputs\n";
        }
        for output in outputs {
            let Output {
                name,
                kind,
                description,
                is_secret,
            } = output;
            let secret = match is_secret {
                true if self.interface.imports_secrets() => ", secret, seen by the component",
                true => ", secret, computed by the host",
                false => "",
            };
            text += &format!("  {name:width$}  {kind}{secret}. {description}\n");
        }
        text
    }

    fn json(&self) -> Value {
        let outputs = self.descriptor.outputs.iter().map(|output| {
            json!({
                "name": output.name,
                "type": output.kind.to_string(),
                "sensitive": output.is_secret,
                "description": output.description,
            })
        });
        let mut json = json!({
            "kind": self.kind.to_string().replace(' ', "_"),
            "id": self.descriptor.id,
            "version": self.descriptor.version,
            "size": self.size,
            "sha256": self.digest.to_string(),
            "wasi": self.interface.imports_wasi(),
            "storage": self.interface.imports_storage(),
            "secrets": self.interface.imports_secrets(),
            "network": self.interface.imports_network(),
            "imports": self.interface.imports,
            "exports": self.interface.exports,
            "attributes": attributes_json(&self.descriptor),
            "outputs": outputs.collect::<Value>(),
        });
        if let Some(kms) = &self.kms {
            json["kms"] = kms.json();
        }
        json
    }
}

/// The part of `inspect` that is specific to KMS components.
struct KmsInspection {
    component: KmsComponent,
    /// The URL to which data keys are sent for wrapping, by the address of the `key_provider`
    /// block.
    destinations: Map<String, Value>,
}

impl KmsInspection {
    fn new(component: KmsComponent) -> Self {
        Self {
            component,
            destinations: Map::new(),
        }
    }

    /// Fills `destinations` from the blocks that use the component with this `digest`. A missing or
    /// invalid configuration is ignored, because `inspect` needs none and `doctor` reports it.
    fn find_destinations(&mut self, global: &Global, digest: Digest) {
        let Ok(config) = global.load_config() else {
            return;
        };
        let destination = |address| {
            let configured = config.component(address).ok()?;
            let bundled = configured.official.map(|bundled| Digest::of(bundled.bytes));
            bundled
                .or(configured.sha256)
                .filter(|used| *used == digest)?;
            let attributes = config
                .decode_plain(address, &self.component.descriptor())
                .ok()?;
            let protocol = self.component.configure(&attributes).ok()?;
            Some((address.to_string(), protocol.destination().into()))
        };
        self.destinations = config
            .addresses(PluginKind::KeyProvider)
            .filter_map(destination)
            .collect();
    }

    fn text(&self) -> String {
        let scheme = self.component.authentication_schemes().join("` or `");
        let mut text =
            format!("kms          the host sends data keys, with `{scheme}` authentication, to");
        if self.destinations.is_empty() {
            text += " a URL that depends on the block; `keyhost pin TYPE` shows it";
        }
        for (address, url) in &self.destinations {
            text += &format!(
                "\n             {} for {address}",
                url.as_str().unwrap_or_default()
            );
        }
        text + "\n"
    }

    fn json(&self) -> Value {
        json!({
            "authentication": self.component.authentication(),
            "authentication_schemes": self.component.authentication_schemes(),
            "destinations": self.destinations,
        })
    }
}

/// The output of `inspect` for the native key providers, which are built into keyhost.
fn native_text(descriptor: &Descriptor) -> String {
    let id = &descriptor.id;
    let version = &descriptor.version;
    let mut text = format!(
        "key provider {id}, version {version}\nbuilt into keyhost, runs outside the sandbox\nattributes\n"
    );
    let names = descriptor
        .attributes
        .iter()
        .map(|attribute| attribute.name.len());
    let width = names.max().unwrap_or(0);
    for attribute in &descriptor.attributes {
        let name = &attribute.name;
        let kind = attribute.kind;
        let requirement = requirement(attribute);
        let description = &attribute.description;
        text += &format!("  {name:width$}  {kind}; {requirement}. {description}\n");
    }
    text
}

fn native_json(descriptor: &Descriptor) -> Value {
    json!({
        "kind": "key_provider",
        "id": descriptor.id,
        "version": descriptor.version,
        "attributes": attributes_json(descriptor),
    })
}

pub(crate) fn requirement(attribute: &Attribute) -> String {
    match &attribute.default {
        Some(default) => format!("default {}", shown_text::sanitize(&default.to_string())),
        None if attribute.required => "required".to_owned(),
        None => "optional".to_owned(),
    }
}

/// All attributes of a descriptor, as a JSON array.
fn attributes_json(descriptor: &Descriptor) -> Value {
    let attributes = descriptor.attributes.iter().map(|attribute| {
        json!({
            "name": attribute.name,
            "type": attribute.kind.to_string(),
            "required": attribute.required,
            "sensitive": attribute.kind.is_hidden(),
            "default": attribute.default,
            "description": attribute.description,
        })
    });
    attributes.collect()
}
