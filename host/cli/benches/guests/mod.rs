//! The guests that the benches call.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_policy::limits::Limits;
use keyhost_policy::log::{Level, LogSink};
use keyhost_sandbox::component::Request;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::engine::Engine;
use keyhost_sandbox::plugins::component::{Component, Given};

struct NoLog;

impl LogSink for NoLog {
    fn record(&self, _: &str, _: Level, _: &str) {}
}

/// The path of a guest that `make guests` built.
pub(crate) fn path(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../target/guests")
        .join(format!("{name}.wasm"));
    assert!(
        path.exists(),
        "{} is missing: run `make guests`",
        path.display()
    );
    path.canonicalize().expect("path")
}

/// Loads a guest with the default limits.
pub(crate) fn load(name: &str, engine: &Engine, cache: &Cache) -> Component {
    let path = path(name);
    let limits = Limits::default();
    let request = Request::new(&path, None, &limits);
    Component::load(engine, cache, "guest", &request, Arc::new(NoLog)).expect("component")
}

/// The configuration passed to the `static` guest.
pub(crate) fn static_block() -> Given {
    Given {
        keys: vec!["key".to_owned()],
        ..Given::default()
    }
}
