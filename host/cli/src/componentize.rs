//! Converts a core module from any toolchain to a component.

mod module;
mod stub;
mod world;

use anyhow::{Context, bail};
use clap::ValueEnum;
use keyhost_sandbox::component::imports::Interface;
use keyhost_secrets::shown_text;
use wasi_preview1_component_adapter_provider::{
    WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME, WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER,
};
use wit_component::ComponentEncoder;

use crate::contract::Kind;
use module::Module;

/// How to handle imports of WASI preview 1 (`wasi_snapshot_preview1`), which most C libraries need.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Wasi {
    /// Import WASI 0.2, without access to files, sockets or the environment
    Shut,
    /// Import nothing: clocks are virtual, output is discarded and other calls fail
    Stub,
}

/// Wraps a core module, built with the plugin API's bindings, in a component. The module may embed
/// its world in a `component-type` section. If `kind` is `None`, it is detected from the exports.
pub(crate) fn componentize(
    bytes: &[u8],
    kind: Option<Kind>,
    wasi: Wasi,
) -> anyhow::Result<Vec<u8>> {
    let module = Module::read(bytes)?;
    module.check_imports()?;
    let with_world = match module.has_world {
        true => bytes.to_vec(),
        false => world::embed(bytes, &module, kind)?,
    };
    let component = encode(&with_world, &module, wasi).map_err(|error| {
        let reason = shown_text::sanitize(&format!("{error:#}"));
        anyhow::anyhow!("the module does not match its WIT world\n  {reason}")
    })?;
    check_kind(&component, kind)?;
    Ok(component)
}

fn encode(with_world: &[u8], module: &Module, wasi: Wasi) -> anyhow::Result<Vec<u8>> {
    let mut encoder = ComponentEncoder::default()
        .validate(true)
        .module(with_world)?;
    if module.imports_wasi() {
        let adapter = match wasi {
            Wasi::Shut => WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER.to_vec(),
            Wasi::Stub => stub::adapter(module)?,
        };
        encoder = encoder.adapter(WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME, &adapter)?;
    }
    encoder.encode()
}

/// Checks the kind of the result, because a module can embed any world.
fn check_kind(component: &[u8], expected: Option<Kind>) -> anyhow::Result<()> {
    let interface = Interface::of(component).context("the module does not match its WIT world")?;
    let found = interface
        .kind(None)
        .ok()
        .and(Kind::detect(&interface.exports));
    match (found, expected) {
        (Some(found), Some(expected)) => world::check_same(expected, found),
        (Some(_), None) => Ok(()),
        (None, Some(expected)) => {
            let article = expected.article();
            bail!("the module is not {article} {expected} or any other kind of plugin")
        }
        (None, None) => Err(world::no_kind()),
    }
}

#[cfg(test)]
mod tests;
