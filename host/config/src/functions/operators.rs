//! OpenTofu's semantics for operators, loops and templates. The `hcl` crate's versions wrap on
//! overflow, panic or iterate in a different order, so these constructs are rewritten into calls of
//! internal functions. Configurations cannot call the internal functions by name.

use hcl::eval::FuncArgs;
use hcl::{Number, Value};
use hcl_edit::Ident;
use hcl_edit::expr::{BinaryOperator, Expression, ForIntro, FuncCall, UnaryOperator};
use hcl_edit::template::{Element, ForTemplateExpr, Interpolation, StringTemplate};
use hcl_edit::visit_mut::{self, VisitMut};

use super::Function;
use super::arguments::{negative_zero, to_number, to_text, values};
use super::exact::unsupported;
use crate::nfc;

/// The prefix of the internal functions' names.
pub(crate) const PREFIX: &str = "keyhost_";

const SORTED: &str = "keyhost_sorted";
const TYPED_EQUAL: &str = "keyhost_typed_equal";
const TYPED_DIFFER: &str = "keyhost_typed_differ";
const NEGATIVE_ZERO: &str = "keyhost_negative_zero";
const TEXT: &str = "keyhost_text";

/// The functions, by name.
pub(super) const FUNCTIONS: [(&str, Function); 16] = [
    ("keyhost_add", |pair| {
        let exact_operation = |a: i128, b, exponent| Some((a.checked_add(b)?, exponent));
        compute(pair, exact_operation, |a, b| a + b)
    }),
    ("keyhost_subtract", |pair| {
        let exact_operation = |a: i128, b, exponent| Some((a.checked_sub(b)?, exponent));
        compute(pair, exact_operation, |a, b| a - b)
    }),
    ("keyhost_multiply", |pair| {
        let exact_operation = |a: i128, b, exponent| Some((a.checked_mul(b)?, 2 * exponent));
        compute(without_negative_zero(pair)?, exact_operation, |a, b| a * b)
    }),
    ("keyhost_divide", |pair| {
        let exact_operation = |a: i128, b, _| (a.checked_rem(b)? == 0).then(|| (a / b, 0));
        compute(without_negative_zero(pair)?, exact_operation, |a, b| a / b)
    }),
    ("keyhost_remain", |pair| {
        let exact_operation = |a: i128, b, exponent| Some((a.checked_rem(b)?, exponent));
        compute(pair, exact_operation, |a, b| a % b)
    }),
    ("keyhost_equal", |pair| Ok(is_equal(pair)?.into())),
    ("keyhost_differ", |pair| Ok((!is_equal(pair)?).into())),
    ("keyhost_less", |pair| compare(pair, |a, b| a < b)),
    ("keyhost_most", |pair| compare(pair, |a, b| a <= b)),
    ("keyhost_more", |pair| compare(pair, |a, b| a > b)),
    ("keyhost_least", |pair| compare(pair, |a, b| a >= b)),
    (TYPED_EQUAL, |pair| Ok(is_equal_if_typed(pair)?.into())),
    (TYPED_DIFFER, |pair| Ok((!is_equal_if_typed(pair)?).into())),
    (NEGATIVE_ZERO, |_| Err(negative_zero())),
    (SORTED, sorted),
    (TEXT, |value| {
        let [value] = values(value)?;
        to_text(value).map(Value::from)
    }),
];

fn name(operator: BinaryOperator) -> Option<&'static str> {
    Some(match operator {
        BinaryOperator::Plus => "keyhost_add",
        BinaryOperator::Minus => "keyhost_subtract",
        BinaryOperator::Mul => "keyhost_multiply",
        BinaryOperator::Div => "keyhost_divide",
        BinaryOperator::Mod => "keyhost_remain",
        BinaryOperator::Eq => "keyhost_equal",
        BinaryOperator::NotEq => "keyhost_differ",
        BinaryOperator::Less => "keyhost_less",
        BinaryOperator::LessEq => "keyhost_most",
        BinaryOperator::Greater => "keyhost_more",
        BinaryOperator::GreaterEq => "keyhost_least",
        BinaryOperator::And | BinaryOperator::Or => return None,
    })
}

fn numbers(pair: FuncArgs) -> Result<[Number; 2], String> {
    let [a, b] = values(pair)?;
    Ok([to_number(&a)?, to_number(&b)?])
}

/// Splits a number into its decimal significand and exponent.
fn decimal(number: Number) -> Option<(i128, i32)> {
    let signed = number.as_i64().map(i128::from);
    if let Some(integer) = signed.or_else(|| number.as_u64().map(i128::from)) {
        return Some((integer, 0));
    }
    let text = format!("{:e}", number.as_f64()?);
    let (digits, exponent) = text.split_once('e')?;
    let fraction = digits.split_once('.').map_or("", |(_, fraction)| fraction);
    let exponent = exponent.parse::<i32>().ok()? - i32::try_from(fraction.len()).ok()?;
    Some((digits.replace('.', "").parse().ok()?, exponent))
}

/// Scales two numbers to integer significands with a common decimal exponent.
fn aligned(a: Number, b: Number) -> Option<(i128, i128, i32)> {
    let ((a, a_exponent), (b, b_exponent)) = (decimal(a)?, decimal(b)?);
    let exponent = a_exponent.min(b_exponent);
    let align = |digits: i128, from: i32| {
        let zeros = u32::try_from(from - exponent).ok()?;
        digits.checked_mul(10_i128.checked_pow(zeros)?)
    };
    Some((align(a, a_exponent)?, align(b, b_exponent)?, exponent))
}

/// Computes in decimal if the result is exact, and otherwise in floating point. Floating point
/// alone would differ from OpenTofu, which has enough precision that 0.1 * 3 is 0.3.
fn compute(
    pair: FuncArgs,
    exact_operation: fn(i128, i128, i32) -> Option<(i128, i32)>,
    float_operation: fn(f64, f64) -> f64,
) -> Result<Value, String> {
    let [a, b] = numbers(pair)?;
    let exact = aligned(a, b).and_then(|(a, b, exponent)| exact_operation(a, b, exponent));
    let exact = exact.map(|(mut digits, mut exponent)| {
        while exponent < 0 && digits % 10 == 0 {
            (digits, exponent) = (digits / 10, exponent + 1);
        }
        (digits, exponent)
    });
    if let Some((result, 0)) = exact {
        let signed = i64::try_from(result).map(Number::from);
        let exact = signed.or_else(|_| u64::try_from(result).map(Number::from));
        return exact
            .map(Value::from)
            .map_err(|_| "the result is too large".to_owned());
    }
    let result = match exact {
        Some((digits, exponent)) => format!("{digits}e{exponent}").parse().unwrap_or(f64::NAN),
        None => {
            let [a, b] = [a, b].map(|number| number.as_f64().unwrap_or(f64::NAN));
            float_operation(a, b)
        }
    };
    Number::from_f64(result)
        .map(Value::from)
        .ok_or_else(|| "the result is not a finite number".to_owned())
}

fn is_equal(pair: FuncArgs) -> Result<bool, String> {
    let [a, b] = values(pair)?;
    Ok(nfc::value(a) == nfc::value(b))
}

/// In OpenTofu, a list differs from a tuple or set with the same elements, and a map from an object.
fn is_equal_if_typed(pair: FuncArgs) -> Result<bool, String> {
    let is_collection = pair.iter().any(|it| it.is_array() || it.is_object());
    match is_equal(pair)? {
        true if is_collection => Err(unsupported(
            "comparing collections that may differ only in type; compare their `length` or `jsonencode`",
        )),
        is_equal => Ok(is_equal),
    }
}

/// Checks the operands of a product or quotient.
fn without_negative_zero(pair: FuncArgs) -> Result<FuncArgs, String> {
    let numbers = pair.iter().filter_map(|it| to_number(it).ok()?.as_f64());
    match numbers.product::<f64>() {
        product if product == 0.0 && product.is_sign_negative() => Err(negative_zero()),
        _ => Ok(pair),
    }
}

fn compare(pair: FuncArgs, holds: fn(&Number, &Number) -> bool) -> Result<Value, String> {
    let [a, b] = numbers(pair)?;
    Ok(holds(&a, &b).into())
}

/// Sorts an object, so that loops visit it in key order.
fn sorted(value: FuncArgs) -> Result<Value, String> {
    let [mut value] = values(value)?;
    if let Value::Object(fields) = &mut value {
        fields.sort_keys();
    }
    Ok(value)
}

/// Rewrites an expression's operators, loops and templates into calls of this module's functions,
/// which have OpenTofu's semantics. `is_typed` says whether an operand may be a list, set or map.
pub(crate) fn replace(
    expression: &Expression,
    is_typed: &dyn Fn(&Expression) -> bool,
) -> Expression {
    let mut expression = expression.clone();
    Operators { is_typed }.visit_expr_mut(&mut expression);
    expression
}

struct Operators<'a> {
    is_typed: &'a dyn Fn(&Expression) -> bool,
}

fn wrap(node: &mut Expression, function: &str) {
    let inner = std::mem::replace(node, Expression::null());
    *node = call(function, [inner]);
}

fn call(function: &str, arguments: impl IntoIterator<Item = Expression>) -> Expression {
    FuncCall::new(Ident::new(function), arguments.into_iter().collect()).into()
}

impl VisitMut for Operators<'_> {
    fn visit_expr_mut(&mut self, node: &mut Expression) {
        let typed = node.as_binary_op().and_then(|it| {
            let name = match it.operator.value() {
                BinaryOperator::Eq => TYPED_EQUAL,
                BinaryOperator::NotEq => TYPED_DIFFER,
                _ => return None,
            };
            ((self.is_typed)(&it.lhs_expr) || (self.is_typed)(&it.rhs_expr)).then_some(name)
        });
        visit_mut::visit_expr_mut(self, node);
        let replaced = match node {
            Expression::UnaryOp(it) if *it.operator.value() == UnaryOperator::Neg => {
                Some(call("keyhost_multiply", [(-1).into(), it.expr.clone()]))
            }
            Expression::Number(it)
                if it.as_f64() == Some(0.0)
                    && it.as_repr().is_some_and(|it| it.starts_with('-')) =>
            {
                Some(call(NEGATIVE_ZERO, []))
            }
            Expression::BinaryOp(it) => typed
                .or(name(*it.operator.value()))
                .map(|name| call(name, [it.lhs_expr.clone(), it.rhs_expr.clone()])),
            // The only namespace that gets this far is `core`, which names the same functions.
            Expression::FuncCall(it) => {
                it.name.namespace.clear();
                None
            }
            _ => None,
        };
        if let Some(replaced) = replaced {
            *node = replaced;
        }
    }

    fn visit_for_intro_mut(&mut self, node: &mut ForIntro) {
        self.visit_expr_mut(&mut node.collection_expr);
        wrap(&mut node.collection_expr, SORTED);
    }

    fn visit_for_template_expr_mut(&mut self, node: &mut ForTemplateExpr) {
        self.visit_expr_mut(&mut node.collection_expr);
        wrap(&mut node.collection_expr, SORTED);
        self.visit_template_mut(&mut node.template);
    }

    fn visit_string_template_mut(&mut self, node: &mut StringTemplate) {
        let is_single_element = node.len() == 1;
        for element in node.iter_mut() {
            match element {
                // A template that is a single interpolation keeps the value's type.
                Element::Interpolation(only) if is_single_element => {
                    self.visit_expr_mut(&mut only.expr)
                }
                element => self.visit_element_mut(element),
            }
        }
    }

    fn visit_interpolation_mut(&mut self, node: &mut Interpolation) {
        self.visit_expr_mut(&mut node.expr);
        wrap(&mut node.expr, TEXT);
    }
}
