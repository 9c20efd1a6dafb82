//! Validation of the host argument of `get`, `store` and `forget`.

use super::{Fixture, assert_failure};
use crate::support::run;

#[test]
fn an_invalid_host_is_refused_before_anything_runs() {
    // Without a configuration no helper can run, and trying to load one would fail with a different
    // exit code.
    let fixture = Fixture::with_storage();
    std::fs::remove_file(fixture.config()).expect("remove");
    for host in [
        "",
        " ",
        ".",
        "example.com/path",
        "/",
        "../../etc/passwd",
        "https://example.com",
        "user@example.com",
        "user:password@example.com",
        "example.com?query",
        "example.com#fragment",
        "example.com\n",
        "\u{1b}[31mexample.com",
        "exam\u{85}ple.com",
        "exam\u{202e}ple.com",
        "exam ple.com",
        "example.com:",
        "example.com:0",
        "example.com:99999",
        "example.com:-1",
        "*.example.com",
        "[::1]:8443",
    ] {
        for verb in ["get", "store", "forget"] {
            let output = run(&mut fixture.command(&[verb, host]), b"{\"token\":\"t\"}");
            assert_failure(&output, 2, &["error:"]);
            let line = output
                .stderr
                .trim_end()
                .replacen("\nhelp: use the form", "", 1);
            assert!(!line.chars().any(char::is_control), "{verb} {line:?}");
            assert!(!line.contains('\u{202e}'), "{verb} {line:?}");
        }
    }
    assert_failure(&fixture.get("example.com"), 3, &["keyhost.hcl"]);
}
