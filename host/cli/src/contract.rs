//! The contract's own text, for those that build against it.

mod kind;
#[cfg(test)]
mod sdk;

use include_dir::{Dir, include_dir};
use wit_parser::{CloneMaps, PackageId, Resolve, SourceMap, WorldId};

use crate::embedded;

pub(crate) use kind::Kind;

static FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/wit");

/// The world of imports that an operator has to allow.
const GRANTED: &str = "granted";

/// Every file of the contract: its path below `wit/`, and its text.
pub(crate) fn files() -> Vec<(String, &'static str)> {
    embedded::files(&FILES)
}

/// The contract, parsed, and a kind's world in it, with the imports that an operator
/// can allow. It is our own text, so an error is one of ours.
pub(crate) fn world(kind: Kind) -> anyhow::Result<(Resolve, WorldId)> {
    let (mut resolve, package) = parse()?;
    let select = |name| resolve.select_world(&[package], Some(name));
    let (world, granted) = (select(&kind.world())?, select(GRANTED)?);
    if kind.has_handles() {
        resolve.merge_worlds(granted, world, &mut CloneMaps::default())?;
    }
    Ok((resolve, world))
}

fn parse() -> anyhow::Result<(Resolve, PackageId)> {
    let mut resolve = Resolve::default();
    let mut push = |is_foreign| {
        let mut sources = SourceMap::new();
        for (path, text) in files() {
            if path.starts_with("deps/") == is_foreign {
                sources.push_str(path.as_ref(), text);
            }
        }
        let group = sources.parse().map_err(|(_, error)| error)?;
        anyhow::Ok(resolve.push_group(group)?)
    };
    push(true)?;
    let package = push(false)?;
    Ok((resolve, package))
}

#[cfg(test)]
mod tests {
    use wit_parser::{Function, Handle, Resolve, Type, TypeDefKind, WorldItem};

    use super::Kind;

    #[test]
    fn has_a_world_for_every_kind() {
        for kind in Kind::all() {
            super::world(kind).expect("a world");
        }
    }

    /// What a component can learn from a value of a type, besides that it is there.
    fn tells(resolve: &Resolve, of: Type) -> bool {
        let Type::Id(id) = of else { return true };
        match &resolve.types[id].kind {
            TypeDefKind::Handle(Handle::Own(_) | Handle::Borrow(_)) => false,
            TypeDefKind::Type(of) => tells(resolve, *of),
            _ => true,
        }
    }

    fn takes_a_secret(resolve: &Resolve, function: &Function) -> bool {
        let mut parameters = function.params.iter();
        parameters.any(|parameter| !tells(resolve, parameter.ty))
    }

    /// The functions of a world's imports that take a key: those that tell something,
    /// and those that do not.
    fn functions(name: &str) -> (Vec<String>, Vec<String>) {
        let (resolve, package) = super::parse().expect("the contract");
        let world = resolve.select_world(&[package], Some(name)).expect(name);
        let imports = resolve.worlds[world].imports.values();
        let interfaces = imports.filter_map(|item| match item {
            WorldItem::Interface { id, .. } => Some(&resolve.interfaces[*id]),
            _ => None,
        });
        let functions = interfaces
            .flat_map(|interface| interface.functions.values())
            .filter(|function| takes_a_secret(&resolve, function));
        let (telling, silent): (Vec<_>, Vec<_>) = functions.partition(|function| {
            let result = function.result;
            result.is_some_and(|result| tells(&resolve, result))
        });
        let names = |functions: Vec<&Function>| {
            let names = functions.into_iter().map(|function| function.name.clone());
            names.collect()
        };
        (names(telling), names(silent))
    }

    /// Without a grant, no function that takes a key tells anything.
    #[test]
    fn no_function_on_secrets_tells_anything() {
        for (world, expected) in [
            ("key-provider-plugin", &["pbkdf2", "xor"][..]),
            ("credentials-helper-plugin", &[]),
            ("ephemeral-resource-plugin", &["hmac", "hkdf"]),
        ] {
            let (telling, silent) = functions(world);
            assert!(telling.is_empty(), "{world}: {telling:?}");
            assert_eq!(silent, expected, "{world}");
        }
        let (mut telling, _) = functions("granted");
        // A bucket is no secret.
        telling.retain(|name| !name.starts_with("[method]bucket"));
        assert_eq!(telling, ["reveal"]);
    }
}
