//! Checks the WIT files: a host function that receives a secret handle must return nothing that the
//! component can read, unless the function needs a grant.

use std::collections::BTreeSet;

use wit_parser::{Function, LiveTypes, Resolve, Type, TypeDefKind, TypeId, WorldId, WorldItem};

use super::{GRANTED, Kind};

/// Functions that deliberately leak a secret, and one that does not, to test the leak detection.
const PLANTED_LEAKS: &str = "
package keyhost:planted;
interface leaks {
    use keyhost:plugin/handles@0.2.0.{key, secret};
    use keyhost:plugin/handles@0.2.0.{key as renamed};
    record share { index: u8, value: borrow<key> }
    variant body { empty, token(secret) }
    resource hasher {
        constructor(seed: borrow<key>);
        update: func(input: borrow<key>);
        finish: func() -> list<u8>;
    }
    in-list: func(keys: list<borrow<key>>) -> list<u8>;
    in-record: func(share: share) -> u32;
    nested: func(input: option<tuple<string, result<u8, body>>>) -> bool;
    aliased: func(input: borrow<renamed>) -> u8;
    by-error: func(input: borrow<key>) -> result<key>;
    by-count: func(input: borrow<key>) -> list<key>;
    harmless: func(shares: list<share>) -> key;
}
world planted {
    import leaks;
    use keyhost:plugin/handles@0.2.0.{key};
    import bare: func(input: borrow<key>) -> u8;
}
";

fn is_secret(resolve: &Resolve, resource: TypeId) -> bool {
    matches!(
        resolve.types[resource].name.as_deref(),
        Some("key" | "secret")
    )
}

/// Every type that occurs in `types`, however deeply nested.
fn nested_types(resolve: &Resolve, types: impl IntoIterator<Item = Type>) -> Vec<TypeId> {
    let mut live = LiveTypes::default();
    types.into_iter().for_each(|ty| live.add_type(resolve, &ty));
    live.iter().collect()
}

/// Whether a type is just a handle to a secret, which reveals nothing to the component.
fn is_opaque(resolve: &Resolve, ty: Type) -> bool {
    let is_opaque = |id: TypeId| match resolve.types[id].kind {
        TypeDefKind::Handle(_) | TypeDefKind::Type(Type::Id(_)) => true,
        TypeDefKind::Resource => is_secret(resolve, id),
        _ => false,
    };
    matches!(ty, Type::Id(_)) && nested_types(resolve, [ty]).into_iter().all(is_opaque)
}

/// `None` if the function receives no secret. Otherwise, whether the secret can reach the
/// component through the result or through another resource.
fn leaks(resolve: &Resolve, function: &Function) -> Option<bool> {
    let (secrets, others): (Vec<_>, Vec<_>) = nested_types(
        resolve,
        function.params.iter().map(|parameter| parameter.ty),
    )
    .into_iter()
    .filter(|id| resolve.types[*id].kind == TypeDefKind::Resource)
    .partition(|id| is_secret(resolve, *id));
    let is_visible = function.result.is_some_and(|ty| !is_opaque(resolve, ty));
    (!secrets.is_empty()).then_some(is_visible || !others.is_empty())
}

/// The imported functions that receive a secret: those that leak it if `leaking` is true, and
/// otherwise those that do not.
fn imports(resolve: &Resolve, world: WorldId, leaking: bool) -> BTreeSet<&str> {
    let items = resolve.worlds[world].imports.values();
    let functions = items.flat_map(|item| match item {
        WorldItem::Interface { id, .. } => resolve.interfaces[*id].functions.values().collect(),
        WorldItem::Function(function) => vec![function],
        WorldItem::Type { .. } => Vec::new(),
    });
    functions
        .filter(|function| leaks(resolve, function) == Some(leaking))
        .map(|function| function.name.as_str())
        .collect()
}

#[test]
fn has_a_world_for_every_kind() {
    for kind in Kind::all() {
        super::world(kind).expect("a world");
    }
}

#[test]
fn no_ungranted_function_reveals_a_secret() {
    let (resolve, package) = super::parse().expect("the contract");
    let mut opaque = BTreeSet::new();
    for (name, world) in &resolve.packages[package].worlds {
        let allowed = BTreeSet::from_iter((name == GRANTED).then_some("reveal"));
        assert_eq!(imports(&resolve, *world, true), allowed, "{name}");
        opaque.extend(imports(&resolve, *world, false));
    }
    assert_eq!(
        opaque,
        BTreeSet::from(["argon2id", "hkdf", "hmac", "pbkdf2", "xor"])
    );
}

#[test]
fn planted_leaks_are_found() {
    let (mut resolve, _) = super::parse().expect("the contract");
    let package = resolve.push_str("planted.wit", PLANTED_LEAKS).expect("WIT");
    let world = resolve.select_world(&[package], None).expect("a world");
    let expected = [
        "[constructor]hasher",
        "[method]hasher.update",
        "aliased",
        "bare",
        "by-count",
        "by-error",
        "in-list",
        "in-record",
        "nested",
    ];
    assert_eq!(imports(&resolve, world, true), BTreeSet::from(expected));
    assert_eq!(
        imports(&resolve, world, false),
        BTreeSet::from(["harmless"])
    );
}
