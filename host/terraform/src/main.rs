//! The Terraform plugin: ephemeral resources backed by keyhost's components.
//! <https://developer.hashicorp.com/terraform/plugin/terraform-plugin-protocol>

mod key;
mod reference;
mod resources;
mod schema;

use std::env;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use keyhost_config::inputs::Inputs;
use keyhost_config::template::quote_literal;
use keyhost_config::{Config, workspace};
use keyhost_keys::ephemeral::lease::close_timeout;
use keyhost_keys::log_file;
use keyhost_secrets::message::message;
use keyhost_secrets::process::is_output_closed;
use keyhost_terraform_plugin::{Options, is_plugin_start, serve};
use keyhost_tofu::{defaults, unit};

use resources::Provider;
use schema::PROVIDER;

const USAGE: &str = "\
Terraform starts this plugin. It also has these commands:

  terraform-provider-keyhost dev-overrides   print settings to use the plugin without `tofu init`
  terraform-provider-keyhost docs            print the reference for each resource type";

keyhost_secrets::detect_closed_output!();

fn main() -> ExitCode {
    keyhost_secrets::process::harden();

    let result = if is_plugin_start() {
        run_plugin()
    } else {
        run_command(env::args().nth(1).as_deref())
    };

    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log_line(&format!("error: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn run_plugin() -> Result<(), String> {
    let mut options = Options::new(PROVIDER);
    options.log = Box::new(|line| log_line(&format!("warning: {line}")));

    let config = config();
    if let Ok(config) = &config {
        for component in config.components() {
            let timeout = close_timeout(&component.limits);
            options.close_time_limit = options.close_time_limit.max(timeout);
        }
    }

    serve(Arc::new(Provider::new(config)), options).map_err(|error| error.to_string())
}

fn run_command(command: Option<&str>) -> Result<(), String> {
    let text = match command {
        Some("dev-overrides") => dev_overrides().map_err(|error| error.to_string())?,
        Some("docs") => Provider::new(config()).reference().map_err(|errors| {
            let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
            errors.join("\n")
        })?,
        Some("--help" | "-h" | "help") => format!("{USAGE}\n"),
        _ => return Err(format!("unknown command\n\n{USAGE}")),
    };

    print(&text).map_err(|error| format!("cannot write to standard output: {error}"))
}

fn print(text: &str) -> io::Result<()> {
    if is_output_closed() {
        return Err(io::Error::other("the stream is closed"));
    }

    let mut stdout = io::stdout();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}

fn config() -> keyhost_keys::error::Result<Config> {
    let inputs = Inputs::from_environment(env::vars_os())?;
    let path = config_path()?;
    let is_discovered = defaults::named_config().is_none();

    let module = if is_discovered {
        "".as_ref()
    } else if path.is_dir() {
        path.as_path()
    } else {
        path.parent().unwrap_or(&path)
    };
    unit::load_config(&path, is_discovered, &inputs, &workspace::chosen(module))
}

/// The path of the configuration that `keyhost exec` would use for this module.
fn config_path() -> keyhost_keys::error::Result<PathBuf> {
    if let Some(path) = defaults::named_config() {
        return Ok(path);
    }

    let found = unit::find_config("".as_ref())?.or_else(unit::enclosing_config);
    Ok(found.unwrap_or_else(|| defaults::CONFIG.into()))
}

/// Writes to keyhost's log file and to standard error, which Terraform copies to its own log if
/// logging is enabled.
fn log_line(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
    log_file::append(text, |failure| {
        let _ = writeln!(io::stderr(), "warning: {failure}");
    });
}

/// Returns snippets for Terraform's CLI configuration and for a module.
///
/// # Errors
/// If this program's path cannot be determined, or its directory contains a `$`.
fn dev_overrides() -> io::Result<String> {
    let program = env::current_exe()?.canonicalize()?;
    let directory = program.parent().unwrap_or(&program).display().to_string();
    if directory.contains('$') {
        let problem = message!(
            "contains a $, which Terraform expands as a variable",
            help = "install the plugin in another directory"
        );
        return Err(io::Error::other(message!("{directory} ", then = problem)));
    }

    let directory = quote_literal(&directory);
    Ok(format!(
        r#"# Into ~/.terraformrc:
provider_installation {{
  dev_overrides {{
    "keyhost.local/keyhost/keyhost" = {directory}
  }}
  direct {{}}
}}

# Into the module:
terraform {{
  required_providers {{
    keyhost = {{
      source = "keyhost.local/keyhost/keyhost"
    }}
  }}
}}
"#
    ))
}
