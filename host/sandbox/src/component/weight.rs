//! What a component would take to compile and to instantiate, estimated before
//! either begins.
//!
//! A file of a kilobyte can describe gigabytes: instances of instances, types
//! that double at every level, calls that pass a thousand values. The weights
//! are what wasmtime 48 was measured to take, rounded up.

mod data;
mod function;
mod interface;
mod module;
mod parts;

use wasmparser::types::TypesRef;
use wasmparser::{
    Encoding, FuncValidatorAllocations, Parser, Payload, ValidPayload, Validator, WasmFeatures,
};
use wasmtime::{bail, format_err};

use super::imports::damage;
use function::FunctionWeight;
use interface::Definitions;

/// What a file may take. The larger it is, the more code it holds.
struct Allowance {
    least: u64,
    by_byte: u64,
    most: u64,
}

/// Bytes that the compiler and the instances hold at once. Of the components that
/// we know, one in Python is the heaviest: it takes 400 MB, and may take 640.
const MEMORY: Allowance = Allowance {
    least: 128 << 20,
    by_byte: 32,
    most: 640 << 20,
};

/// Bytes that the compiler uses and gives back, which measure its time: a
/// gigabyte takes a processor three to seven seconds.
const WORK: Allowance = Allowance {
    least: 256 << 20,
    by_byte: 1_600,
    most: 12 << 30,
};

/// What a module or a component takes even when it is empty.
const DEFINITION: u64 = 48 << 10;

/// What an instance takes even when it is empty.
const INSTANCE: u64 = 4 << 10;

impl Allowance {
    fn of(&self, length: usize) -> u64 {
        let by_size = (length as u64).saturating_mul(self.by_byte);
        self.least.saturating_add(by_size).min(self.most)
    }
}

/// Refuses a component that takes more than a file of its size may. Returns how
/// many of its functions may be compiled at once.
pub(crate) fn check(wasm: &[u8]) -> wasmtime::Result<usize> {
    weigh(wasm).map_err(|error| match error.downcast_ref() {
        Some(error) => format_err!("the file is damaged: {}", damage(error)),
        None => error,
    })
}

fn weigh(wasm: &[u8]) -> wasmtime::Result<usize> {
    let mut scale = Scale {
        length: wasm.len(),
        ..Scale::default()
    };
    // What the engine lacks is refused before any work goes into it.
    let features = WasmFeatures::default() - WasmFeatures::EXCEPTIONS - WasmFeatures::GC;
    let mut validator = Validator::new_with_features(features);
    let mut allocations = FuncValidatorAllocations::default();
    for payload in Parser::new(0).parse_all(wasm) {
        let payload = payload?;
        // Before the validator, which unfolds types and instances itself.
        scale.add_section(&payload, validator.types(0))?;
        if let ValidPayload::Func(function, body) = validator.payload(&payload)? {
            let weight = function::weigh(function, &body, &mut allocations)?;
            scale.add_function(&weight, body.range().start)?;
        }
        // The outermost stays open: its instance counts to the end.
        if let (Payload::End(_), Some(types)) = (&payload, validator.types(0))
            && let Some((encoding, instance)) = scale.open.pop()
        {
            scale.definitions.add(encoding, instance, types);
        }
    }
    Ok(scale.threads())
}

/// The sum of what was read so far.
#[derive(Default)]
struct Scale {
    /// Of the file.
    length: usize,
    /// From its compilation on, in bytes.
    kept: u64,
    /// While it is compiled.
    work: u64,
    /// What each function takes while it is compiled.
    functions: Vec<u64>,
    /// What one instance takes of each definition that is being read.
    open: Vec<(Encoding, u64)>,
    definitions: Definitions,
}

impl Scale {
    /// Adds a section of a module or component, but for functions' bodies.
    /// `types` are those that were read before, of the same module or component.
    fn add_section(
        &mut self,
        payload: &Payload<'_>,
        types: Option<TypesRef<'_>>,
    ) -> wasmtime::Result<()> {
        if let Payload::Version { encoding, .. } = payload {
            self.kept += DEFINITION;
            self.open.push((*encoding, INSTANCE));
        }
        match (self.open.last_mut(), types) {
            (Some((Encoding::Module, instance)), _) => {
                let weight = module::weigh(payload, types)?;
                self.kept += weight.kept;
                self.work += weight.work;
                *instance += weight.instance;
            }
            (Some((Encoding::Component, instance)), Some(types)) => {
                let weight = self.definitions.weigh(payload, types)?;
                *instance = instance.saturating_add(weight);
            }
            _ => {}
        }
        let start = payload.as_section().map_or(0, |(_, range)| range.start);
        self.check(0, start)
    }

    /// Adds the body of a function.
    fn add_function(&mut self, function: &FunctionWeight, offset: usize) -> wasmtime::Result<()> {
        self.work += function.work;
        self.functions.push(function.memory);
        self.check(function.memory, offset)
    }

    /// How many functions can be compiled at once within the memory.
    fn threads(mut self) -> usize {
        self.functions.sort_unstable_by(|a, b| b.cmp(a));
        let mut memory = self.memory();
        let fitting = self.functions.iter().take_while(|function| {
            memory = memory.saturating_add(**function);
            memory <= MEMORY.of(self.length)
        });
        fitting.count().max(1)
    }

    /// What is held for the whole of the component.
    fn memory(&self) -> u64 {
        let instance = self.open.last().map_or(0, |(_, instance)| *instance);
        self.kept.saturating_add(instance)
    }

    fn check(&self, function: u64, offset: usize) -> wasmtime::Result<()> {
        let resource = if self.memory().saturating_add(function) > MEMORY.of(self.length) {
            "memory"
        } else if self.work > WORK.of(self.length) {
            "time"
        } else {
            return Ok(());
        };
        bail!(
            "compiling up to byte {offset} would take more {resource} than is allowed for a file of {} bytes\n\
             help: make the component smaller or simpler",
            self.length
        )
    }
}

#[cfg(test)]
mod tests;
