//! Rebuilds keyhost when a file is added to an embedded directory. The embedding macro only notices
//! changes to existing files.

use std::env;

const FIXED_ADDRESS: &str = "CI_FIXED_ADDRESS";

fn main() {
    for folder in ["wit", "templates"] {
        println!("cargo::rerun-if-changed={folder}");
    }

    // An unoptimized keyhost spends most of its start on relocations, which a fixed address avoids.
    // That gives up address randomization, so only `.ci/run` asks for it, and only in debug builds.
    println!("cargo::rerun-if-env-changed={FIXED_ADDRESS}");
    let is = |name, value| env::var(name).is_ok_and(|it| it == value);
    if is(FIXED_ADDRESS, "1") && is("PROFILE", "debug") && is("CARGO_CFG_TARGET_ENV", "gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
