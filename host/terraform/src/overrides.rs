//! How Terraform finds a plugin that is in no registry.

use std::{env, io};

/// Settings for Terraform and for a module.
///
/// # Errors
/// Where the system does not tell where this program is, and where Terraform cannot be told.
pub(crate) fn text() -> io::Result<String> {
    let program = env::current_exe()?.canonicalize()?;
    let directory = program.parent().unwrap_or(&program).display().to_string();
    if directory.contains('$') {
        let problem = "contains a $, which Terraform expands as a variable\n\
             help: install the plugin in another directory";
        return Err(io::Error::other(format!("{directory} {problem}")));
    }
    let directory = directory.replace('\\', "\\\\").replace('"', "\\\"");
    Ok(format!(
        r#"# Into ~/.terraformrc:
provider_installation {{
  dev_overrides {{
    "keyhost.local/keyhost/keyhost" = "{directory}"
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
