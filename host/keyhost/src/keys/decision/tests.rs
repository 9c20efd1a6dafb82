//! The table of decisions.

use std::path::Path;
use std::sync::Arc;

use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_config::target::TargetName;

use super::{Circumstances, Key, Relative, decide};
use crate::keys::migration::{Migration, OtherMethod};
use crate::{Cache, Config, Inputs, KeyProviders, NoLog};

/// The data, the module's targets, the command, the key that writes, and the keys that read.
///
/// The parent's configuration has `state: parent`, unless the row names its targets.
#[rustfmt::skip]
const TABLE: [[&str; 5]; 27] = [
    ["State", "`state: new, old`", "", "new", "new, old, parent"],
    ["State", "`state: new, plain`", "", "new", "new, plain, parent"],
    ["State", "`state: plain, old`", "", "plain", "plain, old, parent"],
    ["State", "`state: new` (enforced)", "", "new", "new"],
    ["State", "`state: team, old`", "", "team", "team, old"],
    ["State", "`state: team`", "`--migrate-from parent`", "team", "team, parent"],
    ["State", "`state: team`", "`--migrate-from unencrypted`", "team", "team, plain"],
    ["State", "`state: team`", "`--migrate-from opentofu`", "team", "team, opentofu"],
    ["State", "`state: team`", "`--migrate-to opentofu`", "opentofu", "opentofu, team"],
    ["State", "`state: new` (enforced)", "The same `exec` also uses a workspace that has another key", "new", "new"],
    ["State", "`state: team`", "The same `exec` also uses a workspace that has another key", "team", "team"],
    ["State", "`state: new` (enforced)", "Terragrunt reads a dependency that keyhost cannot identify", "new", "new, parent"],
    ["State", "`state: team`", "Terragrunt reads a dependency that keyhost cannot identify", "team", "team"],
    ["State", "`state: team`; parent `state: team2`", "Terragrunt reads a dependency that keyhost cannot identify", "team", "team, team2"],
    ["State", "`state: new`", "`tofu` applies a saved plan, and the key depends on the location", "new", "new"],
    ["Plan", "`state: team`, `plan: team`", "`--migrate-from unencrypted`", "team", "team"],
    ["Plan", "`state: team`, `plan: team`", "`--migrate-to opentofu`", "plain", "plain"],
    ["Plan", "`state: team`", "", "plain", "plain"],
    ["Plan", "`state: team`", "A wrapper runs, and the starting configuration encrypts plans", "team", "team"],
    ["Remote state `a`", "`state: new, old`", "", "", "new, old, plain, parent"],
    ["Remote state `a`", "`state: team`", "", "", "team"],
    ["Remote state `a`", "`state: team`", "`--migrate-from unencrypted`", "", "team, plain"],
    ["Remote state `a`", "`state: team`, `default: old`", "", "", "old"],
    ["Remote state `a`", "`state: team`, `default: new`, `a: old`", "", "", "old"],
    ["Remote state `a`", "`state: team`, `b: old, plain`", "", "", "team"],
    ["Remote state `a`", "`state: new`, `a: team`", "", "", "team"],
    ["Remote state `a`", "`state: new`, `a: new`; parent `state: parent`, `b: old`", "", "", "new, parent"],
];

/// Builds a configuration from targets such as `` `state: new, old`, `a: plain` ``.
fn config(targets: &str) -> Config {
    let mut text = "method \"unencrypted\" \"plain\" {}\n".to_owned();
    for name in ["new", "old", "parent", "earlier", "team", "team2"] {
        let kind = if name.starts_with("team") {
            "team"
        } else {
            "pbkdf2"
        };
        text += &format!("key_provider \"{kind}\" \"{name}\" {{}}\n");
        text += &format!("method \"aes_gcm\" \"{name}\" {{ keys = key_provider.{kind}.{name} }}\n");
    }
    let mut remote = String::new();
    for target in targets.split('`').skip(1).step_by(2) {
        let (name, methods) = target.split_once(": ").expect("valid");
        let body = methods.rsplit(", ").fold(String::new(), |inner, method| {
            let kind = if method == "plain" {
                "unencrypted"
            } else {
                "aes_gcm"
            };
            let fallback = (!inner.is_empty()).then(|| format!("fallback {{\n{inner}}}\n"));
            format!(
                "method = method.{kind}.{method}\n{}",
                fallback.unwrap_or_default()
            )
        });
        let enforced = targets.ends_with("(enforced)");
        match name {
            "state" | "plan" => text += &format!("{name} {{\nenforced = {enforced}\n{body}}}\n"),
            "default" => remote += &format!("default {{\n{body}}}\n"),
            _ => remote += &format!("remote_state_data_source \"{name}\" {{\n{body}}}\n"),
        }
    }
    let text = format!("encryption {{\n{text}remote_state_data_sources {{\n{remote}}}\n}}\n");
    let source = Source::new("test".to_owned(), text);
    Config::parse(source, Syntax::Hcl, Path::new(""), &Inputs::default()).expect("valid")
}

fn name(key: &Key) -> &str {
    match key {
        Key::Own(named) | Key::Relative(_, named) => {
            named.address.rsplit('.').next().expect("valid")
        }
        Key::Other(OtherMethod::Unencrypted) => "plain",
        Key::Other(OtherMethod::OpenTofu) => "opentofu",
        Key::Other(other) => panic!("{other:?}"),
    }
}

/// The key that writes and the keys that read, as the table shows them.
fn decision(data: &str, targets: &str, command: &str) -> [String; 2] {
    let (own, parent) = targets
        .split_once("; parent ")
        .unwrap_or((targets, "`state: parent`"));
    let configs = [own, parent, "`state: earlier`"].map(config);
    let [own, parent, earlier] = configs
        .each_ref()
        .map(|it| KeyProviders::new(it, Cache::none(), Arc::new(NoLog)));
    let relatives = [(&parent, false), (&earlier, true)];
    let relatives = relatives.map(|(providers, is_own)| Relative { providers, is_own });
    let mut unit = Circumstances {
        relatives: &relatives[..1],
        ..Circumstances::default()
    };
    let mut migration = Migration::None;
    match command {
        "" => {}
        "`--migrate-from parent`" => migration = Migration::From(OtherMethod::Parent),
        "`--migrate-from unencrypted`" => migration = Migration::From(OtherMethod::Unencrypted),
        "`--migrate-from opentofu`" => migration = Migration::From(OtherMethod::OpenTofu),
        "`--migrate-to opentofu`" => migration = Migration::To(OtherMethod::OpenTofu),
        "The same `exec` also uses a workspace that has another key" => {
            unit.relatives = &relatives;
        }
        "Terragrunt reads a dependency that keyhost cannot identify" => unit.is_dependency = true,
        "`tofu` applies a saved plan, and the key depends on the location" => {
            unit.may_be_elsewhere = true;
        }
        "A wrapper runs, and the starting configuration encrypts plans" => unit.needs_key = true,
        other => panic!("{other}"),
    }
    let target = match data {
        "State" => TargetName::State,
        "Plan" => TargetName::Plan,
        _ => TargetName::Remote("a".to_owned()),
    };
    let decision = decide(&own, &target, &unit, &migration).expect("valid");
    let readers = Vec::from_iter(decision.readers.iter().map(name));
    assert_eq!(decision.accepts_plaintext(), readers.contains(&"plain"));
    let is_written = !matches!(target, TargetName::Remote(_));
    let writer = if is_written {
        name(decision.writer())
    } else {
        ""
    };
    [writer.to_owned(), readers.join(", ")]
}

#[test]
fn each_case_has_the_keys_of_the_table() {
    for [data, targets, command, writer, readers] in TABLE {
        let found = decision(data, targets, command);
        assert_eq!(found, [writer, readers], "{data} | {targets} | {command}");
    }
}
