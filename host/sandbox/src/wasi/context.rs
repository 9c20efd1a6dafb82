//! A WASI context without files, sockets, environment, arguments or input. Standard output
//! and standard error go to the log, up to its limit.

mod output;

use keyhost_policy::limits::Limit;
use keyhost_policy::log::Level;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use wasmtime_wasi::{WasiCtx, WasiCtxBuilder};

use super::clocks::{MonotonicClock, StoppedClock};
use crate::meter::Meter;
use crate::sandbox::Sandbox;
use output::Output;

/// The WASI state of one call.
pub(crate) struct RestrictedWasi {
    pub(crate) context: WasiCtx,
    pub(super) clock: MonotonicClock,
    output: Output,
}

impl RestrictedWasi {
    pub(crate) fn new(meter: &Meter, sandbox: &Sandbox) -> Self {
        let output = Output::new(meter.exceeded_without_value(Limit::Log));
        let clock = MonotonicClock::new(sandbox.is_online);
        // The builder denies access by default, and this context inherits nothing from the process
        // and opens no directory.
        let mut context = WasiCtxBuilder::new();
        context
            .allow_tcp(false)
            .allow_udp(false)
            .monotonic_clock(clock.clone())
            .stdout(output.stream(Level::Debug))
            .stderr(output.stream(Level::Info));
        if sandbox.withholds_requests {
            context.wall_clock(StoppedClock::PLAUSIBLE);
        } else if !sandbox.is_online {
            context.wall_clock(StoppedClock::EPOCH);
        }
        // WASI's generators are not seeded for a component that makes HTTP requests, because the
        // nonce of a signed request must not repeat, even during decryption.
        if let Some(seed) = sandbox.seed.filter(|_| !sandbox.is_online) {
            // Give each generator its own seed, distinct from the seed of `random-bytes`.
            // Generators with equal output would reveal to a component that it is being tested.
            let mut seeds = StdRng::seed_from_u64(!seed);
            context
                .secure_random(StdRng::from_rng(&mut seeds))
                .insecure_random(StdRng::from_rng(&mut seeds))
                .insecure_random_seed(
                    u128::from(seeds.next_u64()) << 64 | u128::from(seeds.next_u64()),
                );
        }
        Self {
            context: context.build(),
            clock,
            output,
        }
    }

    /// The lines that the guest printed.
    pub(crate) fn lines(self) -> Vec<(Level, String)> {
        self.output.lines()
    }
}
