//! The Terraform plugin: ephemeral resources backed by keyhost's components.
//! <https://developer.hashicorp.com/terraform/plugin/terraform-plugin-protocol>

mod key;
mod overrides;
mod reference;
mod resources;
mod schema;

use std::env;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::Arc;

use keyhost::{defaults, log_file};
use keyhost_config::inputs::Inputs;
use keyhost_config::source::ConfigError;
use keyhost_config::{Config, Context, lookup, workspace};
use keyhost_secrets::process::is_output_closed;
use keyhost_terraform_plugin::{Options, is_plugin_start, serve};

use crate::resources::Provider;
use crate::schema::PROVIDER;

const USAGE: &str = "\
Terraform starts this plugin. It also has these commands:

  terraform-provider-keyhost dev-overrides   print the CLI configuration that locates the plugin
  terraform-provider-keyhost docs            print the reference for each resource type";

keyhost_secrets::detect_closed_output!();

fn main() -> ExitCode {
    keyhost_secrets::process::harden();
    let done = if is_plugin_start() {
        let mut options = Options::new(PROVIDER);
        options.log = Box::new(|line| say(&format!("warning: {line}")));
        serve(Arc::new(Provider::new(config())), options).map_err(|error| error.to_string())
    } else {
        for_people(env::args().nth(1).as_deref())
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            say(&format!("error: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn for_people(command: Option<&str>) -> Result<(), String> {
    let text = match command {
        Some("dev-overrides") => overrides::text().map_err(|error| error.to_string())?,
        Some("docs") => Provider::new(config()).reference().map_err(|errors| {
            let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
            errors.join("\n")
        })?,
        Some("--help" | "-h" | "help") => format!("{USAGE}\n"),
        _ => return Err(format!("unknown command\n\n{USAGE}")),
    };
    let mut stdout = io::stdout();
    let written = match is_output_closed() {
        true => Err(io::Error::other("the stream is closed")),
        false => stdout.write_all(text.as_bytes()),
    };
    written
        .and_then(|()| stdout.flush())
        .map_err(|error| format!("cannot write to standard output: {error}"))
}

fn config() -> Result<Config, ConfigError> {
    let inputs = Inputs::from_environment(env::vars_os())?;
    if let Some(path) = defaults::named_config() {
        return Config::load(&path, &inputs);
    }
    let path = lookup::find("".as_ref())?.unwrap_or_else(|| defaults::CONFIG.into());
    let context = Context::default().workspace(&workspace::chosen("".as_ref()));
    Config::load_in(&context.beside(&path), &path, &inputs)
}

/// Terraform keeps standard error in its own log, if it keeps one.
fn say(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
    log_file::append(text, |failure| {
        let _ = writeln!(io::stderr(), "warning: {failure}");
    });
}
