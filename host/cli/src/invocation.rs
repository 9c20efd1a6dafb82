//! How the program was called: by its own name, as a credentials helper, as the provider plugin, or
//! as `tofu`.

use std::ffi::OsString;
use std::mem;
use std::path::Path;

use clap::Subcommand;
use keyhost_tofu::program::is_named_tofu;

use crate::cli::Command;
use crate::error::UsageError;

/// The file name under which `tofu` and Terraform look for the credentials helper. They also accept
/// a version suffix.
pub(crate) const HELPER_PROGRAM: &str = "terraform-credentials-keyhost";

/// The file name under which `tofu` and Terraform look for the provider plugin, with the same suffix.
const PLUGIN_PROGRAM: &str = "terraform-provider-keyhost";

/// The verbs of the credentials helper protocol.
const VERBS: [&str; 3] = ["get", "store", "forget"];

/// How the program was called.
pub(crate) enum Invocation {
    /// By its own name.
    Program(Vec<OsString>),
    /// As a credentials helper, by the name that clients look for.
    Helper(Result<Vec<OsString>, UsageError>),
    /// As the provider plugin, by the name that clients look for.
    Plugin(Vec<OsString>),
    /// Through a link that is named like `tofu`.
    Shim(Vec<OsString>),
}

impl Invocation {
    pub(crate) fn of(arguments: impl Iterator<Item = OsString>) -> Self {
        let arguments: Vec<_> = arguments.collect();
        let name = arguments
            .first()
            .map(Path::new)
            .and_then(Path::file_name)
            .and_then(|name| name.to_str())
            .unwrap_or_default();

        if is_named(name, HELPER_PROGRAM) {
            Self::Helper(helper_arguments(arguments).map(normalize_options))
        } else if is_named(name, PLUGIN_PROGRAM) {
            Self::Plugin(arguments)
        } else if is_named_tofu(name.as_ref()) {
            Self::Shim(arguments)
        } else {
            Self::Program(normalize_options(arguments))
        }
    }
}

/// Whether the file `name` is that of `program`, with or without a version suffix.
fn is_named(name: &str, program: &str) -> bool {
    name.strip_prefix(program)
        .is_some_and(|version| version.is_empty() || version.starts_with("_v"))
}

/// Whether a command line that does not parse is meant as `keyhost exec`. The parser stops at a
/// misspelled option before the command's name, and that name may be misspelled or missing too.
pub(crate) fn is_meant_as_exec(arguments: &[OsString]) -> bool {
    let commands: Vec<_> = arguments
        .iter()
        .take_while(|argument| **argument != "--")
        .filter_map(|argument| argument.to_str())
        .filter(|word| Command::has_subcommand(word))
        .collect();
    if !commands.is_empty() {
        return commands.contains(&"exec");
    }

    arguments
        .iter()
        .any(|argument| argument == "--" || argument == "-detailed-exitcode")
}

/// Converts a helper call to `keyhost credentials`. The last two arguments are the protocol's verb
/// and host; any earlier ones come from the client's configuration.
fn helper_arguments(mut arguments: Vec<OsString>) -> Result<Vec<OsString>, UsageError> {
    let message = "expected get, store or forget, followed by a host";
    if arguments.len() < 3 {
        return Err(UsageError::new(message));
    }
    let verb = arguments.len() - 2;
    if !VERBS.iter().any(|known| arguments[verb] == *known) {
        return Err(UsageError::new(message));
    }

    // Insert `--`, so that the host name is not parsed as an option.
    arguments.insert(verb + 1, "--".into());
    arguments.insert(1, "credentials".into());
    Ok(arguments)
}

/// Rewrites OpenTofu's `-var` and `-var-file` to `--var` and `--var-file`, up to the first `--`.
fn normalize_options(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let options = arguments.iter_mut().take_while(|text| **text != "--");
    for option in options {
        let name = option.as_encoded_bytes().split(|byte| *byte == b'=').next();
        if let Some(b"-var" | b"-var-file") = name {
            let original = mem::replace(option, "-".into());
            option.push(original);
        }
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::Invocation;

    #[test]
    fn var_options_are_normalized_only_before_the_separator() {
        let normalize = |line: &str| match Invocation::of(line.split(' ').map(Into::into)) {
            Invocation::Program(arguments)
            | Invocation::Plugin(arguments)
            | Invocation::Shim(arguments)
            | Invocation::Helper(Ok(arguments)) => arguments.join(" ".as_ref()),
            Invocation::Helper(Err(error)) => panic!("{error}"),
        };
        assert_eq!(
            normalize("keyhost exec -var=a=b -var-file c -- tofu plan -var=d=e"),
            "keyhost exec --var=a=b --var-file c -- tofu plan -var=d=e"
        );
        assert_eq!(
            normalize("terraform-credentials-keyhost -var=a=b get -var=c=d"),
            "terraform-credentials-keyhost credentials --var=a=b get -- -var=c=d"
        );
    }
}
