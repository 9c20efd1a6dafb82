//! Runs Argon2id with its lanes in parallel, within the memory budget.

use std::thread;

use argon2::{Algorithm, Argon2, Block, Params, Version};
use rayon::iter::repeat_n;
use rayon::prelude::*;
use rayon::{ThreadBuilder, ThreadPoolBuilder};
use zeroize::Zeroize;

use super::budget::Budget;
use super::{argon2_error, invalid};
use crate::crypto::CryptoError;
use crate::{memory, threads};

/// Derives `key`. `pepper` is the optional secret `K` of RFC 9106, which only the RFC's test vector
/// needs.
pub(super) fn derive(
    pepper: &[u8],
    params: Params,
    password: &[u8],
    salt: &[u8],
    key: &mut [u8],
) -> Result<(), CryptoError> {
    let reservation = Budget::global().and_then(|budget| budget.reserve(params.m_cost()));
    let _reservation = reservation.map_err(invalid)?;
    let (count, lanes) = (params.block_count(), params.p_cost() as usize);
    let argon2 = Argon2::new_with_secret(pepper, Algorithm::Argon2id, Version::V0x13, params);
    let argon2 = argon2.map_err(argon2_error)?;
    // Allocate the blocks here rather than in the `argon2` crate, so that they are wiped and a
    // failed allocation does not abort the process.
    let mut blocks = Vec::new();
    let allocated = blocks.try_reserve_exact(count);
    allocated.map_err(|_| argon2_error(argon2::Error::OutOfMemory))?;
    memory::prefer_huge_pages(blocks.spare_capacity_mut());
    let result = in_own_pool(lanes, || {
        blocks.par_extend(repeat_n(Block::default(), count));
        let result = argon2.hash_password_into_with_memory(password, salt, key, &mut blocks[..]);
        blocks.par_iter_mut().for_each(Zeroize::zeroize);
        result
    });
    result.map_err(argon2_error)
}

/// Runs `work` in a new thread pool. The threads of rayon's global pool may be waiting for this
/// key, so running the lanes there could deadlock.
fn in_own_pool<T: Send>(lanes: usize, mut work: impl FnMut() -> T + Send) -> T {
    let cores = threads::cores();
    let run = || {
        let pool = ThreadPoolBuilder::new().num_threads(lanes.min(cores));
        let result = pool.build_scoped(ThreadBuilder::run, |pool| pool.install(&mut work));
        result.unwrap_or_else(|_| {
            // No thread could be started, so make the current thread a pool of one. That fails only
            // if the thread already belongs to a pool, which then runs the lanes.
            let single_thread = ThreadPoolBuilder::new().num_threads(1).use_current_thread();
            let _pool = single_thread.build();
            work()
        })
    };
    // Wait for the pool on a new thread. If the caller is a rayon thread, it would otherwise run
    // other jobs while it waits, and those could block on this key.
    thread::scope(|scope| threads::begin(scope, run)())
}
