//! The Go module `keyhost`: generated bindings, and the SDK that wraps them.

use wit_bindgen_core::Files;
use wit_bindgen_go::{Format, Opts};

use crate::contract::{self, Kind};
use crate::project::templates;

const MODULE: &str = "keyhost";

/// The Go module from which generated code imports its runtime support. The SDK replaces that
/// module, because the upstream allocator traps if it triggers a garbage collection.
const UPSTREAM_RUNTIME: &str = "go.bytecodealliance.org/pkg";

pub(super) fn generate(kind: Kind) -> anyhow::Result<Files> {
    let (mut resolve, world) = contract::world(kind)?;
    let options = Opts {
        // Formatting would run `gofmt`, and the output would depend on the machine.
        format: Format::False,
        pkg_name: Some(MODULE.to_owned()),
        ..Opts::default()
    };
    let mut generated = Files::default();
    options
        .build()
        .generate(&mut resolve, world, &mut generated)?;

    let mut files = Files::default();
    for (path, bytes) in generated.iter() {
        let text = std::str::from_utf8(bytes)?.replace(UPSTREAM_RUNTIME, MODULE);
        files.push(path, text.as_bytes());
    }
    let family = match kind.has_handles() {
        true => "handles",
        false => "kms-common",
    };
    for layer in ["common", family, kind.name()] {
        for (path, text) in templates::layer(&format!("go/sdk/{layer}")) {
            files.push(&path, text.as_bytes());
        }
    }
    Ok(files)
}
