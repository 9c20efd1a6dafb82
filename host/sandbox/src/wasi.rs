//! WASI for language runtimes that require it, without access to the machine.

mod clocks;
pub(crate) mod context;

use wasmtime::component::{Linker, Resource};
use wasmtime_wasi::clocks::WasiClocksView;
use wasmtime_wasi::p2::DynPollable;
use wasmtime_wasi::p2::bindings::clocks::monotonic_clock::Host as _;
use wasmtime_wasi::{HostMonotonicClock as _, WasiCtxView, WasiView};

use context::RestrictedWasi;

use crate::call_state::State;

impl WasiView for State {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        let Self {
            wasi,
            meter,
            table,
            sandbox,
            ..
        } = self;
        let restricted = wasi.get_or_insert_with(|| RestrictedWasi::new(meter, sandbox));
        WasiCtxView {
            ctx: &mut restricted.context,
            table,
        }
    }
}

/// Whether an import is one of those that [`add_to_linker`] provides.
pub(crate) fn provides(import: &str) -> bool {
    [
        "wasi:cli/",
        "wasi:clocks/",
        "wasi:filesystem/",
        "wasi:io/",
        "wasi:random/",
        "wasi:sockets/",
    ]
    .iter()
    .any(|package| import.starts_with(package))
}

/// Links the restricted WASI for a component that imports it.
pub(crate) fn add_to_linker(linker: &mut Linker<State>) -> wasmtime::Result<()> {
    wasmtime_wasi::p2::add_to_linker_sync(linker)?;
    replace_waits(linker)
}

/// The interface whose waiting functions are replaced, as wasmtime-wasi names it.
const MONOTONIC_CLOCK: &str = "wasi:clocks/monotonic-clock@0.2.12";

/// Makes waits follow the guest's monotonic clock, which may be virtual. By polling wasmtime's own
/// timers, a guest could measure real time.
fn replace_waits(linker: &mut Linker<State>) -> wasmtime::Result<()> {
    linker.allow_shadowing(true);
    let mut clock = linker.instance(MONOTONIC_CLOCK)?;
    clock.func_wrap("subscribe-duration", |mut store, (duration,): (u64,)| {
        Ok((wait(store.data_mut(), |_| duration)?,))
    })?;
    clock.func_wrap("subscribe-instant", |mut store, (end,): (u64,)| {
        Ok((wait(store.data_mut(), |now| end.saturating_sub(now))?,))
    })?;
    linker.allow_shadowing(false);
    Ok(())
}

fn wait(
    state: &mut State,
    duration_from: impl FnOnce(u64) -> u64,
) -> wasmtime::Result<Resource<DynPollable>> {
    let new = || RestrictedWasi::new(&state.meter, &state.sandbox);
    let clock = &state.wasi.get_or_insert_with(new).clock;
    // Cap the wait at the remaining time, because the deadline cannot interrupt a guest that is
    // blocked in the host.
    let duration = clock.wait(duration_from(clock.now()), state.meter.remaining_time());
    state.clocks().subscribe_duration(duration)
}
