//! Reads one member of an object whose other members may be secret.

use hcl_edit::expr::{self, ObjectKey};
use serde_json::Value;

use super::config::Config;
use super::document::Expression;
use super::reference::{self, Address};

/// How deeply local values and calls of `merge` are followed. Local values may form a cycle.
const MAXIMUM_DEPTH: usize = 8;

impl Config {
    /// The value of `member` in a block's `attribute`, which is `null` if there is no such member.
    /// `None` if the attribute is unset, or the result needs a secret or a variable without a value.
    #[doc(hidden)]
    pub fn plain_member(&self, address: &Address, attribute: &str, member: &str) -> Option<Value> {
        let body = &self.blocks.get(address)?.block.body;
        self.member(&body.attribute(attribute)?.value, member, MAXIMUM_DEPTH)
    }

    fn member(&self, object: &Expression, member: &str, depth: usize) -> Option<Value> {
        let (evaluator, depth) = (self.evaluator(), depth.checked_sub(1)?);
        let evaluate = |value: &Expression| {
            if evaluator.secret_in(value).is_some() || evaluator.runs_command(value) {
                return None;
            }
            serde_json::to_value(evaluator.evaluate(value).ok()?).ok()
        };
        let part = |expression: &expr::Expression| Expression {
            expression: expression.clone(),
            ..object.clone()
        };
        if let Some([root, name]) = reference::path(object).as_deref()
            && root == "local"
        {
            return self.member(evaluator.local(name)?, member, depth);
        }
        let mut found = Some(Value::Null);
        match &object.expression {
            expr::Expression::Object(members) => {
                for (key, value) in members.iter() {
                    let name = match key {
                        ObjectKey::Ident(name) => name.as_str(),
                        ObjectKey::Expression(name) => name.as_str()?,
                    };
                    if name == member {
                        found = evaluate(&part(value.expr()));
                    }
                }
            }
            expr::Expression::FuncCall(call) if call.name.name.as_str() == "merge" => {
                for argument in call.args.iter() {
                    match self.member(&part(argument), member, depth) {
                        Some(Value::Null) if !call.args.expand_final() => {}
                        Some(Value::Null) => return None,
                        later => found = later,
                    }
                }
            }
            _ => {
                let value = evaluate(object).filter(|it| !it.is_null() && it != "")?;
                found = Some(value[member].clone());
            }
        }
        found
    }
}
