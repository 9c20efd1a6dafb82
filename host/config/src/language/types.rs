//! OpenTofu's types, which of them convert to which, and the common type of several.
//! <https://github.com/zclconf/go-cty/blob/main/docs/convert.md>

use std::sync::Arc;

use super::failure::{Failure, Result};
use super::limit::{STEP, Shared, Size, spend};

/// The contents of an object or map, in the order in which they were written. A component receives
/// that order, and its keys may depend on it. Expressions must see only the [`sorted`] order.
pub(crate) type Fields<T> = hcl::Map<Arc<str>, T>;

/// The order in which OpenTofu visits fields.
pub(crate) fn sorted<T>(fields: &Fields<T>) -> impl Iterator<Item = (&Arc<str>, &T)> {
    let mut fields = Vec::from_iter(fields);
    fields.sort_unstable_by_key(|(name, _)| *name);
    fields.into_iter()
}

const INCONSISTENT: &str = "the values have no common type";

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Type {
    /// The type of a bare `null`. As a target, it accepts every type.
    Any,
    Bool,
    Number,
    String,
    Collection(Collection, Shared<Self>),
    Tuple(Shared<Vec<Self>>),
    Object(Shared<Fields<Self>>),
}

/// A collection whose elements all have one type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Collection {
    List,
    Set,
    Map,
}

impl Collection {
    pub(crate) fn of(self, element: Type) -> Type {
        Type::Collection(
            self,
            Shared::new(Size::from_iter([element.size()]), element),
        )
    }
}

impl Type {
    pub(crate) fn tuple(elements: Vec<Self>) -> Self {
        Self::Tuple(Shared::new(
            elements.iter().map(Self::size).collect(),
            elements,
        ))
    }

    pub(crate) fn object(fields: Fields<Self>) -> Self {
        let sizes = fields
            .iter()
            .map(|(name, field)| field.size().plus(name.len()));
        Self::Object(Shared::new(sizes.collect(), fields))
    }

    pub(super) fn size(&self) -> Size {
        match self {
            Self::Collection(_, element) => element.size(),
            Self::Tuple(elements) => elements.size(),
            Self::Object(fields) => fields.size(),
            _ => Size::flat(0),
        }
    }

    pub(crate) fn is(&self, wanted: Collection) -> bool {
        matches!(self, Self::Collection(collection, _) if *collection == wanted)
    }

    /// The collection that this type is, or most resembles.
    pub(crate) fn family(&self) -> Option<Collection> {
        match self {
            Self::Collection(collection, _) => Some(*collection),
            Self::Tuple(_) => Some(Collection::List),
            Self::Object(_) => Some(Collection::Map),
            _ => None,
        }
    }

    /// The type of the elements of a list, set or map.
    pub(crate) fn element(&self) -> Option<Self> {
        match self {
            Self::Collection(_, element) => Some(Self::clone(element)),
            _ => None,
        }
    }

    fn parts(&self) -> Vec<Self> {
        match self {
            Self::Tuple(elements) => elements.to_vec(),
            Self::Object(fields) => fields.values().cloned().collect(),
            _ => Vec::from_iter(self.element()),
        }
    }

    /// Whether this is a tuple or object that holds collections of different types.
    pub(super) fn has_mixed_collections(&self) -> bool {
        self.parts()
            .windows(2)
            .any(|pair| pair[0] != pair[1] && pair.iter().any(|part| part.family().is_some()))
    }

    fn is_concrete(&self) -> bool {
        *self != Self::Any && self.parts().iter().all(Self::is_concrete)
    }

    pub(super) fn at(&self, index: usize) -> Option<Self> {
        match self {
            Self::Tuple(elements) => elements.get(index).cloned(),
            _ => self.element(),
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<Self> {
        match self {
            Self::Object(fields) => fields.get(name).cloned(),
            _ => self.element(),
        }
    }

    pub(crate) fn name(&self) -> &'static str {
        match (self, self.family()) {
            (Self::Bool, _) => "true or false",
            (Self::Number, _) => "a number",
            (Self::String, _) => "a string",
            (_, Some(Collection::List)) => "a list",
            (_, Some(Collection::Set)) => "a set",
            (_, Some(Collection::Map)) => "an object",
            _ => "null",
        }
    }

    /// The type that a value of this type has once it is converted to `target`.
    pub(super) fn converted(&self, target: &Self) -> Result<Self> {
        spend(STEP)?;

        let mismatch =
            || Failure::from(format!("expected {}, found {}", target.name(), self.name()));
        let has_keys = |kind: &Self| kind.family().map(|family| family == Collection::Map);

        match (self, target) {
            (_, Self::Any) => Ok(self.clone()),
            (Self::Any, _)
            | (Self::Bool | Self::Number, Self::String)
            | (Self::String, Self::Bool | Self::Number) => Ok(target.clone()),
            _ if self == target => Ok(target.clone()),
            _ if has_keys(self) != has_keys(target) => Err(mismatch()),
            (Self::Tuple(own), Self::Tuple(wanted)) if own.len() == wanted.len() => own
                .iter()
                .zip(wanted.iter())
                .map(|(own, wanted)| own.converted(wanted))
                .collect::<Result<_>>()
                .map(Self::tuple),
            (_, Self::Object(wanted)) => wanted
                .iter()
                .map(|(name, wanted)| {
                    let own = self.field(name).ok_or(INCONSISTENT)?;
                    Ok((name.clone(), own.converted(wanted)?))
                })
                .collect::<Result<_>>()
                .map(Self::object),
            (_, Self::Collection(collection, element)) => {
                Ok(collection.of(common_element(*collection, &self.parts(), element)?))
            }
            _ => Err(mismatch()),
        }
    }

    /// Among types that all convert to each other, the lowest rank is chosen.
    fn rank(&self) -> u8 {
        match self {
            Self::String | Self::Collection(Collection::List | Collection::Map, _) => 0,
            Self::Collection(Collection::Set, _) => 2,
            Self::Any => 3,
            _ => 1,
        }
    }
}

/// The type of a collection's elements, which had the types `parts` and must convert to `wanted`.
fn common_element(collection: Collection, parts: &[Type], wanted: &Type) -> Result<Type> {
    if parts.is_empty() {
        return Ok(wanted.clone());
    }

    let convert = |parts: &[Type], target: &Type| {
        parts
            .iter()
            .map(|part| part.converted(target))
            .collect::<Result<Vec<_>>>()
    };
    let parts = convert(parts, wanted)?;
    let common = unify(&parts)?;
    let mut parts = convert(&parts, &common)?;

    // An `Any` inside the common type leaves differences, which OpenTofu may unify once more.
    let is_repeated = match collection {
        Collection::List => true,
        Collection::Map => matches!(common, Type::Collection(..) | Type::Object(_)),
        Collection::Set => false,
    };
    if is_repeated && *wanted == Type::Any && !common.is_concrete() {
        parts = convert(&parts, &unify(&parts)?)?;
    }

    // Only in a map does a bare `null` take the type of the collections beside it.
    parts.retain(|part| collection != Collection::Map || *part != Type::Any);
    parts.dedup();
    if parts.len() > 1 {
        return Err(INCONSISTENT.into());
    }
    Ok(parts.pop().unwrap_or(Type::Any))
}

/// The type to which OpenTofu converts values that must have the same type.
pub(crate) fn unify(types: &[Type]) -> Result<Type> {
    for kind in types {
        spend(kind.size().bytes)?;
    }

    let mut types = types.to_vec();
    types.dedup();
    if let [only] = &types[..] {
        return Ok(only.clone());
    }

    let has = |test: fn(&Type) -> bool| types.iter().any(test);
    if has(|kind| matches!(kind, Type::Tuple(_))) && has(|kind| matches!(kind, Type::Object(_))) {
        return Err(INCONSISTENT.into());
    }

    let known = || types.iter().filter(|kind| **kind != Type::Any);
    if let Some(family) = known().next().and_then(Type::family)
        && known().all(|kind| kind.family() == Some(family))
    {
        let (mut collections, literals): (Vec<_>, Vec<_>) =
            known().cloned().partition(|kind| kind.is(family));
        let has_null = types.contains(&Type::Any);
        if collections.is_empty() || literals.is_empty() {
            return if has_null {
                Ok(Type::Any)
            } else {
                unify_alike(family, &types)
            };
        }

        if !has_null && let Ok(merged) = unify_as(family, &literals) {
            collections.push(merged);
            if let Ok(common) = unify_as(family, &collections) {
                return Ok(common);
            }
        }
    }

    types.sort_by_key(|kind| (kind.rank(), kind.element().map(|element| element.rank())));
    types
        .iter()
        .find(|target| types.iter().all(|kind| kind.converted(target).is_ok()))
        .cloned()
        .ok_or_else(|| INCONSISTENT.into())
}

/// Unifies tuples or objects of one shape part by part, and anything else as a collection.
fn unify_alike(family: Collection, types: &[Type]) -> Result<Type> {
    let across = |part: &dyn Fn(&Type) -> Option<Type>| {
        let parts: Vec<_> = types.iter().filter_map(part).collect();
        unify(&parts)
    };
    let have_one_shape = types.windows(2).all(|pair| match pair {
        [Type::Tuple(a), Type::Tuple(b)] => a.len() == b.len(),
        [Type::Object(a), Type::Object(b)] => {
            a.len() == b.len() && a.keys().all(|name| b.contains_key(name))
        }
        _ => false,
    });

    match types.first() {
        Some(Type::Tuple(first)) if have_one_shape => (0..first.len())
            .map(|index| across(&|kind| kind.at(index)))
            .collect::<Result<_>>()
            .map(Type::tuple),
        Some(Type::Object(first)) if have_one_shape => first
            .keys()
            .map(|name| Ok((name.clone(), across(&|kind| kind.field(name))?)))
            .collect::<Result<_>>()
            .map(Type::object),
        _ => unify_as(family, types),
    }
}

fn unify_as(family: Collection, types: &[Type]) -> Result<Type> {
    let all_parts: Vec<_> = types.iter().flat_map(Type::parts).collect();
    let element = unify(&all_parts)?;
    if element.is_concrete() {
        for part in &all_parts {
            part.converted(&element)?;
        }
    }

    // `Any` leaves each collection to find its own type of elements.
    if element == Type::Any {
        for parts in types
            .iter()
            .map(Type::parts)
            .filter(|parts| !parts.is_empty())
        {
            let is_open =
                unify(&parts)? == Type::Any && parts.iter().any(|part| *part != Type::Any);
            if is_open && family != Collection::Map {
                return Err(INCONSISTENT.into());
            }
        }
    }

    Ok(family.of(element))
}
