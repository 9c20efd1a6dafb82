//! The commands that use OCI registries.

mod add;
mod described;
mod progress;
mod pull;
mod push;

use crate::cli::Global;
use crate::cli::oci::Oci;

pub(crate) fn run(global: &Global, command: &Oci) -> anyhow::Result<()> {
    match command {
        Oci::Add(command) => add::run(global, command),
        Oci::Pull(command) => pull::run(global, command),
        Oci::Push(command) => push::run(global, command),
    }
}
