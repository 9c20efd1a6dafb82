//! The compile cost of function bodies, in bytes.

use std::mem;

use wasmparser::{
    CompositeInnerType, FuncToValidate, FuncValidator, FuncValidatorAllocations, FunctionBody,
    Operator, OperatorsReader, ValidatorResources, WasmModuleResources,
};

use super::module::WIDTH;

/// The base cost of a function.
const FUNCTION: u64 = 48 << 10;

/// The cost of each local, even an unused one.
const LOCAL: u64 = 32;

/// The cost of a simple operator, such as arithmetic.
const PLAIN: u64 = 900;

/// The cost of a vector operator, or of a conversion from float to integer.
const HEAVY: u64 = 7 << 10;

/// The cost of each byte of an operator beyond the third. A long encoding means a large memory
/// offset. The guard pages do not cover such an offset, so the access needs a bounds check.
const LARGE_OFFSET: u64 = 1 << 10;

/// The cost of an operator that ends a basic block, or of a direct call.
const BRANCH: u64 = 4 << 10;

/// The cost of an operator that calls into the runtime, or checks the fuel and the deadline.
const SLOW: u64 = 24 << 10;

/// The cost of a slow operator that loops over the elements of a table.
const TABLE_LOOP: u64 = 64 << 10;

/// The cost of each operand and result of a branch or a slow operator.
const PASSED: u64 = 2 << 10;

/// The cost of each value that is live while another is computed. It counts only against the time
/// budget, not the memory budget.
const LIVE_VALUE: u64 = 17;

/// The cost of each value that stays live from one basic block to the next.
const CARRIED: u64 = 80;

/// The cost of each local that a loop uses.
const LOOPED: u64 = 2 << 10;

/// The cost of each local that a branch passes to a point where control flow merges, so that the
/// local's value depends on the path taken.
const MERGED: u64 = 160;

/// A cost above any memory budget, at which estimation stops.
const CUTOFF: u64 = 1 << 30;

/// The cost of compiling a function, in bytes. `work` counts the bytes that the compiler allocates
/// and frees, as a proxy for its time.
pub(super) struct FunctionCost {
    pub(super) memory: u64,
    pub(super) work: u64,
}

/// Validates a function, and estimates the cost of compiling it.
pub(super) fn estimate(
    function: FuncToValidate<ValidatorResources>,
    body: &FunctionBody<'_>,
    allocations: &mut FuncValidatorAllocations,
) -> wasmparser::Result<FunctionCost> {
    let mut memory = FUNCTION + WIDTH * width(&function);
    let mut validator = function.into_validator(mem::take(allocations));
    let mut reader = body.get_binary_reader();
    validator.read_locals(&mut reader)?;
    memory += LOCAL * u64::from(validator.len_locals());

    let mut locals = Locals {
        last_uses: vec![0; validator.len_locals() as usize],
        blocks: 0,
        loops: Vec::new(),
    };
    let mut live_values = 0;
    let mut operators = OperatorsReader::new(reader);
    while !operators.eof() {
        let (operator, offset) = operators.read_with_offset()?;
        let length = operators.original_position() - offset;
        memory += estimate_operator(&operator, length, &validator, &mut locals, &mut live_values)?;

        // The function is already over budget. Stop before validating this operator, which could
        // mean comparing every operand with the types of every branch target.
        if memory > CUTOFF {
            break;
        }
        validator.op(offset, &operator)?;
    }

    *allocations = validator.into_allocations();
    Ok(FunctionCost {
        memory,
        work: memory + LIVE_VALUE * live_values,
    })
}

/// The memory that compiling an operator of `length` bytes takes. Adds the values that are live
/// meanwhile to `live_values`.
fn estimate_operator(
    operator: &Operator<'_>,
    length: usize,
    validator: &FuncValidator<ValidatorResources>,
    locals: &mut Locals,
    live_values: &mut u64,
) -> wasmparser::Result<u64> {
    let (operands, results) = operator.operator_arity(validator).unwrap_or_default();
    let values = u64::from(operands) + u64::from(results);
    let height = u64::from(validator.operand_stack_height());
    let blocks = validator.control_stack_height();

    if let Some(expansion) = expansion(operator) {
        locals.blocks += expansion.blocks;
        return Ok(expansion.cost + PASSED * values + CARRIED * height * expansion.blocks);
    }

    Ok(match *operator {
        Operator::LocalGet { local_index }
        | Operator::LocalSet { local_index }
        | Operator::LocalTee { local_index } => {
            *live_values += u64::from(validator.len_locals());
            PLAIN + locals.record_use(local_index)
        }
        Operator::Loop { .. } => {
            locals.enter_loop(blocks + 1);
            SLOW + 5 * PASSED * values + CARRIED * height
        }
        Operator::Block { .. } | Operator::If { .. } | Operator::Else => {
            locals.blocks += 1;
            BRANCH + PASSED * values + CARRIED * height
        }
        Operator::BrIf { relative_depth }
        | Operator::BrOnNull { relative_depth }
        | Operator::BrOnNonNull { relative_depth } => {
            locals.blocks += 1;
            locals.branch(blocks.saturating_sub(relative_depth));
            BRANCH + PASSED * values + CARRIED * height
        }
        Operator::End => BRANCH + PASSED * values + CARRIED * height + locals.leave(blocks),
        Operator::Br { relative_depth } => {
            locals.branch(blocks.saturating_sub(relative_depth));
            BRANCH + PASSED * values
        }
        Operator::Return | Operator::Call { .. } => BRANCH + PASSED * values,
        Operator::BrTable { ref targets } => {
            for relative_depth in targets.targets().chain([Ok(targets.default())]) {
                locals.branch(blocks.saturating_sub(relative_depth?));
            }
            BRANCH + PASSED / 2 * values * (u64::from(targets.len()) + 1)
        }
        Operator::I32Const { .. }
        | Operator::I64Const { .. }
        | Operator::F32Const { .. }
        | Operator::F64Const { .. }
        | Operator::V128Const { .. } => PLAIN,
        _ if is_heavy(operator) => {
            *live_values += height;
            HEAVY
        }
        _ => {
            *live_values += height;
            PLAIN + LARGE_OFFSET * length.saturating_sub(3) as u64
        }
    })
}

/// The code that the compiler generates for a slow operator.
struct Expansion {
    cost: u64,
    /// Its branches and loops carry every live value, at the cost of this many basic blocks.
    blocks: u64,
}

/// Returns `None` unless the operator is slow.
fn expansion(operator: &Operator<'_>) -> Option<Expansion> {
    let (cost, blocks) = match operator {
        Operator::CallRef { .. }
        | Operator::ReturnCall { .. }
        | Operator::ReturnCallRef { .. }
        | Operator::RefFunc { .. }
        | Operator::DataDrop { .. }
        | Operator::TableSet { .. }
        | Operator::ElemDrop { .. } => (SLOW, 0),
        Operator::CallIndirect { .. }
        | Operator::ReturnCallIndirect { .. }
        | Operator::TableGet { .. } => (SLOW, 1),
        Operator::MemoryGrow { .. }
        | Operator::MemoryCopy { .. }
        | Operator::MemoryFill { .. }
        | Operator::MemoryInit { .. } => (SLOW, 2),
        Operator::TableGrow { .. } | Operator::TableFill { .. } | Operator::TableInit { .. } => {
            (TABLE_LOOP, 4)
        }
        Operator::TableCopy { .. } => (2 * TABLE_LOOP, 10),
        _ => return None,
    };
    Some(Expansion { cost, blocks })
}

macro_rules! define_is_vector {
    ($(@$proposal:ident $operator:ident $({ $($field:ident: $type:ty),* })? => $visit:ident ($($arity:tt)*))*) => {
        fn is_vector(operator: &Operator<'_>) -> bool {
            matches!(operator, $(Operator::$operator { .. })|*)
        }
    };
}
wasmparser::for_each_visit_simd_operator!(define_is_vector);

fn is_heavy(operator: &Operator<'_>) -> bool {
    is_vector(operator)
        || matches!(
            operator,
            Operator::I32TruncF32S
                | Operator::I32TruncF32U
                | Operator::I32TruncF64S
                | Operator::I32TruncF64U
                | Operator::I64TruncF32S
                | Operator::I64TruncF32U
                | Operator::I64TruncF64S
                | Operator::I64TruncF64U
                | Operator::I32TruncSatF32S
                | Operator::I32TruncSatF32U
                | Operator::I32TruncSatF64S
                | Operator::I32TruncSatF64U
                | Operator::I64TruncSatF32S
                | Operator::I64TruncSatF32U
                | Operator::I64TruncSatF64S
                | Operator::I64TruncSatF64U
        )
}

/// The number of a function's parameters and results.
fn width(function: &FuncToValidate<ValidatorResources>) -> u64 {
    let ty = function.resources.sub_type_at(function.ty);
    match ty.map(|ty| &ty.composite_type.inner) {
        Some(CompositeInnerType::Func(ty)) => (ty.params().len() + ty.results().len()) as u64,
        _ => 0,
    }
}

/// Tracks the last use of each local, because its value stays live through every basic block
/// between two uses.
struct Locals {
    /// For each local, the number of basic blocks before its last use.
    last_uses: Vec<u64>,
    blocks: u64,
    /// The loops that enclose the current operator.
    loops: Vec<Loop>,
}

struct Loop {
    /// The loop's depth in the control stack.
    depth: u32,
    /// The loop's index among the function's blocks.
    block: u64,
    /// The number of locals that the loop uses.
    locals: u64,
    /// The number of branches back to the loop's start.
    branches: u64,
}

impl Locals {
    fn enter_loop(&mut self, depth: u32) {
        self.blocks += 1;
        self.loops.push(Loop {
            depth,
            block: self.blocks,
            locals: 0,
            branches: 0,
        });
    }

    fn leave(&mut self, depth: u32) -> u64 {
        self.blocks += 1;
        let innermost = self.loops.pop_if(|innermost| innermost.depth == depth);
        innermost.map_or(0, |innermost| {
            MERGED * innermost.locals * innermost.branches
        })
    }

    /// Records a branch to the start of a loop or to the end of another block. Locals that are used
    /// after the target are merged there.
    fn branch(&mut self, depth: u32) {
        match self
            .loops
            .binary_search_by_key(&depth, |enclosing| enclosing.depth)
        {
            Ok(target) => self.loops[target].branches += 1,
            Err(_) => self.blocks += MERGED / CARRIED,
        }
    }

    fn record_use(&mut self, local: u32) -> u64 {
        let Some(last_use) = self.last_uses.get_mut(local as usize) else {
            return 0;
        };

        let blocks = self.blocks - *last_use;
        let seen = self
            .loops
            .partition_point(|enclosing| enclosing.block <= *last_use);
        let inner = &mut self.loops[seen..];
        for enclosing in inner.iter_mut() {
            enclosing.locals += 1;
        }
        let loops = inner.len() as u64;

        *last_use = self.blocks;
        CARRIED * blocks + LOOPED * loops
    }
}
