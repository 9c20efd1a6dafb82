//! Verifies and tests the components that `component` blocks pin. Many blocks usually pin the same
//! file, so each origin is verified once, and each digest is tested once per set of grants.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost_config::components::{ComponentConfig, ComponentSource, Signer};
use keyhost_config::paths::{canonical, identity};
use keyhost_policy::limits::{Limit, Limits};
use keyhost_sandbox::component::Refused;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, shown_text};

use super::{Grant, Harness, LoadedCases};
use crate::report::{Operand, Report, Verdict};

/// The blocks that pin one digest with the same grants.
#[doc(hidden)]
pub struct Pinned {
    grants: Vec<Grant>,
    /// The highest of each limit in any block, and at least its default.
    limits: Limits,
    /// The first block of each origin.
    blocks: Vec<PinnedBlock>,
    /// Whether the same blocks pin other components too.
    has_others: bool,
}

struct PinnedBlock {
    file: PathBuf,
    config: ComponentConfig,
    origin: Origin,
}

/// Everything on which the verification of a pin depends.
#[derive(PartialEq)]
enum Origin {
    Registry {
        source: ComponentSource,
        trusted_root: Option<PathBuf>,
    },
    File(PathBuf),
}

/// A block's component on this machine, with any case file beside it. If the block has a signer,
/// the download has verified the signature.
struct Located<'a> {
    block: &'a PinnedBlock,
    path: PathBuf,
}

impl Pinned {
    /// Groups blocks, each with its configuration file. A bundled component has no case file here,
    /// so its block counts only if the pin is wrong.
    pub fn group(mut blocks: Vec<(PathBuf, ComponentConfig)>) -> Vec<Self> {
        blocks
            .retain(|(_, config)| config.official.is_none() || wrong_bundled_pin(config).is_some());
        blocks.sort_by_cached_key(|(file, config)| (file.clone(), config.name.clone()));

        let mut groups = Vec::new();
        let mut positions = BTreeMap::new();
        for (file, config) in blocks {
            let position = *positions
                .entry((config.sha256, grant_names(&config), config.grants.storage))
                .or_insert(groups.len());

            if position == groups.len() {
                groups.push(Self {
                    grants: grants(&config),
                    limits: Limits::default(),
                    blocks: Vec::new(),
                    has_others: false,
                });
            }
            groups[position].add(PinnedBlock::new(file, config));
        }

        let has_others = groups.len() > 1;
        for group in &mut groups {
            group.has_others = has_others;
        }
        groups
    }

    /// The first block's type and file.
    pub fn name(&self) -> String {
        self.blocks[0].name()
    }

    fn add(&mut self, block: PinnedBlock) {
        for limit in Limit::ALL {
            let highest = self.limits.get(limit).max(block.config.limits.get(limit));
            self.limits.set(limit, highest);
        }

        if self.blocks.iter().all(|other| other.origin != block.origin) {
            self.blocks.push(block);
        }
    }
}

impl Harness {
    /// Verifies each block's pin, and runs the checks with the blocks' grants. The result has a report
    /// for each origin that is refused, and for each distinct case file.
    ///
    /// `download` gets a block with a `source`, and its configuration's directory. It must verify the
    /// pin and the signer, and return a file that has any published case file beside it.
    #[doc(hidden)]
    pub fn test_pinned<F: AsRef<Path>>(
        &self,
        pinned: &Pinned,
        download: impl Fn(&ComponentConfig, &Path) -> Result<F, Message>,
    ) -> Vec<Report> {
        let mut reports = Vec::new();
        // These may be temporary files, which must outlive the tests.
        let mut downloads = Vec::new();
        let mut located = Vec::new();

        for block in &pinned.blocks {
            let path = block.check_pin().and_then(|()| match block.origin {
                Origin::File(_) => Ok(block.config.path.clone()),
                Origin::Registry { .. } => {
                    let downloaded = download(&block.config, directory(&block.file))?;
                    let path = downloaded.as_ref().to_owned();
                    downloads.push(downloaded);
                    Ok(path)
                }
            });

            match path {
                Ok(path) => located.push(Located { block, path }),
                Err(reason) => reports.push(block.refused(&reason)),
            }
        }

        for component in self.without_repeats(located, &pinned.limits) {
            let mut report = self.test_located(pinned, &component);
            report.operand = Some(component.operand());
            reports.push(report);
        }
        reports
    }

    /// Drops each copy whose test would show nothing new. A copy that is not the pinned file stays, so
    /// that loading it reports why.
    fn without_repeats<'a>(&self, mut all: Vec<Located<'a>>, limits: &Limits) -> Vec<Located<'a>> {
        // The first copy decides whether gaps are allowed, and a copy without cases adds nothing.
        all.sort_by_cached_key(|copy| (!copy.has_cases(), !copy.is_published()));

        let mut tested = Vec::new();
        all.retain(|copy| {
            if !copy.matches_pin(limits) {
                return true;
            }
            let cases = match &self.cases {
                Some(_) => None,
                None => match LoadedCases::beside(&copy.path, self.mock.as_ref()) {
                    Ok(cases) => cases.map(|cases| cases.digest),
                    Err(_) => return true,
                },
            };

            let is_new = tested.is_empty() || cases.is_some() && !tested.contains(&cases);
            tested.push(cases);
            is_new
        });
        all
    }

    /// This harness, with the grants and limits of the blocks.
    fn for_blocks(&self, pinned: &Pinned, component: &Located<'_>) -> Self {
        let mut harness = self.clone();
        harness.grants.clone_from(&pinned.grants);
        harness.has_storage = component.block.config.grants.storage;
        harness.limits.clone_from(&pinned.limits);
        harness.options.fuel = self.options.fuel.max(pinned.limits.get(Limit::Fuel));
        harness.options.memory = self.options.memory.max(pinned.limits.get(Limit::Memory));
        harness.allows_gaps = self.cases.is_some() || !component.is_published();

        // One mock cannot be the service of every component, and would replace their examples.
        let mock = harness.mock.take();
        if mock.is_some()
            && pinned.grants.contains(&Grant::Network)
            && (!pinned.has_others || harness.needs_mock(&component.path))
        {
            harness.mock = mock;
        }
        harness
    }

    fn needs_mock(&self, path: &Path) -> bool {
        self.clone().with_checks(Vec::new()).test(path).needs_mock
    }

    fn test_located(&self, pinned: &Pinned, component: &Located<'_>) -> Report {
        let block = component.block;
        if component.is_published() && !component.has_cases() && self.cases.is_none() {
            return block.refused(&message!(
                "the component was published without a case file",
                help = "ask the publisher for one; meanwhile, test it by its type with --cases, or pin a copy of its file with your own case file"
            ));
        }

        let harness = self.for_blocks(pinned, component);
        let mut report = harness.test_as(&component.path, block.name(), block.config.sha256);

        if let Err(reason) = &mut report.verdict.result {
            if component.is_published() {
                // A temporary directory means nothing to the user.
                let temporary = shown_text::path(&directory(&component.path).join(""));
                *reason = reason.replace(&temporary, "");
            }
            *reason = format!("{}: {reason}", block.name());
        }
        report
    }
}

impl PinnedBlock {
    fn new(file: PathBuf, config: ComponentConfig) -> Self {
        let origin = match &config.source {
            None => Origin::File(identity(&config.path)),
            Some(source) => {
                let root = match &source.signer {
                    Some(Signer::Keyless { trusted_root, .. }) => trusted_root.as_ref(),
                    _ => None,
                };
                Origin::Registry {
                    source: source.clone(),
                    trusted_root: root.map(|root| canonical(&directory(&file).join(root))),
                }
            }
        };

        Self {
            file,
            config,
            origin,
        }
    }

    fn name(&self) -> String {
        format!("{} in {}", self.config.name, shown_text::path(&self.file))
    }

    fn operand(&self) -> Operand {
        let source = self.config.source.as_ref();
        Operand {
            name: self.config.name.clone(),
            config: shown_text::path(&self.file),
            grants: grant_names(&self.config),
            has_storage: self.config.grants.storage,
            source: source.map(|source| source.reference.clone()),
            verified_signer: None,
        }
    }

    /// Fails if the block has no pin, or one that is known to be wrong without reading a file.
    fn check_pin(&self) -> Result<(), Message> {
        if let Some(refused) = wrong_bundled_pin(&self.config) {
            return Err(refused.explain());
        }
        if self.config.sha256.is_some() {
            return Ok(());
        }

        let command = match self.origin {
            Origin::Registry { .. } => "add",
            Origin::File(_) => "pin",
        };
        Err(message!(
            "the block has no sha256",
            help = "review the component, then pin it with `keyhost {command}`"
        ))
    }

    fn refused(&self, reason: &Message) -> Report {
        let name = self.name();
        let mut report = Report::new(Verdict {
            result: Err(format!("{name}: {}", reason.sanitized_line())),
            component: name,
            cases: None,
        });
        report.operand = Some(self.operand());
        report
    }
}

impl Located<'_> {
    fn operand(&self) -> Operand {
        let source = self.block.config.source.as_ref();
        Operand {
            verified_signer: source.and_then(|source| source.signer.clone()),
            ..self.block.operand()
        }
    }

    fn is_published(&self) -> bool {
        self.block.config.source.is_some()
    }

    fn has_cases(&self) -> bool {
        self.path.with_extension("compliance.toml").exists()
    }

    fn matches_pin(&self, limits: &Limits) -> bool {
        let maximum = usize::try_from(limits.get(Limit::ComponentSize)).unwrap_or(usize::MAX);
        file::read(&self.path, maximum)
            .is_ok_and(|bytes| Some(Digest::of(&bytes)) == self.block.config.sha256)
    }
}

/// A block's grants in the suite, where the only host is the mock.
fn grants(config: &ComponentConfig) -> Vec<Grant> {
    let granted = &config.grants;
    [
        (Grant::Secrets, granted.secrets),
        (Grant::ChooseKeys, granted.choose_keys),
        (Grant::Network, !granted.network.is_empty()),
    ]
    .into_iter()
    .filter_map(|(grant, is_granted)| is_granted.then_some(grant))
    .collect()
}

/// The same grants, as `--grant` names them.
fn grant_names(config: &ComponentConfig) -> Vec<&'static str> {
    let name = |grant| match grant {
        Grant::Secrets => "secrets",
        Grant::ChooseKeys => "choose_keys",
        Grant::Network => "network",
    };
    grants(config).into_iter().map(name).collect()
}

fn wrong_bundled_pin(config: &ComponentConfig) -> Option<Refused> {
    let expected = config.sha256?;
    let actual = Digest::of(config.official?.bytes);
    (actual != expected).then(|| Refused::Pin {
        path: config.path.clone(),
        expected,
        actual,
    })
}

fn directory(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}
