//! Compiling and loading components, and calling them on fresh instances.

mod guests;

use divan::Bencher;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::engine::Engine;
use keyhost_sandbox::plugins::component::Component;

fn main() {
    divan::main();
}

/// How instance memory is allocated: on demand for a command with few calls, pooled for many.
#[derive(Clone, Copy, Debug)]
enum Allocation {
    OnDemand,
    Pooled,
}

const ALLOCATIONS: [Allocation; 2] = [Allocation::OnDemand, Allocation::Pooled];

fn loaded(allocation: Allocation) -> Component {
    let engine = match allocation {
        Allocation::OnDemand => Engine::new(),
        Allocation::Pooled => Engine::pooling(),
    };
    guests::load("static", &engine.expect("engine"), &Cache::none())
}

#[divan::bench]
fn start_the_engine() -> Engine {
    Engine::new().expect("engine")
}

/// Loads a component without a compile cache, so the time includes compilation.
#[divan::bench(args = ["static", "pbkdf2"], sample_count = 20)]
fn load_cold(bencher: Bencher<'_, '_>, name: &str) {
    let engine = Engine::new().expect("engine");
    bencher.bench(|| guests::load(name, &engine, &Cache::none()));
}

/// Loads a component that is already in the compile cache.
#[divan::bench(args = ["static", "pbkdf2"])]
fn load_warm(bencher: Bencher<'_, '_>, name: &str) {
    let engine = Engine::new().expect("engine");
    let directory = tempfile::tempdir().expect("directory");
    let cache = Cache::new(directory.path().join("cache"), Box::new(|_| {}));
    guests::load(name, &engine, &cache);

    bencher.bench(|| guests::load(name, &engine, &cache));
}

/// Instantiates a component and calls `describe`, its cheapest export.
#[divan::bench(args = ALLOCATIONS)]
fn describe(bencher: Bencher<'_, '_>, allocation: Allocation) {
    let component = loaded(allocation);
    bencher.bench(|| component.describe().expect("descriptor"));
}

/// Instantiates a component and calls `provide`.
#[divan::bench(args = ALLOCATIONS, threads = [1, 2])]
fn provide(bencher: Bencher<'_, '_>, allocation: Allocation) {
    let component = loaded(allocation);
    let block = guests::static_block();
    bencher.bench(|| component.provide(&block, false, None).expect("keys"));
}

#[divan::bench(args = ALLOCATIONS)]
fn provide_with_metadata(bencher: Bencher<'_, '_>, allocation: Allocation) {
    let component = loaded(allocation);
    let block = guests::static_block();
    let metadata = Some(r#"{"magic":"Hello world!"}"#);
    bencher.bench(|| component.provide(&block, false, metadata).expect("keys"));
}
