//! The size of fully expanded types, in parts: one for each nested type, case and flag.

use std::collections::HashMap;

use wasmparser::ComponentExternalKind as Kind;
use wasmparser::component_types::{
    ComponentAnyTypeId, ComponentCoreModuleTypeId, ComponentDefinedType, ComponentEntityType,
    ComponentValType,
};
use wasmparser::types::TypesRef;

/// Measures fully expanded types in parts (one per nested type, case and flag), and caches the
/// results.
#[derive(Default)]
pub(super) struct Parts {
    known: HashMap<ComponentAnyTypeId, u64>,
    largest: u64,
}

impl Parts {
    /// The number of parts (nested types, cases and flags) in an item's fully expanded type.
    pub(super) fn of_item(&mut self, types: TypesRef<'_>, kind: Kind, index: u32) -> u64 {
        let id = match kind {
            Kind::Func if index < types.component_function_count() => {
                types.component_function_at(index).into()
            }
            Kind::Instance if index < types.component_instance_count() => {
                types.component_instance_at(index).into()
            }
            Kind::Component if index < types.component_count() => types.component_at(index).into(),
            Kind::Type if index < types.component_type_count() => {
                types.component_any_type_at(index)
            }
            Kind::Module if index < types.module_count() => {
                return of_module(types, types.module_at(index));
            }
            Kind::Value => return 1,
            // The item is defined in the current section, which the validator has not seen yet.
            // Assume that its type is as large as the largest so far.
            _ => return self.largest.max(1),
        };
        self.of(types, id)
    }

    /// The number of parts in an instance that consists of `items`.
    pub(super) fn of_items(
        &mut self,
        types: TypesRef<'_>,
        items: impl Iterator<Item = (Kind, u32)>,
    ) -> u64 {
        let sum = items.fold(1_u64, |sum, (kind, index)| {
            sum.saturating_add(self.of_item(types, kind, index))
        });
        self.largest = self.largest.max(sum);
        sum
    }

    fn of(&mut self, types: TypesRef<'_>, id: ComponentAnyTypeId) -> u64 {
        if let Some(parts) = self.known.get(&id) {
            return *parts;
        }
        let parts = 1 + match id {
            ComponentAnyTypeId::Resource(_) => 0,
            ComponentAnyTypeId::Defined(id) => self.of_defined(types, &types[id]),
            ComponentAnyTypeId::Func(id) => {
                let params = types[id].params.iter().map(|(_, ty)| ty);
                let names: u64 = types[id].params.iter().map(|(name, _)| of_name(name)).sum();
                names + self.of_values(types, params.chain(&types[id].result))
            }
            ComponentAnyTypeId::Instance(id) => {
                let exports = types[id].exports.iter();
                exports
                    .map(|(name, item)| of_name(name) + self.of_entity(types, &item.ty))
                    .sum()
            }
            ComponentAnyTypeId::Component(id) => {
                let items = types[id].imports.iter().chain(&types[id].exports);
                items
                    .map(|(name, item)| of_name(name) + self.of_entity(types, &item.ty))
                    .sum()
            }
        };
        self.known.insert(id, parts);
        self.largest = self.largest.max(parts);
        parts
    }

    fn of_entity(&mut self, types: TypesRef<'_>, ty: &ComponentEntityType) -> u64 {
        match *ty {
            ComponentEntityType::Func(id) => self.of(types, id.into()),
            ComponentEntityType::Instance(id) => self.of(types, id.into()),
            ComponentEntityType::Component(id) => self.of(types, id.into()),
            ComponentEntityType::Type { referenced, .. } => self.of(types, referenced),
            ComponentEntityType::Module(id) => of_module(types, id),
            ComponentEntityType::Value(_) => 1,
        }
    }

    fn of_defined(&mut self, types: TypesRef<'_>, ty: &ComponentDefinedType) -> u64 {
        match ty {
            ComponentDefinedType::Primitive(_)
            | ComponentDefinedType::Own(_)
            | ComponentDefinedType::Borrow(_) => 0,
            ComponentDefinedType::Flags(names) | ComponentDefinedType::Enum(names) => {
                names.iter().map(|name| 1 + of_name(name)).sum()
            }
            ComponentDefinedType::Record(record) => {
                let names: u64 = record.fields.keys().map(|name| of_name(name)).sum();
                names + self.of_values(types, record.fields.values())
            }
            ComponentDefinedType::Variant(variant) => {
                let cases = variant.cases.values();
                let values = self.of_values(types, cases.filter_map(|case| case.ty.as_ref()));
                let names: u64 = variant.cases.keys().map(|name| 1 + of_name(name)).sum();
                names + values
            }
            ComponentDefinedType::Tuple(tuple) => self.of_values(types, &tuple.types),
            ComponentDefinedType::List { element: ty, .. }
            | ComponentDefinedType::FixedLengthList { element: ty, .. }
            | ComponentDefinedType::Option { ty, .. } => self.of_values(types, [ty]),
            ComponentDefinedType::Map { key, value, .. } => self.of_values(types, [key, value]),
            ComponentDefinedType::Result { ok, err, .. } => {
                self.of_values(types, ok.iter().chain(err))
            }
            ComponentDefinedType::Future { ty, .. } | ComponentDefinedType::Stream { ty, .. } => {
                self.of_values(types, ty)
            }
        }
    }

    fn of_values<'a>(
        &mut self,
        types: TypesRef<'_>,
        values: impl IntoIterator<Item = &'a ComponentValType>,
    ) -> u64 {
        let parts = values.into_iter().map(|value| match value {
            ComponentValType::Primitive(_) => 1,
            ComponentValType::Type(id) => self.of(types, (*id).into()),
        });
        parts.sum()
    }
}

/// A long name counts as several parts, because each copy of its type also copies the name.
fn of_name(name: &str) -> u64 {
    name.len() as u64 / 128
}

fn of_module(types: TypesRef<'_>, id: ComponentCoreModuleTypeId) -> u64 {
    1 + (types[id].imports.len() + types[id].exports.len()) as u64
}
