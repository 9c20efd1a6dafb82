//! `try` and `can`. They cannot be ordinary functions, because the evaluator stops at the first
//! argument that fails.

use hcl::eval::{Context, ErrorKind, Evaluate};
use hcl_edit::expr::Expression;
use hcl_edit::visit_mut::{VisitMut, visit_expr_mut};

use super::exact::is_unsupported;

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
    /// What replaces a call of `try` or `can`. Returns `None` for any other expression, and if all
    /// arguments of `try` fail. The call then stays in place, so that the evaluator reports the
    /// error.
    fn replacement(&self, node: &Expression) -> Option<Expression> {
        let call = node.as_func_call()?;
        let name = call.name.name.as_str();
        if ![TRY, CAN].contains(&name) {
            return None;
        }
        for argument in &call.args {
            match hcl::Expression::from(argument.clone()).evaluate(self.0) {
                Ok(value) if name == TRY => return Some(hcl::Expression::from(value).into()),
                // OpenTofu may not fail here, so the argument stays and reports its error.
                Err(error) if matches!(error.kind(), ErrorKind::FuncCall(_, it) if is_unsupported(it)) =>
                {
                    return Some(argument.clone());
                }
                Err(_) if name == CAN => return Some(false.into()),
                _ => {}
            }
        }
        (name == CAN).then(|| true.into())
    }
}

impl VisitMut for Resolver<'_> {
    fn visit_expr_mut(&mut self, node: &mut Expression) {
        visit_expr_mut(self, node);
        if let Some(replacement) = self.replacement(node) {
            *node = replacement;
        }
    }
}
