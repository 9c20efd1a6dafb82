//! Attributes, indexes and splats.

use hcl_edit::Decorated;
use hcl_edit::expr::{Expression, Traversal, TraversalOperator};

use super::failure::{Failure, Result, all, unsupported};
use super::interpreter::{Interpreter, tuple};
use super::limit::{STEP, spend};
use super::number::Number;
use super::types::{Collection, Type};
use super::value::Value;

type Steps = [Decorated<TraversalOperator>];

const NO_KEY: &str = "the object has no such key";
const NO_INDEX: &str = "the index is out of range";

/// Whether a traversal is a name that only attributes and literal indexes follow.
pub(super) fn is_reference(traversal: &Traversal) -> bool {
    let is_literal = |step: &Decorated<TraversalOperator>| match step.value() {
        TraversalOperator::Index(key) => {
            matches!(key, Expression::String(_) | Expression::Number(_))
        }
        step => !is_splat(step),
    };
    traversal.expr.is_variable() && traversal.operators.iter().all(is_literal)
}

fn is_splat(step: &TraversalOperator) -> bool {
    matches!(
        step,
        TraversalOperator::AttrSplat(_) | TraversalOperator::FullSplat(_)
    )
}

pub(super) fn evaluate(scope: &Interpreter<'_>, traversal: &Traversal) -> Result<Value> {
    // The parser attaches a minus sign to the digits, although it binds more loosely.
    if let Expression::Number(number) = &traversal.expr
        && number.as_repr().is_some_and(|text| text.starts_with('-'))
    {
        return Err(unsupported("an index or splat after a negative number"));
    }

    follow(scope, scope.evaluate(&traversal.expr), &traversal.operators)
}

fn follow(scope: &Interpreter<'_>, mut result: Result<Value>, mut steps: &Steps) -> Result<Value> {
    while let Some((step, rest)) = steps.split_first() {
        spend(STEP)?;
        let (each, rest) = rest.split_at(reach(step, rest));

        result = match result {
            Err(failure @ Failure::Unsupported(_)) => return Err(failure),
            Err(failure) if is_splat(step) => Err(failure.with_type(Type::Any)),
            Err(failure)
                if failure
                    .kind()
                    .is_some_and(|kind| indexes_object(&kind, step)) =>
            {
                Err(failure.with_type(None))
            }
            Err(failure) => {
                let kind =
                    failure
                        .kind()
                        .and_then(|kind| match type_after(scope, kind, &steps[..1]) {
                            Ok(kind) => Some(kind),
                            Err(failure) => failure.kind(),
                        });
                Err(failure.with_type(kind))
            }
            Ok(value) if is_splat(step) => splat(scope, &value, each),
            Ok(value) => index(scope, &value, step),
        };
        steps = rest;
    }

    result
}

/// How many of the following steps a splat applies to each element.
fn reach(step: &TraversalOperator, rest: &Steps) -> usize {
    let is_dotted = |step: &&Decorated<TraversalOperator>| {
        matches!(
            step.value(),
            TraversalOperator::GetAttr(_) | TraversalOperator::LegacyIndex(_)
        )
    };

    match step {
        TraversalOperator::FullSplat(_) => rest.len(),
        TraversalOperator::AttrSplat(_) => rest.iter().take_while(is_dotted).count(),
        _ => 0,
    }
}

/// The key of a step into a value of type `kind`.
fn key(scope: &Interpreter<'_>, kind: &Type, step: &TraversalOperator) -> Result<Value> {
    match step {
        TraversalOperator::GetAttr(name) if kind.family() == Some(Collection::Map) => {
            Ok(name.as_str().into())
        }
        TraversalOperator::LegacyIndex(index) => {
            Ok(Number::integer(false, (**index).into()).into())
        }
        TraversalOperator::Index(key) => scope.evaluate(key).map_err(|failure| {
            // With a key of a known type, OpenTofu may still know the type of the element.
            let is_open = kind.element().is_none() || failure.kind() == Some(Type::Any);
            failure.with_type(is_open.then_some(Type::Any))
        }),
        _ => Err(format!("expected an object, found {}", kind.name()).into()),
    }
}

fn index(scope: &Interpreter<'_>, value: &Value, step: &TraversalOperator) -> Result<Value> {
    let key = key(scope, &value.kind(), step)?;
    let found = match value.kind().family() {
        Some(Collection::Map) => value.fields()?.get(&key.text()?).ok_or(NO_KEY),
        _ => value.ordered()?.get(key.count()?).ok_or(NO_INDEX),
    };
    Ok(found?.clone())
}

fn splat(scope: &Interpreter<'_>, value: &Value, each: &Steps) -> Result<Value> {
    let kind = value.kind();
    let elements = match kind.family() {
        Some(Collection::List | Collection::Set) => value.elements()?,
        _ if value.is_null() => &[],
        _ => std::slice::from_ref(value),
    };
    spend(STEP * elements.len())?;

    let results = elements
        .iter()
        .map(|element| follow(scope, Ok(element.clone()), each));
    let Some(element) = list_or_set_element(&kind) else {
        return tuple(results.collect()).map_err(|failure| failure.with_type(None));
    };

    let values = all(results).map_err(|failure| failure.with_type(None))?;
    let element = match values.first() {
        Some(first) => first.kind(),
        None => type_after(scope, element, each).map_err(|failure| failure.with_type(None))?,
    };

    spend(element.size().bytes.saturating_mul(values.len()))?;
    if values.iter().any(|value| value.kind() != element) {
        return Err(unsupported("a splat whose results differ in type"));
    }
    Ok(Value::list(element, values))
}

fn list_or_set_element(kind: &Type) -> Option<Type> {
    if kind.is(Collection::Map) {
        return None;
    }
    kind.element()
}

/// The type that steps lead to, where there is no value to apply them to.
fn type_after(scope: &Interpreter<'_>, kind: Type, steps: &Steps) -> Result<Type> {
    if kind == Type::Any {
        return Ok(kind);
    }
    let Some((step, rest)) = steps.split_first() else {
        return Ok(kind);
    };

    let (each, rest) = rest.split_at(reach(step, rest));
    let next = match kind.family() {
        _ if is_splat(step) => {
            let element = list_or_set_element(&kind)
                .ok_or_else(|| unsupported("this splat over an empty list"))?;
            Collection::List.of(type_after(scope, element, each)?)
        }
        _ if indexes_object(&kind, step) => key(scope, &kind, step)?.text().map(|_| Type::Any)?,
        Some(Collection::Map) => kind
            .field(&key(scope, &kind, step)?.text()?)
            .ok_or(NO_KEY)?,
        Some(Collection::List) => kind.at(key(scope, &kind, step)?.count()?).ok_or(NO_INDEX)?,
        _ => return Err(format!("{} has no keys", kind.name()).into()),
    };

    type_after(scope, next, rest)
}

/// Without a value, OpenTofu knows the type of `object.a`, but not that of `object["a"]`.
fn indexes_object(kind: &Type, step: &TraversalOperator) -> bool {
    matches!(kind, Type::Object(_)) && !matches!(step, TraversalOperator::GetAttr(_))
}
