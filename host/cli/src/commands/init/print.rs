//! `keyhost init --print`.

use std::path::{self, Path};

use anyhow::ensure;
use keyhost::tofu::{self, Form, guard};
use keyhost::unit;
use keyhost_config::lookup;
use keyhost_secrets::message::message;

use crate::cli::{Global, InitPrint};
use crate::files;
use crate::global::utf8;

pub(super) fn run(global: &Global, format: InitPrint) -> anyhow::Result<()> {
    let (form, keyhost) = match format {
        InitPrint::Guard => return files::print(guard::CONTENTS),
        InitPrint::Hcl => (Form::Module, portable_command(global)?),
        InitPrint::Env => {
            let mut words = global.program()?;
            // The settings apply in every directory, so a found configuration must not be forced on
            // modules that have another one.
            let option = match global.named_config() {
                Some(_) => "--config",
                None => "--exported-from",
            };
            words.extend([
                option.to_owned(),
                utf8(&path::absolute(global.config_path())?)?,
            ]);
            (Form::Environment, words)
        }
    };
    ensure!(
        !files::is_standard_stream(&global.config_path()),
        message!(
            "tofu cannot use a configuration from standard input",
            help = "save it to a file"
        )
    );
    let config = global.load_config()?;
    unit::check_printed_values(&config, &global.config_path(), &global.inputs()?)?;
    files::print(tofu::standalone(&config, Path::new("."), &keyhost, form)?)
}

/// The keyhost command line for a printed `terraform` block. It uses relative paths, because the
/// block is committed and must work in every checkout.
fn portable_command(global: &Global) -> anyhow::Result<Vec<String>> {
    let mut words = vec!["keyhost".to_owned()];
    let config = global.named_config();
    let config = config.iter().map(|path| ("--config", path));
    for (option, path) in config.chain(global.var_file.iter().map(|path| ("--var-file", path))) {
        words.extend([
            option.to_owned(),
            utf8(&Path::new(".").join(lookup::relative(path)))?,
        ]);
    }
    Ok(words)
}
