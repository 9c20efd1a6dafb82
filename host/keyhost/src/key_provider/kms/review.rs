//! The summary of a service record that an operator reads before approving it.

use std::collections::BTreeSet;

use keyhost_config::Config;
use keyhost_config::components::ComponentConfig;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::kind::PluginKind;
use keyhost_sandbox::plugins::component::Component;
use keyhost_secrets::shown_text;
use serde_json::Value;

use super::component::KmsComponent;
use super::protocol::Protocol;
use super::provider::block_error;

const DELIMITERS: [char; 5] = ['/', ':', '?', '&', '='];

/// The services to which a component's blocks send data keys.
#[derive(Debug)]
#[non_exhaustive]
pub struct Review {
    /// The requests, for the operator to read.
    pub summary: String,
    /// The new value of the `kms` grant, unless the current one already covers every block.
    pub grant: Option<Value>,
}

impl Review {
    /// Reviews every block that uses a KMS component. Reads no secret and sends no request.
    pub fn new(
        config: &Config,
        configured: &ComponentConfig,
        component: &Component,
        declared: &Descriptor,
    ) -> crate::Result<Self> {
        let (mut summary, mut grants) = (String::new(), configured.kms_grants.clone());
        // Another workspace or module may need a grant that no block uses here.
        let mut unused = grants.clone();
        let addresses = config.addresses(PluginKind::KeyProvider);
        for address in addresses.filter(|address| address.kind() == configured.name) {
            let failed = |error| block_error(address, error);
            let component = KmsComponent::new(component, declared).map_err(failed)?;
            let attributes = config.decode_plain(address, &component.descriptor())?;
            let protocol = component.configure(&attributes).map_err(failed)?;
            if component.is_bundled() {
                summary += &format!("{address} sends data keys to {}\n", protocol.destination());
                continue;
            }
            let service = protocol.service();
            unused.retain(|grant| !grant.differences(service).is_empty());
            let is_new = !grants
                .iter()
                .any(|grant| grant.differences(service).is_empty());
            grants.extend(is_new.then(|| service.clone()));
            let status = if is_new {
                "new grant"
            } else {
                "already granted"
            };
            summary += &format!("{address} sends data keys and credentials here ({status}):\n");
            summary += &requests(&component, &protocol);
            summary += "  ^ marks what the component chose; the rest comes from your attributes\n";
        }
        for grant in unused {
            let url = shown_text::fit(&grant.wrap_url);
            summary += &format!("kept the grant for {url}, which no block here uses\n");
        }
        let objects = grants
            .iter()
            .map(|grant| Value::from_iter(grant.attributes()));
        let grant = (grants != configured.kms_grants).then(|| objects.collect());
        Ok(Self { summary, grant })
    }
}

/// Lists a block's requests, and marks with `^` each URL segment and field value that
/// did not come from the operator. A default counts as the component's choice.
fn requests(component: &KmsComponent, protocol: &Protocol) -> String {
    let descriptor = component.descriptor();
    let mut known = BTreeSet::new();
    for (name, value) in &protocol.given.attributes {
        let default = descriptor
            .attribute(name)
            .and_then(|attribute| attribute.default.as_ref());
        if default != Some(value) {
            collect_words(value, &mut known);
        }
    }
    let service = protocol.service();
    let mut text = marked("wrap", &service.wrap_url, &known);
    for (name, value) in &service.wrap_fields {
        text += &marked(&format!("  {name}"), &shown_text::fit(value), &known);
    }
    let key = format!("(the data key, in {})", service.encoding);
    text += &row(&format!("  {}", service.key_field), &key);
    text += &marked("unwrap", &service.unwrap_url, &known);
    text += &row("  fields", &service.unwrap_field_names.join(", "));
    text += &row("authentication", &service.authentication);
    if service.symmetric {
        text += &row("symmetric", "yes, according to the component");
    }
    text
}

fn collect_words(value: &Value, words: &mut BTreeSet<String>) {
    match value {
        Value::String(text) => words.extend(text.split(DELIMITERS).map(str::to_owned)),
        Value::Array(items) => items.iter().for_each(|item| collect_words(item, words)),
        Value::Object(map) => map.values().for_each(|item| collect_words(item, words)),
        other => words.extend([other.to_string()]),
    }
}

fn row(label: &str, value: &str) -> String {
    format!("  {label:<14}  {value}\n")
}

fn marked(label: &str, value: &str, known: &BTreeSet<String>) -> String {
    let mark =
        |word: &str| if known.contains(word) { " " } else { "^" }.repeat(word.chars().count());
    let marks = value
        .split(DELIMITERS)
        .map(mark)
        .collect::<Vec<_>>()
        .join(" ");
    match marks.trim_end() {
        "" => row(label, value),
        marks => row(label, value) + &row(&" ".repeat(label.len()), marks),
    }
}
