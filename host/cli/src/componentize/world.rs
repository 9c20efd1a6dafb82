//! Detects the world of a module that does not embed one.

use anyhow::{Context, bail, ensure};
use keyhost_secrets::message::message;
use wit_component::{StringEncoding, embed_component_metadata};
use wit_parser::{
    LiftLowerAbi, ManglingAndAbi, Resolve, WasmExport, WasmExportKind, WorldId, WorldItem,
};

use super::module::Module;
use crate::contract::{self, Kind};

/// The exports that a module needs in order to receive lists and strings.
const ABI_EXPORTS: [&str; 2] = ["cabi_realloc", "memory"];

/// The naming scheme of imports and exports in generated bindings.
const MANGLING: ManglingAndAbi = ManglingAndAbi::Legacy(LiftLowerAbi::Sync);

/// Returns the module with its kind's world embedded.
pub(super) fn embed(
    bytes: &[u8],
    module: &Module,
    expected: Option<Kind>,
) -> anyhow::Result<Vec<u8>> {
    let kind = kind(module, expected)?;
    let (resolve, world) = contract::world(kind)?;
    let missing = missing(module, &resolve, world);
    ensure!(
        missing.is_empty(),
        message!(
            "the {kind} does not export {}",
            missing.join(", "),
            help = "implement every function of the interface in wit/"
        )
    );
    let mut with_world = bytes.to_vec();
    embed_component_metadata(&mut with_world, &resolve, world, StringEncoding::UTF8)
        .context("the module does not match its WIT world")?;
    Ok(with_world)
}

/// The kind that the exports indicate, or else the expected one.
fn kind(module: &Module, expected: Option<Kind>) -> anyhow::Result<Kind> {
    if let Some(found) = Kind::detect(&module.exports) {
        check_same(expected.unwrap_or(found), found)?;
        return Ok(found);
    }
    ensure!(
        !module.exports.iter().any(|name| name == "_start"),
        message!(
            "the module is a program: it exports _start and no plugin interface",
            help = "build it as a reactor (clang: -mexec-model=reactor) or with --no-entry"
        )
    );
    expected.ok_or_else(no_kind)
}

/// Fails if the detected kind differs from the expected one.
pub(super) fn check_same(expected: Kind, found: Kind) -> anyhow::Result<()> {
    if expected != found && expected.latest() == found.latest() {
        bail!(message!(
            "the module exports {}, not {}",
            found.interface(),
            expected.interface(),
            help = "pass --kind {}, or omit --kind",
            found.name()
        ));
    }
    if expected != found {
        bail!(message!(
            "the module is {} {found}, not {} {expected}",
            found.article(),
            expected.article(),
            help = "change or omit --kind"
        ));
    }
    Ok(())
}

/// The error for a module whose kind cannot be detected.
pub(super) fn no_kind() -> anyhow::Error {
    let names = contract::world(Kind::KeyProvider).map(|(resolve, world)| names(&resolve, world));
    let example = names.ok().and_then(|names| names.into_iter().next());
    let example = example.unwrap_or_default();
    anyhow::anyhow!(message!(
        "the module exports no plugin function, such as {example}",
        help = "generate bindings for wit/, and implement their exports"
    ))
}

/// The names of the functions that a world exports.
fn names(resolve: &Resolve, world: WorldId) -> Vec<String> {
    let mut names = Vec::new();
    for (key, item) in &resolve.worlds[world].exports {
        let WorldItem::Interface { id, .. } = item else {
            continue;
        };
        for func in resolve.interfaces[*id].functions.values() {
            let export = WasmExport::Func {
                interface: Some(key),
                func,
                kind: WasmExportKind::Normal,
            };
            names.push(resolve.wasm_export_name(MANGLING, export));
        }
    }
    names
}

fn missing(module: &Module, resolve: &Resolve, world: WorldId) -> Vec<String> {
    // Newer bindings use `cm32p2` export names instead of those in `MANGLING`. Leave checking them
    // to wit-component.
    if module.exports.iter().any(|name| name.starts_with("cm32p2")) {
        return Vec::new();
    }
    let abi_exports = ABI_EXPORTS.map(str::to_owned);
    let required = names(resolve, world).into_iter().chain(abi_exports);
    required
        .filter(|name| !module.exports.contains(name))
        .collect()
}
