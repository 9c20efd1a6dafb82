//! The sections of core modules, but for the functions' bodies.

use wasmparser::types::TypesRef;
use wasmparser::{CompositeInnerType, ElementItems, ExternalKind, Payload};

use super::data;

/// A trampoline for each signature.
const SIGNATURE: u64 = 10 << 10;

/// Each parameter and result, in trampolines and functions.
pub(super) const WIDTH: u64 = 8 << 10;

const IMPORT: u64 = 1 << 10;

/// Cranelift panics where a function uses 65,536 globals: so many weigh more than
/// any file may.
const GLOBAL: u64 = 10 << 10;

/// A function, and what calls it from outside.
const FUNCTION: u64 = 7 << 10;

const TABLE_ELEMENT: u64 = 16;

/// The largest table, in elements, that the compiler fills.
const LARGEST_TABLE: u64 = 1 << 20;

const ELEMENT_SEGMENT: u64 = 12 << 10;

/// Each byte of the expressions for globals and elements.
const EXPRESSION: u64 = 300;

/// What an instance holds for each function, global, data segment and element.
const FIELD: u64 = 32;

/// An import in an instance, and the component's record of where it comes from.
const INSTANCE_IMPORT: u64 = 512;

/// The bookkeeping of a table or an element segment in an instance.
const INSTANCE_TABLE: u64 = 256;

/// The bookkeeping of a memory in an instance. Its pages count against the `memory` limit.
const INSTANCE_MEMORY: u64 = 4 << 10;

/// What a section takes, in bytes.
#[derive(Default)]
pub(super) struct Weight {
    /// From its compilation on.
    pub(super) kept: u64,
    /// While it is compiled.
    pub(super) work: u64,
    /// In each instance.
    pub(super) instance: u64,
}

/// `types` are those of the module.
pub(super) fn weigh(
    payload: &Payload<'_>,
    types: Option<TypesRef<'_>>,
) -> wasmparser::Result<Weight> {
    let mut weight = Weight::default();
    let mut add = |count: u64, kept: u64, instance: u64| {
        weight.kept += count * kept;
        weight.instance += count * instance;
    };
    match payload {
        Payload::TypeSection(section) => {
            for group in section.clone() {
                for subtype in group?.into_types() {
                    add(1, SIGNATURE, 0);
                    if let CompositeInnerType::Func(function) = subtype.composite_type.inner {
                        let width = function.params().len() + function.results().len();
                        weight.work += width as u64 * WIDTH;
                    }
                }
            }
        }
        Payload::ImportSection(section) => add(section.count().into(), IMPORT, INSTANCE_IMPORT),
        Payload::MemorySection(section) => add(section.count().into(), 0, INSTANCE_MEMORY),
        Payload::FunctionSection(section) => add(section.count().into(), FUNCTION, FIELD),
        Payload::TableSection(section) => {
            add(section.count().into(), 0, INSTANCE_TABLE);
            for table in section.clone() {
                add(table?.ty.initial.min(LARGEST_TABLE), TABLE_ELEMENT, 0);
            }
        }
        Payload::GlobalSection(section) => {
            add(section.count().into(), GLOBAL, FIELD);
            add(section.range().len() as u64, EXPRESSION, 0);
        }
        Payload::ExportSection(section) => {
            for export in section.clone() {
                match export?.kind {
                    ExternalKind::Func => add(1, FUNCTION, 0),
                    _ => add(1, IMPORT, 0),
                }
            }
        }
        Payload::DataSection(section) => {
            add(1, data::weigh(section, types)?, 0);
            add(section.count().into(), 0, FIELD);
        }
        Payload::ElementSection(section) => {
            add(section.range().len() as u64, EXPRESSION, 0);
            for segment in section.clone() {
                add(1, ELEMENT_SEGMENT, INSTANCE_TABLE);
                let elements = match segment?.items {
                    ElementItems::Functions(functions) => functions.count(),
                    ElementItems::Expressions(_, expressions) => expressions.count(),
                };
                add(elements.into(), FUNCTION, FIELD);
            }
        }
        _ => {}
    }
    Ok(weight)
}
