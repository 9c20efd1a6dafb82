//! Loads and queries a configuration.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;
use serde_json::{Map, Value};

use super::assemble;
use super::blocks::{ComponentBlocks, component_blocks, only_plugins};
use super::components::{ComponentConfig, components};
use super::context::Context;
use super::decode::Decoder;
use super::document::{Block, Body};
use super::encryption::{Encryption, encryption};
use super::evaluate::{Evaluator, Scope};
use super::inputs::Inputs;
use super::locals::locals;
use super::module::ModuleFiles;
use super::names::Symbols;
use super::source::{ConfigError, Source};
use super::sources::Sources;
use super::states::States;
use super::storage::{ClientCertificate, StorageConfig, storage};
use super::syntax::Syntax;
use super::target::TargetName;
use super::uses::Uses;
use super::variables::variables;

/// An operator's configuration.
pub struct Config {
    pub(super) sources: Sources,
    pub(super) scope: Scope,
    pub(super) components: BTreeMap<String, ComponentConfig>,
    pub(super) blocks: ComponentBlocks,
    pub(super) encryption: Encryption,
    pub(super) recovery: Option<Block>,
    storage: (StorageConfig, Option<ClientCertificate>),
    directory: PathBuf,
    is_overridden: bool,
    depends_on_workspace: bool,
    without_override: Option<Box<Self>>,
}

impl Config {
    /// Loads a file or a directory. For a directory, this reads its `keyhost.hcl` or
    /// `keyhost.json`, and the parts of the OpenTofu module that concern encryption.
    ///
    /// # Errors
    /// [`ConfigError`] with the location of the problem.
    pub fn load(path: &Path, inputs: &Inputs) -> Result<Self, ConfigError> {
        Self::load_in(&Context::default(), path, inputs)
    }

    /// Like [`Config::load`], with options.
    ///
    /// # Errors
    /// [`ConfigError`] with the location of the problem.
    pub fn load_in(context: &Context, path: &Path, inputs: &Inputs) -> Result<Self, ConfigError> {
        let mut config = Self::read(context, path, inputs)?;
        if config.is_overridden && config.has_target(&TargetName::Storage) {
            let inputs = Inputs {
                encryption: None,
                ..inputs.clone()
            };
            config.without_override = Self::read(context, path, &inputs).ok().map(Box::new);
        }
        Ok(config)
    }

    fn read(context: &Context, path: &Path, inputs: &Inputs) -> Result<Self, ConfigError> {
        let mut sources = Sources::new(shown_text::path(path));
        sources.context = context.clone();
        if path.is_dir() {
            let files = ModuleFiles::find(path)?;
            let body = assemble::module(&mut sources, &files)?;
            return Self::assemble(sources, body, path, &files.variables, inputs);
        }
        let directory = path.parent().unwrap_or(Path::new(""));
        let body = assemble::file(&mut sources, path)?;
        Self::assemble(sources, body, directory, &[], inputs)
    }

    /// Parses a configuration. Paths in it are relative to `directory`.
    ///
    /// # Errors
    /// [`ConfigError`] with the location of the problem.
    pub fn parse(
        source: Source,
        syntax: Syntax,
        directory: &Path,
        inputs: &Inputs,
    ) -> Result<Self, ConfigError> {
        let mut sources = Sources::new(source.name().to_owned());
        let body = assemble::text(&mut sources, source, syntax)?;
        Self::assemble(sources, body, directory, &[], inputs)
    }

    fn assemble(
        mut sources: Sources,
        mut body: Body,
        directory: &Path,
        variables_files: &[PathBuf],
        inputs: &Inputs,
    ) -> Result<Self, ConfigError> {
        let is_overridden = assemble::environment(&mut sources, &mut body, inputs)?;
        if inputs.is_foreign {
            only_plugins(&sources, &body)?;
        }
        let symbols = Symbols {
            variables: variables(&sources, &body, directory, variables_files, inputs)?,
            locals: locals(&sources, &body)?,
            is_restricted: inputs.is_foreign,
            is_early: false,
        };
        symbols.check_variables(&body)?;
        let scope = Scope::new(directory, symbols);
        let evaluator = Evaluator::new(&sources, &scope);
        States::decode(&sources, &body, directory)?;
        let components = components(evaluator, &body, directory)?;
        let storage = body
            .blocks("storage")
            .next()
            .map(|block| storage(evaluator, block, directory));
        Ok(Self {
            components,
            blocks: component_blocks(&sources, &body)?,
            recovery: body.blocks("recovery").next().cloned(),
            encryption: encryption(&sources, &body)?,
            storage: storage.transpose()?.unwrap_or_default(),
            scope,
            sources,
            directory: directory.to_owned(),
            is_overridden,
            depends_on_workspace: (body.expressions().into_iter())
                .any(|expression| Uses::of(expression).workspace),
            without_override: None,
        })
    }

    /// The context in which the configuration was loaded.
    pub fn context(&self) -> &Context {
        &self.sources.context
    }

    /// Problems that did not prevent loading. Show them to the user.
    pub fn warnings(&self) -> &[String] {
        &self.sources.warnings
    }

    /// Whether `TF_ENCRYPTION` replaced a setting in the keyhost configuration file.
    pub fn is_overridden(&self) -> bool {
        self.is_overridden
    }

    /// The same configuration loaded without `TF_ENCRYPTION`. That variable is meant for a
    /// module's states, and should not change the key of keyhost's store. `None` unless the
    /// variable replaced a setting, the `storage` block has a method, and the configuration
    /// loads without the variable.
    #[doc(hidden)]
    pub fn without_override(&self) -> Option<&Self> {
        self.without_override.as_deref()
    }

    /// Whether the configuration refers to the `terraform` object, and so might use
    /// `terraform.workspace` or `tofu.workspace`.
    pub fn depends_on_workspace(&self) -> bool {
        self.depends_on_workspace
    }

    /// Whether the `var_files` of the backend location set a variable of the configuration.
    #[doc(hidden)]
    pub fn depends_on_location(&self) -> bool {
        let (context, files) = (self.context(), &self.context().state_files);
        let mut names = files
            .iter()
            .flat_map(|it| context.variables_in(it))
            .flatten();
        names.any(|name| self.has_variable(&name))
    }

    /// Whether the variable `name` has a value here, which may differ from its value in `other`.
    #[doc(hidden)]
    pub fn has_other_value(&self, name: &str, other: &Self) -> bool {
        let both = self.scope.variable(name).zip(other.scope.variable(name));
        both.is_some_and(|(own, other)| own.has_value() && own.value != other.value)
    }

    /// Whether a data file has changed since it was read: a variable's `file`, a file that an
    /// expression read, or a file passed to [`Config::watch`], such as a list of recipients.
    pub fn is_stale(&self) -> bool {
        self.sources.data_files.has_changed()
    }

    /// Makes [`Config::is_stale`] cover a file that is about to be read.
    pub fn watch(&self, path: &Path) {
        self.sources.data_files.add(path);
    }

    /// The address of every method, as `method.TYPE.NAME`.
    pub fn methods(&self) -> impl Iterator<Item = &str> {
        self.encryption
            .keys()
            .map(String::as_str)
            .filter(|name| name.starts_with("method."))
    }

    /// Whether the configuration declares the variable `name`.
    pub fn has_variable(&self, name: &str) -> bool {
        self.scope.has_variable(name)
    }

    /// The base directory for relative paths.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// All configured and bundled components, sorted by type.
    pub fn components(&self) -> impl Iterator<Item = &ComponentConfig> {
        self.components.values()
    }

    /// The named components, or all components if `names` is empty.
    ///
    /// # Errors
    /// [`ConfigError`] if a name is unknown.
    pub fn chosen_components(
        &self,
        names: &[String],
    ) -> Result<Vec<&ComponentConfig>, ConfigError> {
        if names.is_empty() {
            return Ok(self.components().collect());
        }
        names
            .iter()
            .map(|name| self.named_component(name))
            .collect()
    }

    /// Looks up a component, and checks that it is pinned or bundled.
    ///
    /// # Errors
    /// [`ConfigError`] if the component is unknown, or is neither pinned nor bundled.
    pub fn pinned_component(&self, name: &str) -> Result<&ComponentConfig, ConfigError> {
        let component = self.named_component(name)?;
        self.require_pin(component)?;
        Ok(component)
    }

    fn named_component(&self, name: &str) -> Result<&ComponentConfig, ConfigError> {
        self.components.get(name).ok_or_else(|| {
            let file = self.sources.name();
            ConfigError::new(format!("{file} has no component \"{name}\""))
        })
    }

    /// Checks that a component is pinned or bundled.
    ///
    /// # Errors
    /// [`ConfigError`] at the component's block.
    pub fn require_pin(&self, component: &ComponentConfig) -> Result<(), ConfigError> {
        if component.sha256.is_some() || component.official.is_some() {
            return Ok(());
        }
        let (name, path) = (&component.name, shown_text::path(&component.path));
        let message = match &component.source {
            Some(_) => message!(
                "the component \"{name}\" has no sha256",
                help = "run `keyhost add` with its source"
            ),
            None => {
                message!(
                    "the component \"{name}\" has no sha256",
                    help = "review {path}, then run `keyhost pin`"
                )
            }
        };
        Err(match &component.span {
            Some(span) => self.sources.error(span, message),
            None => message.into(),
        })
    }

    /// Identifies a component in errors: by its block's file, line and column, or else by name.
    pub fn place(&self, component: &ComponentConfig) -> String {
        match &component.span {
            Some(span) => self.sources.of(span).place(span),
            None => format!("the bundled component \"{}\"", component.name),
        }
    }

    /// The store for tokens and components' values.
    pub fn storage(&self) -> &StorageConfig {
        &self.storage.0
    }

    /// The TLS client certificate for a Redis store.
    pub fn storage_client_certificate(&self) -> Option<&ClientCertificate> {
        self.storage.1.as_ref()
    }

    /// Resolves the variables, including those with a `command` or `file`, so that another process
    /// can use them as [`Inputs::read`]. A `command` or `file` is skipped if its variable is used
    /// only by `key_provider` blocks that serve only as members of a team key.
    ///
    /// # Errors
    /// [`ConfigError`] if a variable's `command` or `file` fails.
    pub fn read_variables(&self) -> Result<Map<String, Value>, ConfigError> {
        let skipped = self.member_only_variables();
        let variables = self.evaluator().variables(|name| !skipped.contains(name))?;
        let json = |(name, value)| Some((name, serde_json::to_value(&value).ok()?));
        Ok(variables.into_iter().filter_map(json).collect())
    }

    /// The `sensitive` or `ephemeral` variables that have no `command` or `file`, and can therefore
    /// be set through `TF_VAR_*`.
    pub fn sensitive_variables(&self) -> impl Iterator<Item = &str> {
        self.scope.sensitive_variables()
    }

    pub(super) fn evaluator(&self) -> Evaluator<'_> {
        Evaluator::new(&self.sources, &self.scope)
    }

    pub(super) fn decoder<'a>(&'a self, name: String, block: &'a Block) -> Decoder<'a> {
        Decoder {
            evaluator: self.evaluator(),
            block,
            name,
            declared: Some(&self.blocks),
        }
    }
}

#[cfg(test)]
mod tests;
