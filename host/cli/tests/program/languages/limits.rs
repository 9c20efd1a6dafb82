//! Guests in every language, including Python and JavaScript, fit in the default limits, and an
//! error names the limit that a guest exceeds.

use keyhost::key_provider::metadata::Purpose;

use super::support::{built, provide};

const ATTRIBUTES: &str = "passphrase = \"correct horse battery staple\"\niterations = 200000";

/// Asserts that a language's component exceeds a limit, and that the error names the limit, its
/// value and the setting.
#[track_caller]
fn assert_exceeds(language: &str, limit: &str, value: &str, expected: &str) {
    let (_, path) = built()
        .iter()
        .find(|(name, _)| *name == language)
        .expect(language);
    let limits = format!("limits {{\n{limit} = {value}\n}}");
    let error = provide(path, &limits, ATTRIBUTES, &Purpose::Encrypt)
        .expect_err("the limit must be exceeded");
    let text = error.to_string();
    for part in [expected.to_owned(), format!("limits {{ {limit} = ")] {
        assert!(text.contains(&part), "{language}: {text}");
    }
}

#[test]
#[ignore = "needs the guest toolchains: `make test-all`"]
fn an_interpreter_out_of_memory_reports_the_limit() {
    assert_exceeds("Python", "memory", "\"8MiB\"", "the limit is 8,388,608");
    assert_exceeds("JavaScript", "memory", "\"1MiB\"", "the limit is 1,048,576");
}

#[test]
#[ignore = "needs the guest toolchains: `make test-all`"]
fn an_interpreter_out_of_fuel_reports_the_limit() {
    for language in ["Python", "JavaScript"] {
        assert_exceeds(
            language,
            "fuel",
            "10000",
            "exceeded the limit of 10,000 instructions",
        );
    }
}

#[test]
#[ignore = "needs the guest toolchains: `make test-all`"]
fn every_language_runs_with_half_the_default_memory_and_a_tenth_of_the_fuel() {
    for (language, path) in built() {
        let limits = "limits {\nmemory = \"32MiB\"\nfuel = 100000000\n}";
        provide(path, limits, ATTRIBUTES, &Purpose::Encrypt).expect(language);
    }
}
