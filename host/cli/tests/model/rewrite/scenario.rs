//! The commands that are interrupted, and the repositories that they start from.

use super::world::{Encryption, World};

const CONVERT: &str = "keyhost team convert";
pub(super) const REKEY: &str = "keyhost rekey --lock-timeout 0s";
pub(super) const RETIRE: &str = "keyhost team retire --remove-fallbacks";

pub(super) const INIT_AGE: &str = "keyhost init --recipients operator.pub";
pub(super) const INIT_TEAM: &str = "keyhost team init operator.pub";

/// The state takes about 10 KiB, so that a file size limit can cut it at several places.
const MODULE: &str = r#"
resource "terraform_data" "database" {
  input = "swordfish"
}
output "padding" {
  value = join("", [for number in range(75) : sha512(number)])
}
"#;

const METHOD: &str = r#"
terraform {
  encryption {
    method "external" "own" {
      encrypt_command = ["PROGRAM", "encrypt"]
      decrypt_command = ["PROGRAM", "decrypt"]
    }
  }
}
"#;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Backend {
    Local,
    Http,
}

impl Backend {
    pub(super) const ALL: [Self; 2] = [Self::Local, Self::Http];
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Operation {
    /// `rekey` after `team rotate`.
    NewGeneration,
    /// `rekey` after `team convert`.
    ToTeamKey,
    FromUnencrypted,
    ToUnencrypted,
    /// `rekey --migrate-to` with an external method of the module.
    ToMethod,
    Convert,
    Retire,
}

impl Operation {
    pub(super) fn command(self) -> String {
        match self {
            Self::NewGeneration | Self::ToTeamKey => REKEY.to_owned(),
            Self::FromUnencrypted => format!("{REKEY} --migrate-from unencrypted"),
            Self::ToUnencrypted => format!("{REKEY} --migrate-to unencrypted"),
            Self::ToMethod => format!("{REKEY} --migrate-to method.external.own"),
            Self::Convert => CONVERT.to_owned(),
            Self::Retire => RETIRE.to_owned(),
        }
    }

    /// Whether the command changes the configuration instead of the state.
    pub(super) fn is_conversion(self) -> bool {
        matches!(self, Self::Convert | Self::Retire)
    }

    /// The encryption that the state has after the command.
    pub(super) fn goal(self) -> Encryption {
        match self {
            Self::NewGeneration | Self::ToTeamKey | Self::Retire => Encryption::CurrentGeneration,
            Self::FromUnencrypted | Self::Convert => Encryption::Age,
            Self::ToUnencrypted => Encryption::None,
            Self::ToMethod => Encryption::Method,
        }
    }

    /// Creates the module and its state, and runs the commands that precede this one.
    pub(super) fn prepare(self, world: &World) {
        const APPLY: &str = "keyhost exec -- sh -c 'tofu init && tofu apply -auto-approve'";
        world.write("main.tf", MODULE);
        let commands: &[_] = match self {
            Self::NewGeneration => &[INIT_TEAM, APPLY, "keyhost team rotate"],
            Self::ToTeamKey => &[INIT_AGE, APPLY, CONVERT],
            Self::FromUnencrypted => &["tofu init && tofu apply -auto-approve", INIT_AGE],
            Self::ToUnencrypted | Self::ToMethod => &[INIT_TEAM, APPLY],
            Self::Convert => &[INIT_AGE, APPLY],
            Self::Retire => &[INIT_AGE, APPLY, CONVERT, REKEY],
        };
        world.sandbox.prepare(&commands.join(" && "));
        if self == Self::ToMethod {
            let program = world.sandbox.root.join("hooks/method.sh");
            world.write(
                "method.tf",
                &METHOD.replace("PROGRAM", &program.to_string_lossy()),
            );
        }
    }
}
