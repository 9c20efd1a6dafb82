//! Selects the configuration's target (`state`, `plan` or a remote state) for each file.

use keyhost::envelope::{Contents, Kind};
use keyhost::key_provider::KeyProviders;
use keyhost::state::StateEncryption;
use keyhost_config::Config;
use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;

use crate::cli::{Global, StateFiles};

/// Selects the target for each of a command's files.
pub(super) struct Targets<'a> {
    config: &'a Config,
    pub(super) providers: KeyProviders<'a>,
    /// The target from `--target`, which applies to all files regardless of their contents.
    chosen: Option<&'a TargetName>,
}

impl<'a> Targets<'a> {
    pub(super) fn new(global: &Global, config: &'a Config, files: &'a StateFiles) -> Self {
        Self {
            config,
            providers: global.key_providers(config),
            chosen: files.target.as_ref(),
        }
    }

    /// If this user can encrypt files of this `kind` but not decrypt them, returns the reason.
    pub(super) fn encrypt_only_reason(&self, kind: Kind) -> Option<String> {
        let name = self.chosen.unwrap_or(match kind {
            Kind::State => &TargetName::State,
            Kind::Plan => &TargetName::Plan,
        });
        let target = self.config.target(name).ok()?;
        self.providers
            .encrypt_only(target.methods[0].method.key_provider()?)
    }

    /// The encryption for a file's target, and the kind of plaintext to expect. Without `--target`,
    /// the contents determine both.
    pub(super) fn of(
        &self,
        contents: &Contents,
    ) -> Result<(StateEncryption<'_>, Kind), ConfigError> {
        let name = match (self.chosen, contents.kind()) {
            (Some(name), _) => name.clone(),
            (None, Kind::State) => TargetName::State,
            // An envelope without a serial or lineage looks like a plan. If the configuration does
            // not encrypt plans, treat it as a state.
            (None, Kind::Plan)
                if matches!(contents, Contents::Encrypted(_))
                    && !self.config.has_target(&TargetName::Plan) =>
            {
                TargetName::State
            }
            (None, Kind::Plan) => TargetName::Plan,
        };
        let kind = match name {
            TargetName::Plan => Kind::Plan,
            TargetName::State | TargetName::Remote(_) | TargetName::Storage => Kind::State,
        };
        let target = self.config.target(&name)?;
        Ok((StateEncryption::new(target, &self.providers), kind))
    }
}
