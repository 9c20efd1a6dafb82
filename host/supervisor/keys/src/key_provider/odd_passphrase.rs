//! Recognizes an *odd* passphrase: one that is probably not what the user meant, or is not secret.
//!
//! A carriage return from a `.env` file, for example, would become part of a key that the real
//! passphrase does not give. Nothing is trimmed, because OpenTofu derives its key from the same bytes.
//!
//! An odd passphrase may not become the key of any state, plan or team member. Data that has it
//! already loses nothing by another write, so that stays allowed. The callers know which case they
//! have: for `tofu`, the result is an *unknown* of `keyhost_tofu::rules::key_check`.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use keyhost_config::Config;
use keyhost_config::inputs::OWN_PREFIX;
use keyhost_config::lookup::relative;
use keyhost_config::paths::canonical;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_git as git;
use keyhost_policy::descriptor::AttributeType;
use keyhost_providers::chain::{Chain, Node};
use keyhost_providers::class::Class;
use keyhost_secrets::file;
use keyhost_secrets::message::{Message, Rule, message, shell_word};
use keyhost_secrets::shown_text::{self, is_invisible};

use crate::error::Result;
use crate::key_provider::KeyProviders;
use crate::overridden::UNSET;

/// The group's and others' write permission bits.
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// The largest file that `file()` reads, in bytes.
const MAXIMUM_FILE_SIZE: usize = 1 << 20;

#[doc(hidden)]
impl KeyProviders<'_> {
    /// The secret of a block that sends requests may be a credential that `tofu` needs too.
    pub fn is_passphrase(&self, block: &Address, attribute: &str) -> bool {
        self.blocks().is_offline(block)
            && self.blocks().descriptor(block).is_ok_and(|descriptor| {
                let declared = descriptor.attribute(attribute);
                declared.is_some_and(|declared| declared.kind == AttributeType::Passphrase)
            })
    }

    /// Whether an attribute lets its holder derive or decrypt keys without any service: it is a
    /// passphrase or key of an offline block, or a private key.
    pub fn is_key_secret(&self, block: &Address, attribute: &str) -> bool {
        if self.blocks().is_age(block) || self.teams().is_team(block) {
            return attribute == "identity";
        }
        self.blocks().is_offline(block)
            && self.blocks().descriptor(block).is_ok_and(|descriptor| {
                let declared = descriptor.attribute(attribute);
                declared.is_some_and(|declared| declared.kind.is_hidden())
            })
    }

    /// Describes the first odd passphrase in a provider's chain. This reads the chain's secrets.
    pub fn odd_passphrase(&self, address: &Address) -> Result<Option<Message>> {
        let is_component = |block: &Address| {
            self.blocks().is_offline(block) || self.blocks().class(block) == Some(Class::Network)
        };
        let blocks = self.config().providers_behind(address);
        if !blocks.iter().any(is_component) {
            return Ok(None);
        }

        self.supplier().odd_passphrase(address)
    }

    /// Call this before the provider's key protects data that does not have it yet.
    pub fn refuse_odd_passphrase(&self, address: &Address) -> Result<()> {
        match self.odd_passphrase(address)? {
            Some(message) => Err(ConfigError::from(message.under(Rule::RightKey)).into()),
            None => Ok(()),
        }
    }

    /// Names a file that Git tracks, and that has the passphrase or key which encrypts states. This
    /// reads the secrets, and every tracked file.
    pub fn tracked_passphrase(&self) -> Option<Message> {
        let chain = self.chain(&self.writer_of(&TargetName::State)?).ok()?;
        let directory = canonical(self.config().directory());
        let top = git::worktree(&directory)?;

        chain.passphrases()
            .chain(chain.secrets_of_type(AttributeType::Key))
            .filter(|(node, ..)| self.blocks().is_offline(&node.address))
            .find_map(|(node, name, value)| {
                let file = git::tracked_file_with(top, value.trim())?;
                Some(message!(
                    "`{name}` of {} is written in {}, which Git tracks",
                    node.address,
                    shown_text::path(&relative(&file)),
                    help = "change the {name}, and keep the new one out of Git; see docs/states/changing-keys.md"
                ))
            })
    }
}

/// Examines the passphrases that this process has.
pub(super) fn find(providers: &KeyProviders<'_>, address: &Address) -> Result<Option<Message>> {
    providers.odd_passphrases.get_or_try_insert(address, || {
        let chain = providers.chain(address)?;
        for (node, name, value) in chain.passphrases() {
            let Some(problem) = problem(providers, address, node, name, value)? else {
                continue;
            };
            if is_key_material(providers, address, node, name)? {
                let block = &node.address;
                return Ok(Some(message!("`{name}` of {block} ", then = problem)));
            }
        }
        exposed_key(providers, &chain)
    })
}

/// What is wrong with the `value` of the attribute `name`, in a block of the chain of `root`.
fn problem(
    providers: &KeyProviders<'_>,
    root: &Address,
    node: &Node<'_>,
    name: &str,
    value: &str,
) -> Result<Option<Message>> {
    if let Some(problem) = stray_bytes(value) {
        return Ok(Some(message!(
            "{problem}, which would become part of the key",
            help = "supply only the passphrase itself; if states already have this one, keep it as a fallback until you have rekeyed them"
        )));
    }
    if is_one_character(value) {
        return Ok(Some(message!(
            "is one repeated character, like a masked value or a placeholder",
            help = "supply the real passphrase, or generate one with `openssl rand -hex 32`"
        )));
    }

    let config = providers.config();
    // In a module's own `encryption` block, the variable takes precedence, as in OpenTofu.
    if let Some(file) = config
        .without_override()
        .filter(|_| !config.is_module_config())
        && file.has_other_string(&node.address, name, value)
    {
        return Ok(Some(message!(
            "comes from TF_ENCRYPTION, and differs from the configuration's own value",
            help = "{UNSET}; if the variable is meant to set `{name}`, remove that attribute from the file"
        )));
    }

    for secret in config.key_secrets_of(|block| *block == node.address)? {
        let variable = &secret.variable;
        if !config.attribute_uses(&node.address, name, variable) {
            continue;
        }

        if secret.is_given
            && providers.blocks().is_offline(&node.address)
            && providers.differs_from_source(&secret, root)
        {
            return Ok(Some(message!(
                "has a given value that differs from the `file` or `command` of var.{variable}",
                help = "unset {OWN_PREFIX}{variable}, or update the source"
            )));
        }
        if !secret.is_given
            && let Some(file) = config.secret_file(variable)
            && let Some(problem) = exposed_file(file, config.directory(), "passphrase")
        {
            return Ok(Some(problem));
        }
    }

    let is_offline = providers.blocks().is_offline(&node.address);
    Ok(exposed_in_expression(config, value, "passphrase").filter(|_| is_offline))
}

/// Describes a key of an offline block, such as `hkdf`, that comes from a file which is not secret.
/// A key is in hexadecimal, so it cannot have a passphrase's other problems.
fn exposed_key(providers: &KeyProviders<'_>, chain: &Chain<'_>) -> Result<Option<Message>> {
    let config = providers.config();
    for (node, name, value) in chain.secrets_of_type(AttributeType::Key) {
        let block = &node.address;
        if !providers.blocks().is_offline(block) {
            continue;
        }

        for secret in config.key_secrets_of(|other| other == block)? {
            if !secret.is_given
                && config.attribute_uses(block, name, &secret.variable)
                && let Some(file) = config.secret_file(&secret.variable)
                && let Some(problem) = exposed_file(file, config.directory(), "key")
            {
                return Ok(Some(message!("`{name}` of {block} ", then = problem)));
            }
        }
        if let Some(problem) = exposed_in_expression(config, value, "key") {
            return Ok(Some(message!("`{name}` of {block} ", then = problem)));
        }
    }
    Ok(None)
}

/// Like [`exposed_file`], for a secret that an expression such as `trimspace(file("a"))` has read.
/// A file counts only if it has the whole secret, because a tracked one may add a public part.
fn exposed_in_expression(config: &Config, secret: &str, noun: &str) -> Option<Message> {
    // A pipe can be read only once.
    let has_secret = |path: &Path| {
        path.is_file()
            && file::read(path, MAXIMUM_FILE_SIZE)
                .is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(secret))
    };

    config
        .files_of_expressions()
        .iter()
        .filter(|path| !secret.is_empty() && has_secret(path))
        .find_map(|path| exposed_file(&relative(path), config.directory(), noun))
}

/// Why others could choose or learn the secret in `file`, for a configuration in `directory`.
/// `noun` says what the secret is.
fn exposed_file(file: &Path, directory: &Path, noun: &str) -> Option<Message> {
    // A pipe has no such path.
    let real = file.canonicalize().ok()?;
    let metadata = real.metadata().ok().filter(|found| found.is_file())?;
    let name = shown_text::path(file);

    if metadata.mode() & WRITABLE_BY_OTHERS != 0 {
        return Some(message!(
            "comes from {name}, which other users can write",
            help = "check its contents, and run `chmod 600 {}`",
            shell_word(&name)
        ));
    }

    // Another repository, such as one for a home directory, is not shared with this one's readers.
    let directory = directory.join(".").canonicalize().ok()?;
    let is_listed = |options: &[&str]| git::is_listed_by_git(&real, options);
    if !real.starts_with(git::worktree(&directory)?)
        || !is_listed(&["--cached", "--others", "--exclude-standard"])
    {
        return None;
    }

    Some(if is_listed(&["--cached"]) {
        message!(
            "comes from {name}, which Git tracks",
            help = "run `git rm --cached {}`, and add the file to .gitignore; if it was committed, choose another {noun}",
            shell_word(&name)
        )
    } else {
        message!(
            "comes from {name}, which Git does not ignore",
            help = "add the file to .gitignore"
        )
    })
}

/// A component with network access may take a credential, such as a PEM file, which can have any
/// form. Only a new key shows whether the host derives it from the attribute.
fn is_key_material(
    providers: &KeyProviders<'_>,
    root: &Address,
    node: &Node<'_>,
    name: &str,
) -> Result<bool> {
    if !node.may_take_credentials() {
        return Ok(true);
    }

    providers.new_metadata(root)?;
    Ok(providers.cached_keys().is_key_material(&node.address, name))
}

fn is_one_character(value: &str) -> bool {
    let mut characters = value.chars();
    characters
        .next()
        .is_some_and(|first| characters.all(|other| other == first))
}

fn stray_bytes(value: &str) -> Option<&'static str> {
    let is_quoted = |quote| value.starts_with(quote) && value.ends_with(quote);
    let problems = [
        (
            value.trim().contains('\n'),
            "has more than one line (such as the notes of a `pass` entry)",
        ),
        (value.starts_with(['\r', '\n']), "starts with a blank line"),
        (value.ends_with('\n'), "ends with a newline or blank line"),
        (value.contains('\r'), "contains a carriage return (CR)"),
        (
            value.starts_with('\u{feff}'),
            "starts with a byte order mark",
        ),
        (
            value.starts_with(char::is_whitespace),
            "starts with whitespace",
        ),
        (value.ends_with(char::is_whitespace), "ends with whitespace"),
        (
            value.contains(is_invisible),
            "contains a no-break space or another invisible character",
        ),
        (is_quoted('"') || is_quoted('\''), "has quotes around it"),
    ];

    problems
        .into_iter()
        .find_map(|(applies, problem)| applies.then_some(problem))
}
