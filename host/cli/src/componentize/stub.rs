//! Implements WASI preview 1 inside the component: clocks are virtual, output is discarded, the
//! arguments and environment are empty, and most other calls fail.

mod clock;

use std::collections::BTreeMap;

use anyhow::ensure;
use keyhost_secrets::shown_text;
use wasm_encoder::reencode::{Reencode, RoundtripReencoder};
use wasm_encoder::{
    BlockType, CodeSection, EntityType, ExportKind, ExportSection, Function, FunctionSection,
    ImportSection, InstructionSink, MemoryType, Module as Encoded, TypeSection,
};
use wasmparser::{FuncType, ValType};

use super::module::Module;
use clock::at;

/// WASI preview 1 error numbers: success, "bad file descriptor" and "not supported".
const SUCCESS: i32 = 0;
const BADF: i32 = 8;
const NOSYS: i32 = 52;

/// Builds an adapter module that defines each WASI function that `module` imports.
pub(super) fn adapter(module: &Module) -> anyhow::Result<Vec<u8>> {
    let mut types = TypeSection::new();
    let mut functions = FunctionSection::new();
    let mut exports = ExportSection::new();
    let mut code = CodeSection::new();
    let imported: BTreeMap<_, _> = module.wasi_functions().collect();
    for (index, (name, function)) in (0..).zip(imported) {
        types.ty().func_type(&numeric_type(name, function)?);
        functions.function(index);
        exports.export(name, ExportKind::Func, index);
        code.function(&body(name, function));
    }
    let mut imports = ImportSection::new();
    let memory = MemoryType {
        minimum: 0,
        maximum: None,
        memory64: false,
        shared: false,
        page_size_log2: None,
    };
    imports.import("env", "memory", EntityType::Memory(memory));
    let mut encoded = Encoded::new();
    encoded
        .section(&types)
        .section(&imports)
        .section(&functions)
        .section(&clock::globals())
        .section(&exports)
        .section(&code);
    Ok(encoded.finish())
}

/// Converts a function type. WASI preview 1 uses only numeric types.
fn numeric_type(name: &str, function: &FuncType) -> anyhow::Result<wasm_encoder::FuncType> {
    use ValType::{F32, F64, I32, I64};
    let mut values = function.params().iter().chain(function.results());
    ensure!(
        values.all(|value| matches!(value, I32 | I64 | F32 | F64)),
        "WASI has no function {} of that type",
        shown_text::sanitize(name)
    );
    Ok(RoundtripReencoder.func_type(function.clone())?)
}

fn body(name: &str, function: &FuncType) -> Function {
    let mut body = Function::new([]);
    let mut code = body.instructions();
    let returns_errno = function.results() == [ValType::I32];
    match name {
        "args_sizes_get" | "environ_sizes_get" if function.params() == [ValType::I32; 2] => {
            store_zero(&mut code, 0);
            store_zero(&mut code, 1);
            code.i32_const(SUCCESS);
        }
        "args_get" | "environ_get" | "sched_yield" if returns_errno => {
            code.i32_const(SUCCESS);
        }
        "clock_time_get" if returns_errno && function.params() == clock::READ_PARAMETERS => {
            clock::read(&mut code);
            code.i32_const(SUCCESS);
        }
        "poll_oneoff" if returns_errno && function.params() == [ValType::I32; 4] => {
            clock::sleep_or_return(&mut code, NOSYS);
            code.i32_const(SUCCESS);
        }
        "fd_write" if returns_errno && function.params() == [ValType::I32; 4] => {
            discard_output(&mut code);
            code.i32_const(SUCCESS);
        }
        // Other file descriptor functions return `BADF`, because that error ends libc's search for
        // preopened directories.
        _ if name.starts_with("fd_") && returns_errno => {
            code.i32_const(BADF);
        }
        _ if returns_errno => {
            code.i32_const(NOSYS);
        }
        // Functions that return no error number, such as `proc_exit`, trap.
        _ => {
            code.unreachable();
        }
    }
    code.end();
    body
}

/// Emits `fd_write`, which discards the data. Writes to standard output and standard error must
/// succeed, because Go's runtime overflows its stack if it cannot print a panic.
fn discard_output(code: &mut InstructionSink<'_>) {
    let (fd, buffers, count, written) = (0, 1, 2, 3);
    code.local_get(fd)
        .i32_const(1)
        .i32_sub()
        .i32_const(1)
        .i32_gt_u();
    code.if_(BlockType::Empty).i32_const(BADF).return_().end();
    store_zero(code, written);
    // Add up the lengths. Each buffer is a pointer and a length.
    code.loop_(BlockType::Empty)
        .local_get(count)
        .if_(BlockType::Empty);
    code.local_get(written).local_get(written).i32_load(at(0));
    code.local_get(buffers)
        .i32_load(at(4))
        .i32_add()
        .i32_store(at(0));
    code.local_get(buffers)
        .i32_const(8)
        .i32_add()
        .local_set(buffers);
    code.local_get(count)
        .i32_const(1)
        .i32_sub()
        .local_set(count);
    code.br(1).end().end();
}

fn store_zero(code: &mut InstructionSink<'_>, pointer: u32) {
    code.local_get(pointer).i32_const(0).i32_store(at(0));
}
