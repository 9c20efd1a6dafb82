//! The two engines of a process, and their clock: one runs native code, the other
//! interprets what comes with keyhost.

mod clock;

use std::io;
use std::sync::Arc;
#[cfg(feature = "compiler")]
use std::thread;

use wasmtime::{Config, Enabled, PoolingAllocationConfig, WasmBacktraceDetails};

use clock::Clock;
pub(crate) use clock::{RunningClock, TICK};

/// Guest stacks, in bytes. Interpreted languages need more than Rust does.
const STACK_SIZE: usize = 1 << 20;

/// Compiled components hold an image of their memory. One of this size may be sparse, in
/// bytes: a small file would fill the cache otherwise.
const WASM_PAGE: u64 = 64 << 10;

/// The engine could not be set up.
#[derive(Debug, thiserror::Error)]
#[error("failed to start the WebAssembly engine\n  {0}")]
pub struct EngineError(String);

/// The runtime of guests. Cheap to clone.
#[derive(Clone)]
pub struct Engine {
    native: wasmtime::Engine,
    interpreter: wasmtime::Engine,
    clock: Arc<Clock>,
}

impl Engine {
    /// Sets up an engine for a few calls: deterministic fuel, epochs for
    /// deadlines, and none of the proposals that widen what a guest can do.
    ///
    /// # Errors
    /// [`EngineError`] on machines that wasmtime does not support.
    pub fn new() -> Result<Self, EngineError> {
        Self::with(&mut config())
    }

    /// The same for thousands of calls, also from several threads: memories are
    /// set aside once, which takes hundreds of gigabytes of addresses, and used
    /// again.
    ///
    /// # Errors
    /// [`EngineError`] where the addresses are not to be had.
    pub fn pooling() -> Result<Self, EngineError> {
        if is_address_space_small() {
            return Self::new();
        }
        let mut config = config();
        config.allocation_strategy(pool());
        Self::with(&mut config)
    }

    fn with(native: &mut Config) -> Result<Self, EngineError> {
        let failed = |error: wasmtime::Error| EngineError(error.to_string());
        let native = runtime(native).map_err(failed)?;
        let interpreter = interpreted().and_then(|mut config| runtime(&mut config));
        let interpreter = interpreter.map_err(failed)?;
        let clock = Arc::new(Clock::new([native.clone(), interpreter.clone()]));
        Ok(Self {
            native,
            interpreter,
            clock,
        })
    }

    /// Compiles a component to native code for this processor, up to `threads`
    /// functions at once. Optimising would take half as long again, and save an
    /// interpreter one or two milliseconds a call.
    #[cfg(feature = "compiler")]
    pub(crate) fn precompile(wasm: &[u8], threads: usize) -> wasmtime::Result<Vec<u8>> {
        let mut config = config();
        config.cranelift_opt_level(wasmtime::OptLevel::None);
        // Processors differ in the bits of what is no number.
        config.cranelift_nan_canonicalization(true);
        let engine = wasmtime::Engine::new(&config)?;
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let pool = rayon::ThreadPoolBuilder::new()
            .num_threads(threads.min(processors))
            .build()?;
        pool.install(|| engine.precompile_component(wasm))
    }

    /// Compiles a component that comes with keyhost for the interpreter.
    #[cfg(all(feature = "compiler", test))]
    pub(crate) fn bytecode(wasm: &[u8]) -> wasmtime::Result<Vec<u8>> {
        wasmtime::Engine::new(&interpreted()?)?.precompile_component(wasm)
    }

    pub(crate) fn native(&self) -> &wasmtime::Engine {
        &self.native
    }

    pub(crate) fn interpreter(&self) -> &wasmtime::Engine {
        &self.interpreter
    }

    /// Lets the epochs advance until the result is dropped.
    pub(crate) fn run_clock(&self) -> io::Result<RunningClock<'_>> {
        self.clock.run()
    }
}

fn runtime(config: &mut Config) -> wasmtime::Result<wasmtime::Engine> {
    #[cfg(feature = "compiler")]
    config.enable_compiler(false);
    wasmtime::Engine::new(config)
}

fn config() -> Config {
    let mut config = Config::new();
    config
        .wasm_component_model(true)
        .consume_fuel(true)
        .epoch_interruption(true)
        .max_wasm_stack(STACK_SIZE)
        .wasm_backtrace_details(WasmBacktraceDetails::Disable)
        .generate_address_map(false)
        .wasm_memory64(false)
        .wasm_multi_memory(true)
        .wasm_relaxed_simd(false)
        .memory_guaranteed_dense_image_size(WASM_PAGE);
    if is_address_space_small() {
        config
            .memory_reservation(0)
            .memory_reservation_for_growth(1 << 20)
            .memory_guard_size(0);
    }
    config
}

/// The interpreter's stack, in bytes: what comes with keyhost needs little.
const INTERPRETED_STACK_SIZE: usize = 256 << 10;

/// Bytecode is the same on every processor, and under every `ulimit -v`.
fn interpreted() -> wasmtime::Result<Config> {
    let mut config = config();
    config
        .target("pulley64")?
        .debug_symbols(false)
        .max_wasm_stack(INTERPRETED_STACK_SIZE)
        .signals_based_traps(false)
        .memory_init_cow(false)
        .memory_reservation(0)
        .memory_reservation_for_growth(0)
        .memory_guard_size(0);
    Ok(config)
}

/// Addresses that wasmtime sets aside for a few memories, in bytes.
const USUAL_ADDRESS_SPACE: u64 = 64 << 30;

/// Whether a limit (`ulimit -v`) forbids to set aside addresses. Guests check each access
/// then, and their code is another one.
pub(crate) fn is_address_space_small() -> bool {
    let limit = rustix::process::getrlimit(rustix::process::Resource::As);
    limit
        .current
        .is_some_and(|limit| limit < USUAL_ADDRESS_SPACE)
}

/// How many calls can run at once on a pooling engine.
const POOL_SIZE: u32 = 64;

/// Interpreters come with tables of this many elements.
const POOLED_TABLE_ELEMENTS: usize = 1 << 17;

/// What of a memory or table is wiped and kept, in bytes, where the rest is
/// given back to the system.
const KEPT: usize = 256 << 10;

fn pool() -> PoolingAllocationConfig {
    let mut pool = PoolingAllocationConfig::new();
    pool.total_component_instances(POOL_SIZE)
        .total_core_instances(16 * POOL_SIZE)
        .total_memories(2 * POOL_SIZE)
        .total_tables(16 * POOL_SIZE)
        .table_elements(POOLED_TABLE_ELEMENTS)
        .pagemap_scan(Enabled::Auto)
        .linear_memory_keep_resident(KEPT)
        .table_keep_resident(KEPT);
    pool
}
