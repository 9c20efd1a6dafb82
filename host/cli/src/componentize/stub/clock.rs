//! Stub clocks that behave like the sandbox's. Go's runtime cannot start without them.

use wasm_encoder::{BlockType, ConstExpr, GlobalSection, GlobalType, InstructionSink, MemArg};
use wasmparser::ValType;

/// The parameters of `clock_time_get`.
pub(super) const READ_PARAMETERS: [ValType; 3] = [ValType::I32, ValType::I64, ValType::I32];

/// The index of the Wasm global that holds the monotonic time in nanoseconds.
const NOW: u32 = 0;
/// The monotonic clock's initial value, in nanoseconds.
const START: i64 = 1_000_000_000;
/// How far each read advances the monotonic clock, in nanoseconds.
const TICK: i64 = 1_000;

// Field offsets in preview 1's `subscription` and `event`.
const USERDATA: u64 = 0;
const SUBSCRIPTION_TAG: u64 = 8;
const SUBSCRIPTION_TIMEOUT: u64 = 24;
const SUBSCRIPTION_FLAGS: u64 = 40;
const EVENT_ERROR_AND_TYPE: u64 = 8;

pub(super) fn globals() -> GlobalSection {
    let now = GlobalType {
        val_type: wasm_encoder::ValType::I64,
        mutable: true,
        shared: false,
    };
    let mut globals = GlobalSection::new();
    globals.global(now, &ConstExpr::i64_const(START));
    globals
}

/// Emits `clock_time_get`. The wall clock, whose ID is 0, always reads 0. Every other clock reads
/// the monotonic time.
pub(super) fn read(code: &mut InstructionSink<'_>) {
    let (id, result) = (0, 2);
    code.local_get(result);
    code.global_get(NOW).i64_const(0).local_get(id).select();
    code.i64_store(at(0));
    code.global_get(NOW).i64_const(TICK).i64_add();
    code.global_set(NOW);
}

/// Emits `poll_oneoff`. A single relative timeout advances the clock and fires at once. Any other
/// request returns `errno`.
pub(super) fn sleep_or_return(code: &mut InstructionSink<'_>, errno: i32) {
    let (subscription, event, count, event_count) = (0, 1, 2, 3);
    // Require exactly one subscription, with the tag 0 (a clock) and no flags (a relative timeout).
    code.local_get(count).i32_const(1).i32_ne();
    for field in [SUBSCRIPTION_TAG, SUBSCRIPTION_FLAGS] {
        code.local_get(subscription).i32_load8_u(at(field)).i32_or();
    }
    code.if_(BlockType::Empty).i32_const(errno).return_().end();

    code.local_get(subscription)
        .i64_load(at(SUBSCRIPTION_TIMEOUT));
    code.global_get(NOW).i64_add().global_set(NOW);

    code.local_get(event).local_get(subscription);
    code.i64_load(at(USERDATA)).i64_store(at(USERDATA));
    code.local_get(event)
        .i32_const(0)
        .i32_store(at(EVENT_ERROR_AND_TYPE));
    code.local_get(event_count).i32_const(1).i32_store(at(0));
}

/// Addresses a field of a struct in linear memory.
pub(super) const fn at(offset: u64) -> MemArg {
    MemArg {
        offset,
        align: 0,
        memory_index: 0,
    }
}
