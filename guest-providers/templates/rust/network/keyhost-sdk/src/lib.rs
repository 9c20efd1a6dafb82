
#[cfg(all(target_arch = "wasm32", feature = "getrandom"))]
mod random;
