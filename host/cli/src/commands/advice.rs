//! Builds suggested commands that act on the same key file as the running one.

use std::path::Path;

use keyhost::team::Selector;
use keyhost_config::lookup::{relative, relative_to};

use crate::cli::Global;
use crate::files;

/// The start of a `keyhost team` command line for a state's key file, up to the word `team`.
pub(super) fn prefix(global: &Global, key: &Selector) -> String {
    let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let (mut words, mut here) = (String::new(), resolve(Path::new(".")));
    // `--config` would apply the configuration to the modules of every other one too.
    let found = keyhost::unit::find_config(Path::new("")).ok().flatten();
    if global.named_config().is_none()
        && found.is_none_or(|it| resolve(&it) != resolve(&key.config))
    {
        here = files::parent(&key.config).to_owned();
        words += &format!("cd {} && ", files::in_shell(&relative(&here)));
    }
    if let Some(name) = &key.workspace {
        words += &format!("TF_WORKSPACE={} ", files::in_shell(name.as_ref()));
    }
    words += &global.keyhost();
    words += &variables(global, |name| key.variables.iter().any(|it| it == name));
    let given = global.var_file.iter().filter(|_| key.varies);
    for file in given.chain(&key.var_files) {
        words += &format!(
            " --var-file {}",
            files::in_shell(&relative_to(&here, &resolve(file)))
        );
    }
    words
}

/// The `--var` options that are needed. The others are left out, because they may be secret.
pub(super) fn variables(global: &Global, is_needed: impl Fn(&str) -> bool) -> String {
    let needed =
        (global.var.iter()).filter(|text| text.split_once('=').is_some_and(|it| is_needed(it.0)));
    needed
        .map(|value| format!(" --var {}", files::in_shell(value.as_ref())))
        .collect()
}
