//! The cost of component sections: types, and the items that instances pass to each other.

use std::collections::HashMap;

use wasmparser::component_types::{ComponentCoreModuleTypeId, ComponentTypeId};
use wasmparser::types::TypesRef;
use wasmparser::{
    CanonicalFunction, ComponentAlias, ComponentExternalKind as Kind, ComponentInstance,
    ComponentType, ComponentTypeRef, Encoding, Instance, InstanceTypeDeclaration, Payload,
};
use wasmtime::{ensure, format_err};

use super::parts::Parts;

/// The cost of each part of a type (see [`Parts`]), wherever an item of that type is passed.
const PART: u64 = 1 << 10;

/// The cost, in parts, of each function that crosses a component boundary.
const CROSSING: u64 = 16;

/// The costs of the modules and components read so far.
#[derive(Default)]
pub(super) struct Definitions {
    /// The cost of one instance of each module.
    modules: HashMap<ComponentCoreModuleTypeId, u64>,
    components: HashMap<ComponentTypeId, u64>,
    parts: Parts,
}

impl Definitions {
    /// Records the instance cost of the module or component that just ended. `types` are those of
    /// the enclosing component.
    pub(super) fn add(&mut self, encoding: Encoding, instance: u64, types: TypesRef<'_>) {
        match encoding {
            Encoding::Module => {
                let module = types.module_at(types.module_count() - 1);
                self.modules.insert(module, instance);
            }
            Encoding::Component => {
                let component = types.component_at(types.component_count() - 1);
                self.components.insert(component, instance);
            }
        }
    }

    /// Estimates the cost that a section adds each time its component is instantiated.
    pub(super) fn estimate(
        &mut self,
        payload: &Payload<'_>,
        types: TypesRef<'_>,
    ) -> wasmtime::Result<u64> {
        let parts = &mut self.parts;
        // `passed` is the total type size, as `Parts` counts it, of the items that the section
        // declares or passes on. `instantiated` is the cost of the instances that the section
        // creates.
        let (mut passed, mut instantiated) = (0_u64, 0_u64);
        let mut add = |count: u64| passed = passed.saturating_add(count);
        match payload {
            Payload::ComponentTypeSection(section) => {
                for ty in section.clone() {
                    ensure!(!is_nested(&ty?), "nested instance types are not supported");
                    add(1);
                }
            }
            Payload::ComponentImportSection(section) => {
                for import in section.clone() {
                    add(match import?.ty {
                        ComponentTypeRef::Instance(index) | ComponentTypeRef::Func(index) => {
                            parts.of_item(types, Kind::Type, index)
                        }
                        _ => 1,
                    });
                }
            }
            Payload::ComponentAliasSection(section) => {
                for alias in section.clone() {
                    add(match alias? {
                        ComponentAlias::InstanceExport {
                            kind: Kind::Instance,
                            instance_index,
                            ..
                        } => parts.of_item(types, Kind::Instance, instance_index),
                        _ => 1,
                    });
                }
            }
            Payload::InstanceSection(section) => {
                for instance in section.clone() {
                    match instance? {
                        Instance::Instantiate { module_index, .. }
                            if module_index < types.module_count() =>
                        {
                            let module = self.modules.get(&types.module_at(module_index));
                            instantiated = instantiated
                                .saturating_add(*module.ok_or_else(unsupported_import)?);
                        }
                        Instance::Instantiate { .. } => {}
                        Instance::FromExports(exports) => add(1 + exports.len() as u64),
                    }
                }
            }
            Payload::ComponentInstanceSection(section) => {
                for instance in section.clone() {
                    match instance? {
                        ComponentInstance::Instantiate {
                            component_index: index,
                            args,
                        } => {
                            add(parts.of_item(types, Kind::Component, index));
                            add(parts.of_items(types, args.iter().map(|arg| (arg.kind, arg.index))));
                            if index < types.component_count() {
                                let component = self.components.get(&types.component_at(index));
                                instantiated = instantiated
                                    .saturating_add(*component.ok_or_else(unsupported_import)?);
                            }
                        }
                        ComponentInstance::FromExports(exports) => {
                            let exports = exports.iter().map(|export| (export.kind, export.index));
                            add(parts.of_items(types, exports));
                        }
                    }
                }
            }
            Payload::ComponentExportSection(section) => {
                for export in section.clone() {
                    let export = export?;
                    add(parts.of_item(types, export.kind, export.index));
                }
            }
            Payload::ComponentCanonicalSection(section) => {
                for function in section.clone() {
                    add(CROSSING);
                    add(match function? {
                        CanonicalFunction::Lift { type_index, .. } => {
                            parts.of_item(types, Kind::Type, type_index)
                        }
                        CanonicalFunction::Lower { func_index, .. } => {
                            parts.of_item(types, Kind::Func, func_index)
                        }
                        _ => 0,
                    });
                }
            }
            _ => {}
        }
        Ok(passed.saturating_mul(PART).saturating_add(instantiated))
    }
}

fn unsupported_import() -> wasmtime::Error {
    format_err!("instantiating an imported component or module is not supported")
}

/// Whether `ty` is a component type, or an instance type that exports an instance or component. The
/// validator copies an instance type into every type that contains it, so a few nested types can
/// expand to gigabytes. No toolchain emits such types, so they can be refused.
fn is_nested(ty: &ComponentType<'_>) -> bool {
    use ComponentTypeRef::{Component, Instance};
    match ty {
        ComponentType::Component(_) => true,
        ComponentType::Instance(declarations) => declarations.iter().any(|declaration| {
            matches!(
                declaration,
                InstanceTypeDeclaration::Export {
                    ty: Instance(_) | Component(_),
                    ..
                }
            )
        }),
        _ => false,
    }
}
