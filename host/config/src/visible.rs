//! Which parts of a configuration a component can read.

use keyhost_policy::descriptor::{AttributeType, Descriptor};
use keyhost_secrets::shown_text;

use super::components::ComponentConfig;
use super::config::Config;
use super::document::Expression;

impl Config {
    /// One line for every attribute whose value `component` will see.
    ///
    /// A component decides which of its attributes are secret, so an operator should review the
    /// ones that it can read. Expressions are shown unevaluated, because their values may be
    /// secrets.
    pub fn visible_attributes(
        &self,
        component: &ComponentConfig,
        descriptor: &Descriptor,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        let blocks = self.blocks.iter();
        for (address, block) in blocks.filter(|(address, _)| address.kind() == component.name) {
            for attribute in &block.block.body.attributes {
                let name = &attribute.name;
                let seen = match descriptor.attribute(name).map(|declared| declared.kind) {
                    Some(kind) if !kind.is_hidden() => self.describe(name, &attribute.value),
                    Some(kind) if component.grants.secrets => {
                        let noun = if kind == AttributeType::KeyProvider {
                            "key"
                        } else {
                            "secret"
                        };
                        format!("the {noun} in `{name}`, through the `secrets` grant")
                    }
                    _ => continue,
                };
                lines.push(shown_text::sanitize(&format!("{address} sees {seen}")));
            }
        }
        lines
    }

    fn describe(&self, name: &str, value: &Expression) -> String {
        let source = self.sources.of(&value.span);
        if source.secret {
            return format!("`{name}`, which {} sets", source.name());
        }
        let text = value.expression.to_string();
        let lines: Vec<_> = text.trim().lines().map(str::trim).collect();
        format!("{name} = {}", lines.join(" "))
    }
}
