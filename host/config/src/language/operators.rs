//! Unary, binary and conditional operators.

use hcl_edit::expr::{BinaryOp, BinaryOperator, Conditional, Expression, UnaryOp, UnaryOperator};

use super::failure::{Failure, Result, all, unsupported};
use super::interpreter::{Interpreter, kind_of};
use super::limit::spend;
use super::types::{Type, unify};
use super::value::Value;
use super::{functions, interpolation};

pub(super) fn unary(scope: &Interpreter<'_>, operation: &UnaryOp) -> Result<Value> {
    let operand = scope.evaluate(&operation.expr);
    let (result, kind) = match operation.operator.value() {
        UnaryOperator::Neg => (
            operand.and_then(|value| Ok(value.number()?.negate()?.into())),
            Type::Number,
        ),
        UnaryOperator::Not => (
            operand.and_then(|value| Ok((!value.flag()?).into())),
            Type::Bool,
        ),
    };
    result.map_err(|failure| failure.with_type(kind))
}

pub(super) fn binary(scope: &Interpreter<'_>, operation: &BinaryOp) -> Result<Value> {
    let operator = *operation.operator.value();
    let left = scope.evaluate(&operation.lhs_expr);
    let result = match operator {
        BinaryOperator::And | BinaryOperator::Or => logical(
            scope,
            left,
            &operation.rhs_expr,
            operator == BinaryOperator::Or,
        ),
        _ => all([left, scope.evaluate(&operation.rhs_expr)])
            .and_then(|operands| compute(&operands[0], operator, &operands[1])),
    };
    result.map_err(|failure| failure.with_type(result_type(operator)))
}

fn result_type(operator: BinaryOperator) -> Type {
    use BinaryOperator::{Div, Minus, Mod, Mul, Plus};
    match operator {
        Plus | Minus | Mul | Div | Mod => Type::Number,
        _ => Type::Bool,
    }
}

fn compute(a: &Value, operator: BinaryOperator, b: &Value) -> Result<Value> {
    if matches!(operator, BinaryOperator::Eq | BinaryOperator::NotEq) {
        spend(a.size().bytes.min(b.size().bytes))?;
        return Ok(((a == b) == (operator == BinaryOperator::Eq)).into());
    }

    let a = a.number()?;
    let b = b.number()?;
    Ok(match operator {
        BinaryOperator::Plus => a.add(&b).into(),
        BinaryOperator::Minus => a.subtract(&b).into(),
        BinaryOperator::Mul => a.multiply(&b)?.into(),
        BinaryOperator::Div => a.divide(&b)?.into(),
        BinaryOperator::Mod => a.remainder(&b)?.into(),
        BinaryOperator::LessEq | BinaryOperator::GreaterEq if a == b => true.into(),
        BinaryOperator::Less | BinaryOperator::LessEq => a.compare(&b).is_lt().into(),
        _ => a.compare(&b).is_gt().into(),
    })
}

/// `&&` and `||`. An operand that is `decisive` hides an error in the other, on either side, but
/// not a wrong type. Null decides as if it were false.
fn logical(
    scope: &Interpreter<'_>,
    left: Result<Value>,
    right: &Expression,
    decisive: bool,
) -> Result<Value> {
    let decides = |operand: &Result<Value>| match operand {
        Ok(value) => Ok((value.convert(&Type::Bool)? == Value::Bool(true)) == decisive),
        Err(failure) => match failure.kind() {
            Some(Type::Any | Type::Bool) => Ok(false),
            // OpenTofu would convert what is left of a template.
            None | Some(Type::String) => Err(untyped(failure)),
            Some(_) => Err(failure.clone()),
        },
    };

    if matches!(decides(&left), Ok(true)) && evident_type(right) == Some(Type::Bool) {
        return Ok(decisive.into());
    }

    let operands = [left, scope.evaluate(right)];
    if all(operands.iter().map(decides))?.contains(&true) {
        return Ok(decisive.into());
    }
    all(operands.map(|operand| operand?.flag())).map(|_| (!decisive).into())
}

/// The chosen result, converted to the common type of both.
pub(super) fn conditional(scope: &Interpreter<'_>, written: &Conditional) -> Result<Value> {
    let condition = scope
        .evaluate(&written.cond_expr)
        .and_then(|value| value.flag());
    let (chosen, other) = match condition {
        Err(failure @ Failure::Unsupported(_)) => return Err(failure),
        Ok(false) => (&written.false_expr, &written.true_expr),
        _ => (&written.true_expr, &written.false_expr),
    };

    let chosen = scope.evaluate(chosen);
    if condition.is_ok() && chosen.is_ok() && evident_type(other) == kind_of(&chosen) {
        return chosen;
    }

    let other = scope.evaluate(other);
    let common = match (kind_of(&chosen), kind_of(&other)) {
        (Some(Type::Any), kind) if chosen.is_ok() => kind,
        (kind, Some(Type::Any)) if other.is_ok() => kind,
        (Some(Type::Any), _) | (_, Some(Type::Any)) => Some(Type::Any),
        (Some(a), Some(b)) => Some(unify(&[a, b]).map_err(|failure| failure.of("conditional"))?),
        _ => None,
    };

    condition.map_err(|failure| failure.with_type(common.clone()))?;
    let value = chosen.map_err(|failure| {
        let kinds = failure.kind().zip(common.as_ref());
        failure.with_type(kinds.and_then(|(own, common)| own.converted(common).ok()))
    })?;

    // OpenTofu may fail to convert a literal with mixed elements to a list or map of another type.
    if scope.is_in_try
        && !value.is_null()
        && kind_of(&other).is_some_and(|kind| kind.element().is_some())
        && value.kind().has_mixed_collections()
    {
        return Err(unsupported(
            "a conditional with these types inside `try` or `can`",
        ));
    }

    match (common, other) {
        (Some(common), _) => value
            .convert(&common)
            .map_err(|failure| failure.with_type(common)),
        // Whatever the other type is, OpenTofu leaves a string as it is or rejects the module.
        (None, Err(failure)) if scope.is_in_try || value.kind() != Type::String => {
            Err(untyped(&failure))
        }
        _ => Ok(value),
    }
}

/// The refusal for an operand whose value is not needed, but whose type is.
fn untyped(failure: &Failure) -> Failure {
    match failure {
        Failure::Invalid(..) => unsupported("the type of an operand that has an error"),
        Failure::Unsupported(_) => failure.clone(),
    }
}

/// The type of an expression, if its form settles it. Such an operand need not be evaluated just
/// for its type, which might read a file or be refused.
fn evident_type(expression: &Expression) -> Option<Type> {
    match expression {
        Expression::Parenthesis(inner) => evident_type(inner.inner()),
        Expression::StringTemplate(template) => {
            interpolation::only_interpolation(template).map_or(Some(Type::String), evident_type)
        }
        Expression::UnaryOp(operation) if *operation.operator.value() == UnaryOperator::Not => {
            Some(Type::Bool)
        }
        Expression::Number(_) | Expression::UnaryOp(_) => Some(Type::Number),
        Expression::BinaryOp(operation) => Some(result_type(*operation.operator.value())),
        Expression::FuncCall(call) => functions::result_type(&call.name.name),
        _ => None,
    }
}
