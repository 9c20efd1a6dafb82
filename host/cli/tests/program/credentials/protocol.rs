//! The hosts that the three verbs take.

use super::{Scene, refused};
use crate::support::run;

#[test]
fn what_is_no_host_is_refused_before_anything_runs() {
    // Without a configuration there is nothing that could run: its absence
    // would be told with another code.
    let scene = Scene::stored();
    std::fs::remove_file(scene.config()).expect("remove");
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
            let answer = run(&mut scene.command(&[verb, host]), b"{\"token\":\"t\"}");
            refused(&answer, 2, &["error:"]);
            let line = answer
                .stderr
                .trim_end()
                .replacen("\nhelp: use the form", "", 1);
            assert!(!line.chars().any(char::is_control), "{verb} {line:?}");
            assert!(!line.contains('\u{202e}'), "{verb} {line:?}");
        }
    }
    refused(&scene.get("example.com"), 3, &["keyhost.hcl"]);
}
