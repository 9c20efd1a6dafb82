//! Random instructions for the guests `any_program` and `any_resource`.

use std::collections::BTreeSet;
use std::fs;

use keyhost_test_support::{guest, repository};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use wit_parser::decoding::{DecodedWasm, decode};
use wit_parser::{Resolve, WorldId, WorldItem};

/// The guest that can also call `reveal` and `conceal-key`.
pub(crate) const GRANTED: &str = "any_granted_program";

pub(crate) const FOR_KEY_PROVIDERS: &[&str] =
    &["Argon2id", "Hkdf", "Pbkdf2", "RandomBytes", "Write", "Xor"];
pub(crate) const FOR_RESOURCES: &[&str] = &["Hkdf", "Hmac", "Random", "RandomBytes", "Write"];

/// Returns a random instruction: a call of one of `functions` with parameters around the host's
/// limits, or occasionally one that drops a handle or fails.
pub(crate) fn instruction(functions: &[&str], random: &mut StdRng) -> Value {
    let [a, b, c] = [(); 3].map(|()| random.random_range(0..16));
    let length = choose(&[0, 1, 15, 16, 32, 64, 1024, 1025], random);
    let flag = random.random_bool(0.5);
    let name = match random.random_range(0..20) {
        0 => "Drop",
        1 => "Fail",
        _ => choose(functions, random),
    };
    let parameters = match name {
        "Argon2id" => {
            let memory = choose(&[7, 32, 19_455, 19_456, 65_536, u32::MAX], random);
            let [iterations, lanes] = [(); 2].map(|()| choose(&[0, 1, 1, 2, 2, 3, 4], random));
            json!([a, b, memory, iterations, lanes, length])
        }
        "Pbkdf2" => {
            let iterations = choose(&[0, 1, 199_999, 200_000, 600_000, u32::MAX], random);
            json!([a, b, iterations, length, flag])
        }
        "Hkdf" => json!([a, b, c, length, flag]),
        "Hmac" | "Xor" => json!([a, b]),
        "Random" | "RandomBytes" => json!(length),
        "Drop" | "Reveal" => json!(a),
        "Fail" => json!(flag),
        "Write" => Value::Null,
        _ => panic!("no parameters for {name}"),
    };
    json!({ name: parameters })
}

fn choose<T: Copy>(items: &[T], random: &mut StdRng) -> T {
    items[random.random_range(0..items.len())]
}

/// The names of the functions that a WIT world imports, without hyphens.
fn imports(resolve: &Resolve, world: WorldId) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for item in resolve.worlds[world].imports.values() {
        let WorldItem::Interface { id, .. } = item else {
            panic!("an import outside an interface");
        };
        let functions = resolve.interfaces[*id].functions.keys();
        names.extend(functions.map(|name| name.replace('-', "")));
    }
    names
}

/// A component imports only the functions that it calls, so a guest's imports show which functions
/// it covers.
#[test]
#[ignore = "needs guests: `make test`"]
fn the_generated_guest_programs_cover_every_import_that_needs_no_grant() {
    let mut contract = Resolve::default();
    let (package, _) = contract.push_dir(repository().join("wit")).expect("WIT");
    let worlds = &contract.packages[package].worlds;
    let mut covered = BTreeSet::new();
    for (name, world, functions) in [
        ("any_program", "kdf-key-provider-plugin", FOR_KEY_PROVIDERS),
        ("any_resource", "ephemeral-resource-plugin", FOR_RESOURCES),
    ] {
        let generated: BTreeSet<_> = functions.iter().map(|name| name.to_lowercase()).collect();
        assert_eq!(generated, imports(&contract, worlds[world]), "{world}");
        let wasm = fs::read(guest(&format!("faulty/{name}"))).expect(name);
        let Ok(DecodedWasm::Component(resolve, world)) = decode(&wasm) else {
            panic!("{name} is not a component");
        };
        assert_eq!(generated, imports(&resolve, world), "{name}");
        covered.extend(generated);
    }
    for (name, world) in worlds.iter().filter(|(name, _)| *name != "granted") {
        assert!(imports(&contract, *world).is_subset(&covered), "{name}");
    }
}
