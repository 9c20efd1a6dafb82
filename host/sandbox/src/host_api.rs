//! What components can call. Thin functions over the store's state: each counts the
//! call, checks the limits, and notes what the host is to do.

mod derivation;
mod handles;
pub(crate) mod http;
mod keyvalue;
mod log;
mod outputs;
mod secrets;

use keyhost_policy::limits::Limit;
use wasmtime::component::{HasSelf, Linker, Resource};

use crate::bindings::imports::Imports;
use crate::call_state::State;
use crate::derivation::{Key, Text, TextStep};
use crate::recipe::Operation;

/// What a step and the secret that it makes cost the host beside its texts, in bytes.
const STEP_SIZE: u64 = 2 << 10;

/// Provides the contract's interfaces to a component. Which of them it may
/// import was checked before.
pub(crate) fn add_to_linker(linker: &mut Linker<State>) -> wasmtime::Result<()> {
    Imports::add_to_linker::<_, HasSelf<_>>(linker, |state| state)
}

impl State {
    /// Counts one call of the component to the host.
    fn count_call(&mut self) -> wasmtime::Result<()> {
        Ok(self.meter.spend(Limit::HostCalls, 1)?)
    }

    /// Makes a handle to the key of a step, made with so many public bytes.
    pub(crate) fn make(
        &mut self,
        step: Operation,
        public: usize,
    ) -> wasmtime::Result<Resource<Key>> {
        self.meter.spend(Limit::Memory, STEP_SIZE + public as u64)?;
        Ok(self.table.push(self.recipe.add(step))?)
    }

    /// Makes a handle to the secret text of a step, made with so many public bytes.
    fn make_text(&mut self, step: TextStep, public: usize) -> wasmtime::Result<Resource<Text>> {
        self.meter.spend(Limit::Memory, STEP_SIZE + public as u64)?;
        self.texts.push(step);
        Ok(self.table.push(Text(self.texts.len() - 1))?)
    }
}
