//! Reads one member of an object whose other members may be secret.

use hcl_edit::expr::ObjectKey;

use super::config::Config;
use super::document::Expression;
use super::reference::{self, Address};

/// How many references from one local value to another are followed. They may form a cycle.
const MAXIMUM_REFERENCES: usize = 8;

impl Config {
    /// The value of `member` in a block's object `attribute`. `None` if it is absent, or cannot be
    /// evaluated without a secret or a variable that has no value.
    #[doc(hidden)]
    pub fn plain_member(
        &self,
        address: &Address,
        attribute: &str,
        member: &str,
    ) -> Option<serde_json::Value> {
        let evaluator = self.evaluator();
        let evaluate = |value: &Expression| {
            if evaluator.secret_in(value).is_some() || evaluator.runs_command(value) {
                return None;
            }
            serde_json::to_value(evaluator.evaluate(value).ok()?).ok()
        };
        let mut object = &self
            .blocks
            .get(address)?
            .block
            .body
            .attribute(attribute)?
            .value;
        for _ in 0..MAXIMUM_REFERENCES {
            match reference::path(object).as_deref() {
                Some([root, name]) if root == "local" => object = evaluator.local(name)?,
                _ => break,
            }
        }
        let Some(members) = object.expression.as_object() else {
            return evaluate(object)?.get(member).cloned();
        };
        let (_, value) = members.iter().find(|(key, _)| match key {
            ObjectKey::Ident(name) => name.as_str() == member,
            ObjectKey::Expression(name) => name.as_str() == Some(member),
        })?;
        evaluate(&Expression {
            expression: value.expr().clone(),
            ..object.clone()
        })
    }
}
