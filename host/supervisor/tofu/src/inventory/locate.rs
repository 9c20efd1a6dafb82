//! Finds the *locations* of one module or Terragrunt unit: the sets of backend settings that have its states.
//!
//! [`LocationEvidence`] decides that. This file gathers its inputs, which for a unit only Terragrunt knows.

use std::path::Path;

use keyhost_config::inputs::Inputs;
use keyhost_config::states::Declaration;
use keyhost_config::workspace;
use keyhost_keys::error::{Result, failure};
use keyhost_secrets::message::message;

use super::discovery::Candidate;
use super::evidence::LocationEvidence;
use crate::runner::terragrunt::{Outputs, Rendered};
use crate::runner::{Launch, Runner, preview};
use crate::state_resolution::command_line::CommandLine;
use crate::state_resolution::gap::Gap;
use crate::state_resolution::site;
use crate::state_resolution::site::Location;

pub(super) struct Located {
    pub(super) locations: Vec<Location>,
    /// The signs that there are further locations.
    pub(super) gaps: Vec<Gap>,
    /// How to start `tofu` for these locations.
    pub(super) launch: Launch,
}

/// Locates a plain module from its files, and from the command's `inputs`.
pub(super) fn module(
    runner: &Runner<'_>,
    candidate: &Candidate,
    inputs: &Inputs,
) -> Result<Located> {
    let launch = Launch::direct(runner);
    let evidence = LocationEvidence {
        module: site::ModuleInputs {
            source: &candidate.source,
            working: &candidate.source,
            context: runner.agent().root().config().context(),
            inputs,
            init: &CommandLine::new(vec!["init".to_owned()], &launch.environment),
        },
        declared: &candidate.declared,
        environment: &launch.environment,
        backend_files: &candidate.backend_files,
        shared_files: &candidate.shared_files,
        links: &candidate.links,
        is_unit: false,
        shares_data: candidate.shares_data,
    };

    let (locations, gaps) = evidence.locations()?;
    Ok(Located {
        locations,
        gaps,
        launch,
    })
}

/// Has Terragrunt prepare a unit's working directory, and locates the unit from that.
pub(super) fn unit(
    runner: &Runner<'_>,
    candidate: &Candidate,
    rendered: &Rendered,
    outputs: &Outputs,
) -> Result<Located> {
    let terragrunt = candidate.terragrunt(runner);
    terragrunt.prepare(rendered, outputs, |working, launch| {
        let located = prepared_unit(runner, candidate, rendered, working, launch)?;
        check_local_paths(&located.locations, outputs, working)?;
        Ok(located)
    })
}

/// For `keyhost init`, Terragrunt only [previews](preview) a unit, in a temporary directory. A local path
/// that leads out of that copy, such as `../../state`, is then not the one that a real run would use.
fn check_local_paths(locations: &[Location], outputs: &Outputs, working: &Path) -> Result<()> {
    let Some(preview) = &outputs.preview else {
        return Ok(());
    };

    let mut paths = locations
        .iter()
        .filter_map(|location| location.site.backend.state_path(workspace::DEFAULT));
    if paths.any(|path| preview.displaces(&path, working)) {
        return Err(failure(message!(
            "its state's path is relative to Terragrunt's cache"
        )));
    }
    Ok(())
}

fn prepared_unit(
    runner: &Runner<'_>,
    candidate: &Candidate,
    rendered: &Rendered,
    working: &Path,
    launch: Launch,
) -> Result<Located> {
    let evidence = LocationEvidence {
        module: site::ModuleInputs {
            source: &candidate.source,
            working,
            context: runner.agent().root().config().context(),
            inputs: &launch.environment.inputs(),
            init: &launch.init.clone().unwrap_or_default(),
        },
        declared: &candidate.declared,
        environment: &launch.environment,
        // Terragrunt alone chooses the backend and the data directory, so the files around it say nothing.
        backend_files: &[],
        shared_files: &[],
        links: &[],
        is_unit: true,
        shares_data: false,
    };

    // A preview reads no outputs of dependencies, so it cannot know a location that depends on one.
    if !rendered.unreal_variables.is_empty()
        && let Ok((backend, inputs)) = evidence.module.backend(&Declaration::default())
    {
        let selects_location = |name: &String| match name.strip_prefix(preview::INPUT_PREFIX) {
            Some(input) => inputs.iter().any(|used| used == input),
            None => backend.may_be_located_by(name),
        };
        if rendered.unreal_variables.iter().any(selects_location) {
            return Err(preview::needs_outputs());
        }
    }

    let (locations, gaps) = evidence.locations()?;
    Ok(Located {
        locations,
        gaps,
        launch,
    })
}
