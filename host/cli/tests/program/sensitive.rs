//! An attribute that a component can read must not refer to a secret, unless the operator wraps it
//! in `nonsensitive`.

use keyhost::key_provider::metadata::Purpose;
use keyhost_config::syntax::Syntax;

use crate::support::{components, key_providers, parse};

/// Requests a key with `expression` as the value of an attribute that the component can read.
fn provide_with(expression: &str) -> Result<(), String> {
    let text = format!(
        "{}variable \"secret\" {{
  sensitive = true
  default   = \"sha512\"
}}
variable \"open\" {{
  sensitive = false
  default   = \"sha512\"
}}
variable \"passing\" {{
  ephemeral = true
  default   = \"sha512\"
}}
locals {{
  name = \"secret\"
  near = var.secret
  far  = local.near
  open = {{ a = var.open }}
}}
encryption {{
  key_provider \"pbkdf2\" \"p\" {{
    passphrase    = \"${{var.secret}}${{var.secret}}${{var.secret}}\"
    hash_function = {expression}
    iterations    = 200000
  }}
}}\n",
        components()
    );
    let config = parse(&text, Syntax::Hcl).map_err(|error| error.to_string())?;
    let address = "key_provider.pbkdf2.p".parse().expect("address");
    let provided = key_providers(&config).provide(&address, &Purpose::Encrypt);
    provided.map(drop).map_err(|error| error.to_string())
}

#[test]
fn a_component_sees_no_sensitive_variable() {
    for expression in [
        "var.secret",
        "var[\"secret\"]",
        "\"${var.secret}\"",
        "trimspace(var.secret)",
        "local.far",
        "[for one in [var.secret] : one][0]",
        "sensitive(\"sha512\")",
        "sensitive(var.open)",
        "(var).secret",
        "var[local.name]",
        "{ a = var }.a.secret",
        "[for name, value in var : value][0]",
        "[for name in [\"secret\"] : var[name]][0]",
        "\"%{ for one in [var.secret] }${one}%{ endfor }\"",
        "\"%{ for one in [local.far] }${one}%{ endfor }\"",
        "var.passing",
    ] {
        let error = provide_with(expression).expect_err(expression);
        for part in [
            "keyhost.test:",
            "hash_function",
            "wrap it in nonsensitive(…)",
        ] {
            assert!(error.contains(part), "{expression}: {error}");
        }
    }
    for expression in [
        "\"sha512\"",
        "var.open",
        "local.open.a",
        "nonsensitive(var.secret)",
        "\"${nonsensitive(local.far)}\"",
    ] {
        assert_eq!(provide_with(expression), Ok(()), "{expression}");
    }
}
