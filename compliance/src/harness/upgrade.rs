//! Runs the upgrade check on an operator's configuration, for `keyhost add`.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use keyhost::unit::Evaluated;
use keyhost_config::Config;
use keyhost_config::components::ComponentConfig;
use keyhost_config::lookup::relative;
use keyhost_config::reference::Address;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Explain, Message};
use keyhost_secrets::shown_text;
use serde_json::Value;

use super::Harness;
use super::cases::LoadedCases;
use crate::check::{Note, Outcome};
use crate::context::Context;
use crate::generated::{Block, Probe, made_up_secret};
use crate::runner;
use crate::subject::Settings;
use crate::suites::upgrade::{CHECKS, Previous};

/// The paths of a component and of its case file.
type Release<'a> = (&'a Path, Option<&'a Path>);

impl Harness {
    /// Checks that `new` recovers the keys of `old`, also for the blocks that use the `installed`
    /// component in each environment. Their secrets are never read: test secrets stand in for them.
    #[doc(hidden)]
    pub fn check_upgrade(
        &self,
        old: Release<'_>,
        new: Release<'_>,
        (environments, installed): (&[Evaluated], &ComponentConfig),
    ) -> (Outcome, Vec<Note>) {
        let load = |(path, cases): Release<'_>| {
            let mock = self.mock.as_ref();
            let cases = cases.map(|path| LoadedCases::read(path, mock)?.parse(mock));
            let cases = cases.transpose().map_err(Message::new)?;
            Ok::<_, Message>((
                self.load_previous(path, cases.as_ref(), &installed.limits)?,
                cases,
            ))
        };
        let ((old, old_cases), (new, new_cases)) = match (load(old), load(new)) {
            (Ok(old), Ok(new)) => (old, new),
            (Err(reason), _) | (_, Err(reason)) => {
                return (Outcome::Skipped(reason.sanitized_line()), Vec::new());
            }
        };
        let old = Context::hosted(&old, old_cases.as_ref(), self.options);
        let blocks = old
            .probe()
            .map(|probe| blocks(environments, &installed.name, &old, probe));
        let blocks = blocks.unwrap_or_default();
        let previous = Previous {
            context: old,
            blocks,
        };
        let mut context = Context::hosted(&new, new_cases.as_ref(), self.options);
        context.previous = Some(&previous);
        runner::run_one(&CHECKS[0], &context)
    }
}

/// The distinct blocks of a provider type, each with a name that says where it applies.
fn blocks(
    environments: &[Evaluated],
    kind: &str,
    old: &Context<'_>,
    probe: &Probe<'_>,
) -> Vec<(String, Result<Block, String>)> {
    let examples = old.valid_blocks();
    let (mut blocks, mut seen) = (Vec::new(), HashSet::new());
    for environment in environments {
        let files = environment.var_files.iter();
        let mut place = String::from_iter(
            files.map(|file| format!(" with {}", shown_text::path(&relative(file)))),
        );
        place.extend(
            environment
                .workspace
                .iter()
                .map(|name| format!(" in workspace {name}")),
        );
        let mut by_address = BTreeMap::<_, Vec<_>>::new();
        match &environment.configs {
            Ok(configs) => {
                for config in configs {
                    let addresses = config.addresses(PluginKind::KeyProvider);
                    for address in addresses.filter(|address| address.kind() == kind) {
                        let results = by_address.entry(address.to_string()).or_default();
                        results.push(block(config, address, &examples, probe));
                    }
                }
            }
            Err(error) => {
                let results = vec![Err(error.explain().one_line())];
                by_address.insert("the configuration".to_owned(), results);
            }
        }
        for (address, mut results) in by_address {
            // One way of loading the configuration is enough to supply a block's variables.
            if !environment.is_used || results.iter().any(Result::is_ok) {
                results.retain(Result::is_ok);
            }
            results.retain(|result| seen.insert(result.clone()));
            blocks.extend(
                results
                    .into_iter()
                    .map(|result| (format!("{address}{place}"), result)),
            );
        }
    }
    blocks
}

/// An operator's block, with test secrets. A component that reads a secret may require a format, so
/// it gets a value from its case file.
fn block(
    config: &Config,
    address: &Address,
    examples: &[Block],
    probe: &Probe<'_>,
) -> Result<Block, String> {
    let attributes = config.decode_plain(address, probe.descriptor);
    let attributes = attributes.map_err(|error| error.explain().one_line())?;
    let settings = Settings {
        attributes,
        ..Settings::default()
    };
    let mut block = Block::of(&settings, probe.descriptor);
    for (name, _) in config.written_attributes(address) {
        let Some(attribute) = probe.attributes.iter().find(|it| it.name == name) else {
            continue;
        };
        let example = examples.iter().find_map(|example| example.get(&name));
        let value: Option<Value> = match attribute.kind.is_hidden() {
            true => Some(
                example
                    .filter(|_| probe.sees_secrets())
                    .cloned()
                    .unwrap_or_else(|| made_up_secret(&name, 0)),
            ),
            false => settings.attributes.get(&name).cloned(),
        };
        block.set(&name, value);
    }
    Ok(block)
}
