//! The cost of data segments, which initialize memories.

use std::collections::BTreeMap;

use wasmparser::types::{EntityType, TypesRef};
use wasmparser::{ConstExpr, DataKind, DataSectionReader, Operator};

use crate::engine::maximum_sparse_image;

/// The cost of a segment that generated code copies at instantiation.
const COPIED_SEGMENT: u64 = 36 << 10;

/// How many copies of a memory image exist: one each in the compiler, in its output and in the
/// loaded program.
const COPIES: u64 = 3;

/// The address range of a memory's initial data, and the number of data bytes in it.
struct Image {
    start: u64,
    end: u64,
    content: u64,
}

/// Estimates the cost of a data section, in bytes. Wasmtime builds an image of each memory. If the
/// location of any segment is not known statically, it generates code to copy every segment
/// instead.
pub(super) fn estimate(
    section: &DataSectionReader<'_>,
    types: Option<TypesRef<'_>>,
    file_size: usize,
) -> wasmparser::Result<u64> {
    let Some(types) = types else { return Ok(0) };
    let mut imports = types.core_imports().into_iter().flatten();
    let mut uses_images = !imports.any(|(_, _, ty)| matches!(ty, EntityType::Memory(_)));
    let mut images = BTreeMap::<u32, Image>::new();
    let mut segments = 0_u64;
    for segment in section.clone() {
        let segment = segment?;
        if let DataKind::Active {
            memory_index,
            offset_expr,
        } = segment.kind
        {
            segments += 1;
            let Some(start) = constant(&offset_expr) else {
                uses_images = false;
                continue;
            };
            let length = segment.data.len() as u64;
            let image = images.entry(memory_index).or_insert(Image {
                start,
                end: start,
                content: 0,
            });
            image.start = image.start.min(start);
            image.end = image.end.max(start + length);
            image.content += length;
        }
    }
    uses_images &= images.iter().all(|(memory, image)| {
        let size = image.end - image.start;
        *memory < types.memory_count()
            && image.end <= types.memory_at(*memory).initial << 16
            && (size < maximum_sparse_image(file_size) || size < 2 * image.content)
    });
    if uses_images {
        let sizes = images.values().map(|image| image.end - image.start);
        Ok(sizes.sum::<u64>() * COPIES)
    } else {
        Ok(segments * COPIED_SEGMENT)
    }
}

fn constant(expression: &ConstExpr<'_>) -> Option<u64> {
    let mut operators = expression.get_operators_reader();
    let first = operators.read().ok()?;
    let last = operators.read().ok()?;
    match (first, last) {
        (Operator::I32Const { value }, Operator::End) => Some(u64::from(value.cast_unsigned())),
        _ => None,
    }
}
