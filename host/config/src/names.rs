//! The names in an expression: which of them are known, and which local values it
//! refers to.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use hcl_edit::expr::{Expression, ForExpr, FuncCall, Traversal};
use hcl_edit::template::ForDirective;
use hcl_edit::visit::{self, Visit};
use hcl_edit::{Decorated, Ident};

use super::document;
use super::functions;
use super::functions::attempts::{CAN, TRY};
use super::uses::{Uses, first_name};
use super::variable::Variable;

/// The name is not told: it may be a secret whose quotes were forgotten.
pub(super) const UNKNOWN: &str = "unknown name\n\
     help: put strings in quotes, or use var.NAME, local.NAME, path.NAME or a function";

const LOCAL_BY_NAME: &str = "expected a reference of the form local.NAME";

const EARLY: &str = "neither variables nor local values can be used here";

const FOREIGN: &str = "neither functions nor loops are allowed here";

/// The evaluator calls itself for each `[*]`.
const MOST_PARTS: usize = 64;

/// What expressions can refer to.
#[derive(Default)]
pub(super) struct Known {
    pub(super) variables: BTreeMap<String, Variable>,
    /// Evaluated where something refers to them, and not before.
    pub(super) locals: BTreeMap<String, document::Expression>,
    /// Whether functions and loops are refused.
    pub(super) is_foreign: bool,
    /// Whether the expression is read before there are variables and local values.
    pub(super) is_early: bool,
}

impl Known {
    /// The local values that an expression refers to, or what is wrong with its
    /// names.
    pub(super) fn locals_in(&self, expression: &Expression) -> Result<BTreeSet<String>, String> {
        let mut names = Names {
            known: self,
            problem: None,
            bound: Vec::new(),
            locals: BTreeSet::new(),
        };
        names.visit_expr(expression);
        match names.problem {
            None => Ok(names.locals),
            Some(problem) => Err(problem),
        }
    }

    /// The variables that are secret.
    pub(super) fn sensitive(&self) -> impl Iterator<Item = &str> {
        let variables = self.variables.iter();
        let sensitive = variables.filter(|(_, variable)| variable.is_sensitive);
        sensitive.map(|(name, _)| name.as_str())
    }

    /// A secret that an expression refers to, also through local values.
    pub(super) fn secret_in(&self, expression: &Expression) -> Option<String> {
        self.uses(expression, Uses::secret_in).find_map(|uses| {
            if uses.marks {
                return Some("a value that is marked as sensitive".to_owned());
            }
            if let Some(name) = self.sensitive().find(|name| uses.variables.contains(*name)) {
                return Some(format!("the sensitive variable {name}"));
            }
            let name = self.sensitive().next().filter(|_| uses.any_variable)?;
            Some(format!("all variables, including the sensitive {name}"))
        })
    }

    /// Whether an expression refers to a variable, also through local values.
    pub(super) fn has_variable(&self, expression: &Expression, name: &str) -> bool {
        let mut uses = self.uses(expression, Uses::of);
        uses.any(|uses| uses.any_variable || uses.variables.contains(name))
    }

    /// Whether an expression refers to any variable or to the workspace, also through local values.
    pub(super) fn varies(&self, expression: &Expression) -> bool {
        let mut uses = self.uses(expression, Uses::of);
        uses.any(|uses| uses.any_variable || uses.workspace || !uses.variables.is_empty())
    }

    /// What an expression refers to, and each local value that takes part.
    fn uses<'a>(
        &'a self,
        expression: &'a Expression,
        of: fn(&Expression) -> Uses,
    ) -> impl Iterator<Item = Uses> + 'a {
        let mut seen = BTreeSet::new();
        let mut left = vec![expression];
        iter::from_fn(move || {
            let uses = of(left.pop()?);
            for name in &uses.locals {
                let local = self.locals.get(name);
                let local = local.filter(|_| seen.insert(name.clone()));
                left.extend(local.map(|it| &it.expression));
            }
            Some(uses)
        })
    }

    /// What is wrong with a reference, if anything.
    fn problem(&self, root: &str, name: &str) -> Option<String> {
        Some(match root {
            "var" | "local" if self.is_early => EARLY.to_owned(),
            "var" => match self.variables.get(name) {
                Some(variable) if variable.has_value() => return None,
                Some(Variable {
                    withheld: Some(reason),
                    ..
                }) => format!("the value of the variable {name} is not known\n  {reason}"),
                Some(_) => format!(
                    "the variable {name} has no value\n\
                     help: set KEYHOST_VAR_{name} or TF_VAR_{name}, pass -var or -var-file, or add a default"
                ),
                None => {
                    format!("var.{name} is not declared\nhelp: add a variable \"{name}\" block")
                }
            },
            "local" if self.locals.contains_key(name) => return None,
            "local" => format!("local.{name} is not defined"),
            "path" => return None,
            "terraform" if name == "workspace" => return None,
            "key_provider" => {
                format!("{root}.{name} is a key provider, but this attribute does not take keys")
            }
            "data" | "module" | "each" | "count" | "self" | "terraform" => format!(
                "{root} cannot be used here, because encryption is configured before planning"
            ),
            _ => UNKNOWN.to_owned(),
        })
    }
}

/// Looks for names that cannot be resolved, to say so better than evaluation
/// does, and for local values.
struct Names<'a> {
    known: &'a Known,
    /// The first one.
    problem: Option<String>,
    /// The names that loops around give to elements.
    bound: Vec<String>,
    locals: BTreeSet<String>,
}

impl Names<'_> {
    fn refuse(&mut self, problem: impl Into<String>) {
        self.problem.get_or_insert_with(|| problem.into());
    }

    /// What a loop runs over does not know the names that the loop gives to elements.
    fn nest(
        &mut self,
        collection: &Expression,
        (key, value): (Option<&Decorated<Ident>>, &Decorated<Ident>),
        visit: impl FnOnce(&mut Self),
    ) {
        self.visit_expr(collection);
        if self.known.is_foreign {
            self.refuse(FOREIGN);
        }
        let outer = self.bound.len();
        let names = key.into_iter().chain([value]);
        self.bound
            .extend(names.map(|name| name.as_str().to_owned()));
        visit(self);
        self.bound.truncate(outer);
    }

    /// A name that no loop gives.
    fn free<'a>(&self, expression: &'a Expression) -> Option<&'a str> {
        let name = expression.as_variable()?.as_str();
        let is_bound = self.bound.iter().any(|bound| bound == name);
        (!is_bound).then_some(name)
    }
}

impl Visit for Names<'_> {
    fn visit_expr(&mut self, node: &Expression) {
        // The word alone: no name stands behind it.
        if self.free(node) == Some("local") {
            self.refuse(LOCAL_BY_NAME);
        }
        visit::visit_expr(self, node);
    }

    fn visit_traversal(&mut self, node: &Traversal) {
        match (self.free(&node.expr), first_name(node)) {
            (Some(root), Some(name)) => {
                if let Some(problem) = self.known.problem(root, name) {
                    self.refuse(problem);
                }
                if root == "local" {
                    self.locals.insert(name.to_owned());
                }
            }
            (Some("local"), None) => self.refuse(LOCAL_BY_NAME),
            _ => {}
        }
        if node.operators.len() > MOST_PARTS {
            self.refuse(format!("a reference can have at most {MOST_PARTS} parts"));
        }
        for operator in &node.operators {
            self.visit_traversal_operator(operator.value());
        }
        // A name before an operator was judged with it.
        if node.expr.as_variable().is_none() {
            self.visit_expr(&node.expr);
        }
    }

    fn visit_func_call(&mut self, node: &FuncCall) {
        let name = node.name.name.as_str();
        if self.known.is_foreign {
            self.refuse(FOREIGN);
        } else if !node.name.namespace.is_empty() || !functions::is_known(name) {
            // The name is not told: it may be a secret whose quotes were forgotten.
            let known = functions::names();
            self.refuse(format!("unknown function\nhelp: the functions are {known}"));
        } else if [TRY, CAN].contains(&name) && !self.bound.is_empty() {
            self.refuse(format!("{name} is not supported inside a `for` expression"));
        }
        visit::visit_func_call(self, node);
    }

    fn visit_for_expr(&mut self, node: &ForExpr) {
        let intro = &node.intro;
        let names = (intro.key_var.as_ref(), &intro.value_var);
        self.nest(&intro.collection_expr, names, |visitor| {
            if let Some(key) = &node.key_expr {
                visitor.visit_expr(key);
            }
            visitor.visit_expr(&node.value_expr);
            if let Some(cond) = &node.cond {
                visitor.visit_expr(&cond.expr);
            }
        });
    }

    fn visit_for_directive(&mut self, node: &ForDirective) {
        let node = &node.for_expr;
        let names = (node.key_var.as_ref(), &node.value_var);
        self.nest(&node.collection_expr, names, |visitor| {
            visitor.visit_template(&node.template);
        });
    }
}
