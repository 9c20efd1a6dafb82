//! Parses a core module's imports and exports.

use anyhow::{anyhow, bail};
use keyhost_sandbox::component::imports;
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;
use wasi_preview1_component_adapter_provider::WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME;
use wasmparser::{
    BinaryReaderError, CompositeInnerType, Encoding, FuncType, Parser, Payload, TypeRef,
};

/// The parts of a core module that determine how it is converted.
#[derive(Debug, Default)]
pub(super) struct Module {
    /// Whether the module embeds its world in a `component-type` section.
    pub(super) has_world: bool,
    /// The module name, item name and, for a function, type of each import.
    pub(super) imports: Vec<(String, String, Option<FuncType>)>,
    /// The names of the module's exports.
    pub(super) exports: Vec<String>,
}

impl Module {
    pub(super) fn read(bytes: &[u8]) -> anyhow::Result<Self> {
        let invalid = |error: BinaryReaderError| {
            let damage = imports::damage(&error);
            anyhow!("invalid WebAssembly module: {damage}")
        };
        if !bytes.starts_with(imports::MAGIC) {
            bail!("the file is not a WebAssembly module");
        }
        let mut module = Self::default();
        let mut types: Vec<Option<FuncType>> = Vec::new();
        for payload in Parser::new(0).parse_all(bytes) {
            match payload.map_err(invalid)? {
                Payload::Version {
                    encoding: Encoding::Component,
                    ..
                } => bail!("the file is already a component"),
                Payload::CustomSection(section) => {
                    module.has_world |= section.name().starts_with("component-type");
                }
                Payload::TypeSection(section) => {
                    for group in section {
                        for subtype in group.map_err(invalid)?.into_types() {
                            types.push(match subtype.composite_type.inner {
                                CompositeInnerType::Func(function) => Some(function),
                                _ => None,
                            });
                        }
                    }
                }
                Payload::ImportSection(section) => {
                    for import in section.into_imports() {
                        let import = import.map_err(invalid)?;
                        let function = match import.ty {
                            TypeRef::Func(index) => types.get(index as usize).cloned().flatten(),
                            _ => None,
                        };
                        let (from, name) = (import.module.to_owned(), import.name.to_owned());
                        module.imports.push((from, name, function));
                    }
                }
                Payload::ExportSection(section) => {
                    for export in section {
                        module
                            .exports
                            .push(export.map_err(invalid)?.name.to_owned());
                    }
                }
                _ => {}
            }
        }
        Ok(module)
    }

    /// Whether the module imports WASI preview 1.
    pub(super) fn imports_wasi(&self) -> bool {
        self.wasi_functions().next().is_some()
    }

    /// The functions that the module imports from WASI preview 1.
    pub(super) fn wasi_functions(&self) -> impl Iterator<Item = (&str, &FuncType)> {
        let wasi = |from: &str| from == WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME;
        let imports = self.imports.iter().filter(move |(from, ..)| wasi(from));
        imports.filter_map(|(_, name, function)| Some((name.as_str(), function.as_ref()?)))
    }

    /// Refuses imports that no component can have. A valid import is from WASI preview 1, from an
    /// interface (whose name has a colon), or has a prefix that binding generators use.
    pub(super) fn check_imports(&self) -> anyhow::Result<()> {
        let known = |from: &str| {
            from.contains(':')
                || from.starts_with('$')
                || from.starts_with("cm32p2")
                || from == WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME
        };
        let Some((from, _, _)) = self.imports.iter().find(|(from, _, _)| !known(from)) else {
            return Ok(());
        };
        let names = self.imports.iter().filter(|(other, _, _)| other == from);
        let names = names.map(|(_, name, _)| shown_text::sanitize(name));
        let names: Vec<_> = names.take(20).collect();
        let them = if names.len() == 1 { "it" } else { "them" };
        bail!(message!(
            "the module imports {} from \"{}\", but only WASI and keyhost's interfaces are available",
            names.join(", "),
            shown_text::sanitize(from),
            help = "link the library that defines {them}"
        ))
    }
}
