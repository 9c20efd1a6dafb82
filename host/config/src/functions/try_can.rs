//! `try` and `can`. They cannot be ordinary functions, because the evaluator stops at the first
//! argument that fails.

use hcl::Value;
use hcl::eval::{Context, Evaluate};
use hcl_edit::expr::Expression;
use hcl_edit::visit_mut::{VisitMut, visit_expr_mut};

/// The name of the function that returns whether its argument evaluates without an error.
pub(crate) const CAN: &str = "can";

/// The name of the function that returns the first argument that evaluates without an error.
pub(crate) const TRY: &str = "try";

/// Replaces each call of `try` or `can` with its result.
pub(crate) fn resolve(expression: &Expression, context: &Context<'_>) -> Expression {
    let mut expression = expression.clone();
    Resolver(context).visit_expr_mut(&mut expression);
    expression
}

struct Resolver<'a>(&'a Context<'a>);

impl Resolver<'_> {
    /// The result of a call of `try` or `can`. Returns `None` for any other expression, and if all
    /// arguments of `try` fail. The call then stays in place, so that the evaluator reports the
    /// error.
    fn evaluate_call(&self, node: &Expression) -> Option<Value> {
        let call = node.as_func_call()?;
        let arguments = call.args.iter().cloned().map(hcl::Expression::from);
        let mut results = arguments.map(|argument| argument.evaluate(self.0).ok());
        match call.name.name.as_str() {
            TRY => results.flatten().next(),
            CAN => Some(results.all(|result| result.is_some()).into()),
            _ => None,
        }
    }
}

impl VisitMut for Resolver<'_> {
    fn visit_expr_mut(&mut self, node: &mut Expression) {
        visit_expr_mut(self, node);
        if let Some(result) = self.evaluate_call(node) {
            *node = hcl::Expression::from(result).into();
        }
    }
}
