use super::{MEMORY, check};

fn weigh(text: &str) -> wasmtime::Result<usize> {
    check(&wat::parse_str(format!("(component {text})")).expect("WAT"))
}

#[track_caller]
fn assert_refused(text: &str, reason: &str) {
    let error = weigh(text).expect_err("too heavy").to_string();
    assert!(error.contains(reason), "{error}");
}

/// Components in each other, each with two instances of the one below.
fn doubled(levels: usize) -> String {
    (0..levels).fold("(component)".to_owned(), |below, _| {
        format!("(component {below} (instance (instantiate 0)) (instance (instantiate 0)))")
    })
}

#[test]
fn instances_multiply_from_level_to_level() {
    assert!(weigh(&doubled(10)).is_ok());
    assert_refused(&doubled(20), "more memory");
}

#[test]
fn an_instance_weighs_what_its_module_holds() {
    let module = "(core module $m (global i32 (i32.const 0)))".to_owned();
    let with_globals =
        module.replace(")))", "))").to_owned() + &"(global i32 (i32.const 0))".repeat(9_999) + ")";
    let instances = "(core instance (instantiate $m))".repeat(900);
    assert!(weigh(&(module + &instances)).is_ok());
    assert_refused(&(with_globals + &instances), "more memory");
}

#[test]
fn a_larger_file_may_take_more() {
    assert!(MEMORY.of(1 << 20) > MEMORY.of(1 << 10));
    assert_eq!(MEMORY.of(1 << 30), MEMORY.most);
}

#[test]
fn large_functions_are_compiled_one_at_a_time() {
    let function = |calls: usize| format!("(func {})", "call 0 ".repeat(calls));
    let module = |calls| format!("(core module {}{})", function(calls), function(calls));
    assert_eq!(weigh(&module(20_000)).expect("light enough"), 1);
    assert_eq!(weigh(&module(10)).expect("light"), 2);
}

#[test]
fn what_is_too_heavy_is_not_validated() {
    let [results, values, drops] = ["i32 ", "i64.const 0 ", "drop "].map(|one| one.repeat(1_000));
    let table = |targets| {
        let targets = "0 ".repeat(targets);
        format!(
            "(core module (func (param i32) (block (result {results}) {values} local.get 0 br_table {targets}) {drops}))"
        )
    };
    assert_refused(&table(1), "type mismatch");
    assert_refused(&table(10_000), "more memory");
}

#[test]
fn what_no_toolchain_writes_is_named() {
    let imported = "(import \"m\" (core module $m)) (core instance (instantiate $m))";
    assert_refused(imported, "instantiating an imported component or module");
    let nested = "(type (instance (export \"i\" (instance))))";
    assert_refused(nested, "nested instance types");
}

#[test]
fn a_damaged_file_is_told_with_its_place() {
    let mut wasm = wat::parse_str("(component (core module (func i32.const 1)))").expect("WAT");
    let error = check(&wasm).expect_err("a value too much").to_string();
    assert!(error.contains("at byte"), "{error}");
    wasm.truncate(wasm.len() - 1);
    assert!(check(&wasm).is_err());
}

/// Each `catch` has a thousand types compared.
#[test]
fn what_the_engine_lacks_is_not_validated() {
    let [types, catches] = ["i32 ", "(catch 0 0) "].map(|one| one.repeat(1_000));
    let function = format!("(func (result {types}) (try_table {catches}) unreachable)");
    let module = format!("(core module (tag (param {types})) {function})");
    assert_refused(&module, "exceptions proposal not enabled");
}
