//! Notices if a version manager selects another `tofu` for a scratch module than for the real one.

use std::process::Stdio;

use keyhost_config::paths::module_name;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::shown_text::sanitize;

use super::module::Module;
use super::scratch::Scratch;
use super::{command, messages, process};

/// The versions of OpenTofu in the two modules, which differ.
pub(crate) struct OtherVersion {
    used: String,
    own: String,
    /// The name of the real module.
    module: String,
}

impl OtherVersion {
    /// This starts `tofu` twice, so call it only if something suggests a difference.
    pub(crate) fn of(module: &Module<'_>) -> Option<Self> {
        let scratch = module.existing_scratch()?;
        let own = version(module, None)?;
        let used = version(module, Some(scratch))?;

        let module = module_name(module.location.site.source());
        (used != own).then_some(Self { used, own, module })
    }

    /// Whether keyhost's `tofu` may not know all the fields that the module's writes. A patch release
    /// adds none.
    pub(crate) fn is_older(&self) -> bool {
        let minor = |version| messages::version(version, "");
        matches!((minor(&self.used), minor(&self.own)), (Some(used), Some(own)) if used < own)
    }

    pub(crate) fn describe(&self) -> Message {
        let Self { used, own, module } = self;
        message!(
            "keyhost runs OpenTofu {used}, but {module} uses {own}",
            cause =
                "keyhost runs tofu in a temporary module, for which another version is selected",
            help =
                "set KEYHOST_TOFU (for Terragrunt, also TG_TF_PATH) to the path of OpenTofu {own}"
        )
    }
}

fn version(module: &Module<'_>, scratch: Option<&Scratch>) -> Option<String> {
    let launch = &module.launch;
    let working = &module.location.site.working;
    let mut command = command::tofu(&launch.program, &launch.environment, working, scratch);
    module.runner.agent().remove_secrets(&mut command);
    command.arg("version").env("CHECKPOINT_DISABLE", "1");

    let finished = process::run(&mut command, Stdio::piped()).ok()?;
    String::from_utf8_lossy(&finished.stdout)
        .lines()
        .find_map(|line| line.strip_prefix("OpenTofu v"))
        .map(sanitize)
}
