//! The variables and local values that an expression refers to.

use std::collections::BTreeSet;

use hcl_edit::Ident;
use hcl_edit::expr::{Expression, FuncCall, Traversal, TraversalOperator};
use hcl_edit::template::ForTemplateExpr;
use hcl_edit::visit::{self, Visit};

use super::workspace;

/// The references in an expression.
#[derive(Default)]
pub(super) struct Uses {
    pub(super) variables: BTreeSet<String>,
    /// Whether the expression uses `var` as a whole, or a variable whose name is computed.
    pub(super) any_variable: bool,
    pub(super) locals: BTreeSet<String>,
    /// Whether the expression refers to `terraform` or `tofu`, and so may use the workspace.
    pub(super) workspace: bool,
    /// Whether the expression calls `sensitive(…)`.
    pub(super) calls_sensitive: bool,
    /// Whether the arguments of `nonsensitive(…)` are skipped.
    skips_nonsensitive: bool,
}

impl Uses {
    /// Collects all references in an expression.
    pub(super) fn of(expression: &Expression) -> Self {
        let mut uses = Self::default();
        uses.visit_expr(expression);
        uses
    }

    /// Like [`Uses::of`], but skips the arguments of `nonsensitive(…)`.
    pub(super) fn outside_nonsensitive(expression: &Expression) -> Self {
        let mut uses = Self {
            skips_nonsensitive: true,
            ..Self::default()
        };
        uses.visit_expr(expression);
        uses
    }
}

impl Visit for Uses {
    fn visit_expr(&mut self, node: &Expression) {
        let name = node.as_variable().map(Ident::as_str);
        self.any_variable |= name == Some("var");
        self.workspace |= name.is_some_and(|name| workspace::OBJECTS.contains(&name));
        visit::visit_expr(self, node);
    }

    fn visit_for_template_expr(&mut self, node: &ForTemplateExpr) {
        self.visit_expr(&node.collection_expr);
        visit::visit_for_template_expr(self, node);
    }

    fn visit_func_call(&mut self, node: &FuncCall) {
        let name = node.name.name.as_str();
        self.calls_sensitive |= name == "sensitive";
        if !(self.skips_nonsensitive && name == "nonsensitive") {
            visit::visit_func_call(self, node);
        }
    }

    fn visit_traversal(&mut self, node: &Traversal) {
        let root = node.expr.as_variable().map(Ident::as_str);
        match (root, first_name(node)) {
            (Some("var"), Some(name)) => {
                self.variables.insert(name.to_owned());
                for operator in &node.operators {
                    self.visit_traversal_operator(operator.value());
                }
                return;
            }
            (Some("local"), Some(name)) => {
                self.locals.insert(name.to_owned());
            }
            _ => {}
        }
        visit::visit_traversal(self, node);
    }
}

/// The first name after the root: `a` in `var.a` and in `var["a"]`.
pub(super) fn first_name(traversal: &Traversal) -> Option<&str> {
    match traversal.operators.first()?.value() {
        TraversalOperator::GetAttr(name) => Some(name.as_str()),
        TraversalOperator::Index(index) => index.as_str(),
        _ => None,
    }
}
