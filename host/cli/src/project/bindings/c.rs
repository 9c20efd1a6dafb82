//! Bindings of the plugin API for guests written in C.

use wit_bindgen_c::Opts;
use wit_bindgen_core::Files;
use wit_bindgen_core::wit_parser::{Resolve, WorldId, WorldKey};

use crate::contract::{self, Kind};

/// The stem of the generated files' names, and the prefix of C names that belong to no interface.
const WORLD: &str = "plugin";

/// Prepended to the generated source.
const PRELUDE: &str = "\
/* An instance lives for one call, and its memory goes with it. So the bindings free
 * nothing, and what a component returns can be constant. */
#include <stdlib.h>
#define free(pointer) ((void)(pointer))

/* Stands for an object file with the component's type, which `keyhost componentize`
 * adds. */
void __component_type_object_force_link_plugin(void) {}

";

/// Generates `plugin.h` and `plugin.c` for a kind of component.
///
/// C names are the WIT names without the package: `derivation_pbkdf2` for an import, and
/// `exports_key_provider_provide` for an export.
pub(super) fn generate(kind: Kind) -> anyhow::Result<Files> {
    let (mut resolve, world) = contract::world(kind)?;
    let options = Opts {
        no_object_file: true,
        rename: short_names(&resolve, world),
        rename_world: Some(WORLD.to_owned()),
        ..Opts::default()
    };
    let mut files = Files::default();
    files.push(&format!("{WORLD}.c"), PRELUDE.as_bytes());
    options.build().generate(&mut resolve, world, &mut files)?;
    Ok(files)
}

/// Maps each interface of a world to its name in C. Those of HTTP keep their package, because
/// names such as `types` and `error` could collide with an author's own.
fn short_names(resolve: &Resolve, world: WorldId) -> Vec<(String, String)> {
    let world = &resolve.worlds[world];
    let interfaces = world.imports.keys().chain(world.exports.keys());
    interfaces
        .filter_map(|key| {
            let WorldKey::Interface(id) = key else {
                return None;
            };
            let name = resolve.interfaces[*id].name.as_ref()?;
            let full_name = resolve.name_world_key(key);
            let is_http = full_name.starts_with("wasi:http/") || full_name.starts_with("wasi:io/");
            (!is_http).then(|| (full_name, name.replace('-', "_")))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::Kind;

    #[test]
    fn every_kind_has_a_header_and_a_source_and_c_names_omit_the_wit_package() {
        for kind in Kind::all() {
            let files = super::generate(kind).expect("bindings");
            let (names, texts): (Vec<_>, Vec<_>) = files.iter().unzip();
            assert_eq!(names, ["plugin.c", "plugin.h"], "{kind}");
            let header = String::from_utf8_lossy(texts[1]);
            assert!(header.contains("exports_"), "{kind}");
            assert!(!header.contains("keyhost_plugin_"), "{kind}");
        }
    }
}
