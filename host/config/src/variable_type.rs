//! OpenTofu's type constraints for variables, and conversion to them.
//! <https://opentofu.org/docs/language/expressions/type-constraints/>

use hcl::eval::{Context, Evaluate};
use hcl::{Map, Value};
use hcl_edit::expr::{Expression, FuncCall, ObjectKey};
use keyhost_policy::descriptor::AttributeType;

use super::convert::{convert, type_of};
use super::functions::collections::set;
use super::parser;

/// A declared type.
#[derive(Clone)]
pub(super) enum Type {
    Any,
    /// `string`, `number` or `bool`.
    Primitive(AttributeType),
    List(Box<Self>),
    Set(Box<Self>),
    Map(Box<Self>),
    Object(Vec<Field>),
    Tuple(Vec<Self>),
}

/// An attribute of an object.
#[derive(Clone)]
pub(super) struct Field {
    name: String,
    kind: Type,
    /// The default of an optional attribute. `None` if the attribute is required.
    default: Option<Value>,
}

impl Type {
    /// Parses a type expression. Returns `None` if it is invalid.
    pub(super) fn of(expression: &Expression) -> Option<Self> {
        if let Expression::FuncCall(call) = expression {
            return Self::of_call(call);
        }
        // In JSON, the type expression is a string.
        if let Some(text) = expression.as_str() {
            let inner: Expression = parser::parse(text).ok()?;
            return if inner.is_str() {
                None
            } else {
                Self::of(&inner)
            };
        }
        match expression.as_variable()?.as_str() {
            "string" => Some(Self::Primitive(AttributeType::String)),
            "number" => Some(Self::Primitive(AttributeType::Number)),
            "bool" => Some(Self::Primitive(AttributeType::Bool)),
            "any" => Some(Self::Any),
            "list" => Some(Self::List(Self::Any.into())),
            "map" => Some(Self::Map(Self::Any.into())),
            _ => None,
        }
    }

    fn of_call(call: &FuncCall) -> Option<Self> {
        let arguments: Vec<_> = call.args.iter().collect();
        let [inner] = arguments[..] else {
            return None;
        };
        match call.name.name.as_str() {
            "list" => Some(Self::List(Self::of(inner)?.into())),
            "set" => Some(Self::Set(Self::of(inner)?.into())),
            "map" => Some(Self::Map(Self::of(inner)?.into())),
            "tuple" => {
                let elements = inner.as_array()?.iter().map(Self::of);
                Some(Self::Tuple(elements.collect::<Option<_>>()?))
            }
            "object" => {
                let fields = inner.as_object()?.iter();
                let fields = fields.map(|(name, field)| Field::of(name, field.expr()));
                Some(Self::Object(fields.collect::<Option<_>>()?))
            }
            _ => None,
        }
    }

    /// Whether a value from the environment or `-var` is a literal string, not an expression.
    pub(super) fn takes_literal_string(&self) -> bool {
        matches!(self, Self::Primitive(_))
    }

    /// Converts a value to this type. The error describes the expected type. Null matches every
    /// type.
    pub(super) fn coerce(&self, value: Value) -> Result<Value, String> {
        let mismatch =
            |wanted: &str, value: &Value| Err(format!("{wanted}, not {}", type_of(value)));
        match (self, value) {
            (Self::Any, value) | (_, value @ Value::Null) => Ok(value),
            (Self::Primitive(wanted), value) => {
                let json = convert(&value, *wanted);
                let json = json.map_err(|found| format!("{wanted}, not {found}"))?;
                hcl::to_value(json).map_err(|_| wanted.to_string())
            }
            (Self::List(kind), Value::Array(elements)) => {
                kind.coerce_all(elements).map(Value::Array)
            }
            (Self::Set(kind), Value::Array(elements)) => {
                Ok(Value::Array(set(kind.coerce_all(elements)?)))
            }
            (Self::Tuple(kinds), Value::Array(elements)) => {
                if kinds.len() != elements.len() {
                    return Err(format!(
                        "a tuple of {} elements, not {}",
                        kinds.len(),
                        elements.len()
                    ));
                }
                let elements = kinds.iter().zip(elements);
                let elements = elements.map(|(kind, element)| kind.coerce(element));
                elements.collect::<Result<_, _>>().map(Value::Array)
            }
            (Self::Map(kind), Value::Object(fields)) => {
                let fields = fields.into_iter();
                let fields = fields.map(|(name, value)| Ok((name, kind.coerce(value)?)));
                fields.collect::<Result<_, _>>().map(Value::Object)
            }
            (Self::Object(fields), Value::Object(mut given)) => {
                let fields = fields.iter().map(|field| field.take(&mut given));
                fields.collect::<Result<_, _>>().map(Value::Object)
            }
            (Self::List(_) | Self::Set(_) | Self::Tuple(_), value) => mismatch("a list", &value),
            (Self::Map(_) | Self::Object(_), value) => mismatch("an object", &value),
        }
    }

    fn coerce_all(&self, elements: Vec<Value>) -> Result<Vec<Value>, String> {
        let elements = elements.into_iter();
        elements.map(|element| self.coerce(element)).collect()
    }
}

impl Field {
    fn of(name: &ObjectKey, kind: &Expression) -> Option<Self> {
        let name = match name {
            ObjectKey::Ident(name) => name.as_str(),
            ObjectKey::Expression(name) => name.as_str()?,
        };
        let name = name.to_owned();
        let optional = kind.as_func_call();
        let optional = optional.filter(|call| call.name.name.as_str() == "optional");
        let Some(optional) = optional else {
            let (kind, default) = (Type::of(kind)?, None);
            return Some(Self {
                name,
                kind,
                default,
            });
        };
        let mut arguments = optional.args.iter();
        let kind = Type::of(arguments.next()?)?;
        let default = match arguments.next() {
            None => Value::Null,
            Some(default) => {
                let default = hcl::Expression::from(default.clone());
                kind.coerce(default.evaluate(&Context::new()).ok()?).ok()?
            }
        };
        Some(Self {
            name,
            kind,
            default: Some(default),
        })
    }

    /// Takes the attribute out of an object.
    fn take(&self, object: &mut Map<String, Value>) -> Result<(String, Value), String> {
        let value = match (object.swap_remove(&self.name), &self.default) {
            (None, None) => return Err(format!("an object with {}", self.name)),
            (None | Some(Value::Null), Some(default)) => default.clone(),
            (Some(value), _) => self.kind.coerce(value)?,
        };
        Ok((self.name.clone(), value))
    }
}

#[cfg(test)]
mod tests {
    use hcl::value;

    use super::Type;

    fn parse(text: &str) -> Option<Type> {
        Type::of(&text.parse().expect("expression"))
    }

    #[test]
    fn parses_opentofu_type_constraints() {
        for known in [
            "string",
            "\"string\"",
            "any",
            "list",
            "list(string)",
            "map(any)",
            "object({ a = optional(string), \"b\" = number })",
            "tuple([string, bool])",
            "\"set(string)\"",
        ] {
            assert!(parse(known).is_some(), "{known}");
        }
        for unknown in [
            "strin",
            "list(strin)",
            "object({ a = strin })",
            "object(string)",
            "text(string)",
            "1",
            "\"\"",
            "\"\\\"string\\\"\"",
            "null",
        ] {
            assert!(parse(unknown).is_none(), "{unknown}");
        }
    }

    /// The expected values come from `tofu console`.
    #[test]
    fn values_are_converted_to_the_declared_type() {
        for (kind, given, expected) in [
            ("list(string)", value!([1, true]), value!(["1", "true"])),
            ("set(string)", value!(["b", "a", "b"]), value!(["a", "b"])),
            ("map(number)", value!({ "a" = "1" }), value!({ "a" = 1 })),
            (
                "object({ a = optional(string, \"x\"), b = optional(string) })",
                value!({ "c" = 1 }),
                value!({ "a" = "x", "b" = null }),
            ),
            ("tuple([string, any])", value!([1, [2]]), value!(["1", [2]])),
        ] {
            let coerced = parse(kind).map(|kind| kind.coerce(given));
            assert_eq!(coerced, Some(Ok(expected)), "{kind}");
        }
        for (kind, given) in [
            ("list(string)", value!("a")),
            ("object({ a = string })", value!({})),
            ("map(number)", value!({ "a" = "x" })),
            ("tuple([string])", value!([])),
        ] {
            assert!(parse(kind).is_some_and(|kind| kind.coerce(given).is_err()));
        }
    }
}
