//! The `dev_overrides` settings through which Terraform finds a plugin that is in no registry.

use std::{env, io};

use keyhost_config::template::quote_literal;
use keyhost_secrets::message::message;

/// Returns snippets for Terraform's CLI configuration and for a module.
///
/// # Errors
/// If this program's path cannot be determined, or its directory contains a `$`.
pub(crate) fn text() -> io::Result<String> {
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
