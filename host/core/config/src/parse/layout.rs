//! The schema of blocks and attributes. Both syntaxes are validated against it, and the JSON parser
//! needs it to distinguish a block from an object.

use keyhost_policy::descriptor::is_name;
use keyhost_secrets::message::{Message, message};

use super::document::{Block, Body};
use crate::source::{ConfigError, Source};

/// The extensions of module files, each with the extension that takes precedence over it. For
/// example, `a.tf` is ignored if `a.tofu` exists.
const EXTENSIONS: [(&str, Option<&str>); 4] = [
    (".tf", Some(".tofu")),
    (".tf.json", Some(".tofu.json")),
    (".tofu", None),
    (".tofu.json", None),
];

/// The attributes and blocks that a body may contain.
pub(crate) struct Layout {
    pub(crate) attributes: Attributes,
    pub(crate) blocks: &'static [BlockLayout],
}

/// Which attributes a body has.
pub(crate) enum Attributes {
    /// Only these attributes are allowed.
    Known(&'static [&'static str]),
    /// Only these attributes are read. Other attributes and unknown blocks belong to OpenTofu, and
    /// are neither read nor validated.
    Only(&'static [&'static str]),
    /// Any attribute is allowed. The attributes are validated later, for example against a
    /// component's descriptor.
    Any,
}

/// The layout of a block and its body.
pub(crate) struct BlockLayout {
    pub(crate) name: &'static str,
    pub(crate) labels: &'static [&'static str],
    pub(super) once: bool,
    pub(crate) body: &'static Layout,
}

const fn block(
    name: &'static str,
    labels: &'static [&'static str],
    once: bool,
    body: &'static Layout,
) -> BlockLayout {
    BlockLayout {
        name,
        labels,
        once,
        body,
    }
}

/// keyhost's configuration file.
pub(crate) static FILE: Layout = Layout {
    // Users have committed `strict`, which has no effect.
    attributes: Attributes::Known(&["strict"]),
    blocks: &[
        block("component", &["type"], false, &COMPONENT),
        block("variable", &["name"], false, &VARIABLE),
        block("locals", &[], false, &ATTRIBUTES),
        block("storage", &["type"], true, &STORAGE),
        block("credentials_helper", &["type"], false, &ATTRIBUTES),
        block("ephemeral_resource", &["type", "name"], false, &ATTRIBUTES),
        block("encryption", &[], true, &ENCRYPTION),
        block("recovery", &[], true, &RECOVERY),
        block("states", &[], false, &STATES),
        block("terraform", &[], false, &OWN_TERRAFORM),
    ],
};

/// A file of an OpenTofu module.
pub(crate) static MODULE_FILE: Layout = Layout {
    attributes: Attributes::Only(&[]),
    blocks: &[
        block("variable", &["name"], false, &MODULE_VARIABLE),
        block("locals", &[], false, &MODULE_LOCALS),
        block("terraform", &[], false, &TERRAFORM),
    ],
};

/// A module file, of which only the backend is read.
pub(crate) static BACKEND_FILE: Layout = Layout {
    attributes: Attributes::Only(&[]),
    blocks: &[block("terraform", &[], false, &TERRAFORM_BACKEND)],
};

/// A module file, of which only the version constraints are read.
pub(crate) static REQUIREMENTS_FILE: Layout = Layout {
    attributes: Attributes::Only(&[]),
    blocks: &[
        block("terraform", &[], false, &TERRAFORM_REQUIREMENTS),
        block("language", &[], false, &LANGUAGE),
    ],
};

/// A Terragrunt unit's file, or one that it includes or reads.
pub(crate) static TERRAGRUNT_FILE: Layout = Layout {
    attributes: Attributes::Any,
    blocks: &[
        block("dependency", &["name"], false, &ATTRIBUTES),
        block("generate", &["name"], false, &ATTRIBUTES),
        block("include", &["name"], false, &ATTRIBUTES),
        block("locals", &[], false, &ATTRIBUTES),
        block("remote_state", &[], false, &ATTRIBUTES),
        block("terraform", &[], false, &TERRAGRUNT_TERRAFORM),
    ],
};

static TERRAGRUNT_TERRAFORM: Layout = Layout {
    attributes: Attributes::Any,
    blocks: &[block("extra_arguments", &["name"], false, &ATTRIBUTES)],
};

static LANGUAGE: Layout = Layout {
    attributes: Attributes::Only(&[]),
    blocks: &[block("compatible_with", &[], false, &COMPATIBLE_WITH)],
};

static COMPATIBLE_WITH: Layout = Layout {
    attributes: Attributes::Only(&["opentofu"]),
    blocks: &[],
};

static TERRAFORM_REQUIREMENTS: Layout = Layout {
    attributes: Attributes::Only(&["required_version"]),
    blocks: &[],
};

static TERRAFORM_BACKEND: Layout = Layout {
    attributes: Attributes::Only(&[]),
    blocks: &[
        block("backend", &["type"], true, &BACKEND),
        block("cloud", &[], true, &SKIPPED),
        block("state_storage", &["type"], true, &SKIPPED),
    ],
};

/// A `backend` block, or a file for `-backend-config`.
pub(crate) static BACKEND: Layout = Layout {
    attributes: Attributes::Any,
    blocks: &[
        block("assume_role", &[], true, &ATTRIBUTES),
        block("assume_role_with_web_identity", &[], true, &ATTRIBUTES),
        block("endpoints", &[], true, &ATTRIBUTES),
        block("exec", &[], true, &ATTRIBUTES),
        block("workspaces", &[], true, &ATTRIBUTES),
    ],
};

/// `TF_ENCRYPTION`: either a file with an `encryption` block, or the contents of that block.
pub(crate) static ENVIRONMENT: Layout = Layout {
    attributes: Attributes::Known(&[]),
    blocks: &[
        block("encryption", &[], true, &ENCRYPTION),
        block("terraform", &[], false, &TERRAFORM),
        KEY_PROVIDER,
        METHOD,
        STATE,
        PLAN,
        REMOTE,
    ],
};

/// A variables file.
pub(crate) static VARIABLES_FILE: Layout = ANY;

const ANY: Layout = Layout {
    attributes: Attributes::Any,
    blocks: &[],
};

static ATTRIBUTES: Layout = ANY;

static COMPONENT: Layout = Layout {
    attributes: Attributes::Known(&["path", "sha256", "source"]),
    blocks: &[
        block("grants", &[], true, &ATTRIBUTES),
        block("limits", &[], true, &ATTRIBUTES),
        block("signer", &[], true, &SIGNER),
    ],
};

static SIGNER: Layout = Layout {
    attributes: Attributes::Known(&["public_key", "identity", "issuer", "trusted_root"]),
    blocks: &[],
};

static RECOVERY: Layout = Layout {
    attributes: Attributes::Known(&["recipients", "recipients_file"]),
    blocks: &[],
};

static STATES: Layout = Layout {
    attributes: Attributes::Known(&["exclude"]),
    blocks: &[block("module", &["directory"], false, &DECLARED_MODULE)],
};

static DECLARED_MODULE: Layout = Layout {
    attributes: Attributes::Known(&["backend", "backend_config", "var_files", "workspaces"]),
    blocks: &[],
};

static STORAGE: Layout = Layout {
    attributes: Attributes::Any,
    blocks: &[block("fallback", &[], true, &TARGET)],
};

static VARIABLE: Layout = Layout {
    attributes: Attributes::Known(&[
        "type",
        "default",
        "command",
        "file",
        "sensitive",
        "description",
        "nullable",
        "ephemeral",
        "const",
        "deprecated",
    ]),
    blocks: &[block("validation", &[], false, &VALIDATION)],
};

static VALIDATION: Layout = Layout {
    attributes: Attributes::Known(&["condition", "error_message"]),
    blocks: &[],
};

static MODULE_VARIABLE: Layout = Layout {
    attributes: Attributes::Only(&[
        "type",
        "default",
        "nullable",
        "sensitive",
        "ephemeral",
        "const",
    ]),
    blocks: &[],
};

static MODULE_LOCALS: Layout = ANY;

/// The body of a key provider or method.
static SETTINGS: Layout = ANY;

static SKIPPED: Layout = Layout {
    attributes: Attributes::Only(&[]),
    blocks: &[],
};

static TERRAFORM: Layout = ONLY_ENCRYPTION;

/// The `terraform` block of keyhost's own file, in which a setting can be [misplaced](Layout::is_misplaced).
static OWN_TERRAFORM: Layout = ONLY_ENCRYPTION;

const ONLY_ENCRYPTION: Layout = Layout {
    attributes: Attributes::Only(&[]),
    blocks: &[block("encryption", &[], true, &ENCRYPTION)],
};

static ENCRYPTION: Layout = Layout {
    attributes: Attributes::Known(&[]),
    blocks: &[KEY_PROVIDER, METHOD, STATE, PLAN, REMOTE],
};

const KEY_PROVIDER: BlockLayout = block("key_provider", &["type", "name"], false, &SETTINGS);
const METHOD: BlockLayout = block("method", &["type", "name"], false, &SETTINGS);
const STATE: BlockLayout = block("state", &[], true, &ENFORCED_TARGET);
const PLAN: BlockLayout = block("plan", &[], true, &ENFORCED_TARGET);
const REMOTE: BlockLayout = block("remote_state_data_sources", &[], true, &REMOTE_STATES);

static ENFORCED_TARGET: Layout = Layout {
    attributes: Attributes::Known(&["method", "enforced"]),
    blocks: &[block("fallback", &[], true, &TARGET)],
};

static TARGET: Layout = Layout {
    attributes: Attributes::Known(&["method"]),
    blocks: &[block("fallback", &[], true, &TARGET)],
};

static REMOTE_STATES: Layout = Layout {
    attributes: Attributes::Known(&[]),
    blocks: &[
        block("default", &[], true, &TARGET),
        block("remote_state_data_source", &["name"], false, &TARGET),
    ],
};

impl Layout {
    pub(crate) fn block(&self, name: &str) -> Option<&'static BlockLayout> {
        self.blocks.iter().find(|block| block.name == name)
    }

    /// Whether an attribute, or a block that is not in this layout, is ignored.
    pub(super) fn skips(&self, name: &str) -> bool {
        match self.attributes {
            Attributes::Only(names) => !names.contains(&name) && !self.is_misplaced(name),
            Attributes::Known(_) | Attributes::Any => false,
        }
    }

    /// Whether a name belongs at the top level of keyhost's file, and would have no effect here.
    fn is_misplaced(&self, name: &str) -> bool {
        if !std::ptr::eq(self, &OWN_TERRAFORM) || self.block(name).is_some() {
            return false;
        }

        FILE.block(name).is_some()
            || matches!(FILE.attributes, Attributes::Known(names) if names.contains(&name))
    }

    /// Whether an attribute's JSON strings are literals instead of templates. This is the case for
    /// the values of variables.
    pub(crate) fn is_literal(&self, name: &str) -> bool {
        let is = |layout| std::ptr::eq(self, layout);
        is(&VARIABLES_FILE) || name == "default" && (is(&VARIABLE) || is(&MODULE_VARIABLE))
    }

    /// Whether this is the layout of a file that is written for OpenTofu, and so may use syntax
    /// that keyhost does not know.
    pub(super) fn is_opentofus(&self) -> bool {
        let is = |layout| std::ptr::eq(self, layout);
        matches!(self.attributes, Attributes::Only(_)) || is(&VARIABLES_FILE) || is(&BACKEND)
    }

    /// Whether an attribute of a module may never be needed, so that a syntax error in it can wait
    /// until it is evaluated.
    pub(super) fn is_lazy(&self, name: &str) -> bool {
        let is = |layout| std::ptr::eq(self, layout);
        is(&MODULE_LOCALS)
            || is(&SETTINGS)
            || is(&VARIABLES_FILE)
            || is(&MODULE_VARIABLE) && ["default", "type"].contains(&name)
    }

    /// The layout with which to parse the body of an unexpected block. It accepts any attribute.
    /// [`Layout::check`] reports the block itself later.
    pub(crate) fn unknown() -> &'static Self {
        &ATTRIBUTES
    }

    /// Checks a body and everything in it.
    pub(crate) fn check(&self, source: &Source, body: &Body) -> Result<(), ConfigError> {
        for (position, attribute) in body.attributes.iter().enumerate() {
            let name = &attribute.name;
            if self.is_misplaced(name) {
                return Err(source.explain_at(&attribute.span, misplaced(name)));
            }

            let earlier = &body.attributes[..position];
            if earlier.iter().any(|other| other.name == *name) {
                let message = format!("the argument \"{name}\" is set twice");
                return Err(source.error(&attribute.span, message));
            }

            if let Attributes::Known(names) = self.attributes
                && !names.contains(&name.as_str())
            {
                let message = self.unexpected_argument(name, names);
                return Err(source.explain_at(&attribute.span, message));
            }
        }

        for (position, block) in body.blocks.iter().enumerate() {
            let layout = self
                .check_block(block)
                .map_err(|message| source.explain_at(&block.span, message))?;
            layout.body.check(source, &block.body)?;

            let earlier = &body.blocks[..position];
            if layout.once && earlier.iter().any(|other| other.name == block.name) {
                let message = format!("only one {} block is allowed here", block.name);
                return Err(source.error(&block.span, message));
            }
        }

        Ok(())
    }

    /// The error for an attribute that is not among this layout's `arguments`.
    fn unexpected_argument(&self, name: &str, arguments: &[&str]) -> Message {
        if let Some(block) = self.block(name) {
            let labels: String = block
                .labels
                .iter()
                .map(|label| format!(" \"{}\"", label.to_uppercase()))
                .collect();
            return message!(
                "\"{name}\" is a block, not an argument",
                help = "write `{name}{labels} {{ … }}`, without `=`"
            );
        }

        let blocks: Vec<_> = self.blocks.iter().map(|block| block.name).collect();
        let mut message = message!("unexpected argument \"{name}\"");
        if !arguments.is_empty() {
            message = message.help(format!("the arguments here are {}", arguments.join(", ")));
        }
        if !blocks.is_empty() {
            message = message.help(format!("the block types here are {}", blocks.join(", ")));
        }
        message
    }

    /// Validates a block's name and labels, and returns its layout.
    fn check_block(&self, Block { name, labels, .. }: &Block) -> Result<&BlockLayout, Message> {
        if self.is_misplaced(name) {
            return Err(misplaced(name));
        }

        let Some(layout) = self.block(name) else {
            if self.blocks.is_empty() {
                return Err(message!("blocks are not allowed here"));
            }
            let known: Vec<_> = self.blocks.iter().map(|block| block.name).collect();
            let known = known.join(", ");
            return Err(message!(
                "unexpected block type \"{name}\"",
                help = "the block types here are {known}"
            ));
        };

        if labels.len() != layout.labels.len() {
            return Err(message!(
                "a {name} block must have {} labels ({}), not {}",
                layout.labels.len(),
                layout.labels.join(", "),
                labels.len()
            ));
        }

        let invalid = layout
            .labels
            .iter()
            .zip(labels)
            .find(|(_, label)| !is_name(label));
        match invalid {
            // The labels of a block with a type become part of its address, so they must be valid
            // names.
            Some((part, label)) if layout.labels[0] == "type" => Err(message!(
                "invalid {part} \"{label}\" for a {name} block",
                help = "use only letters, digits, _ and -"
            )),
            _ => Ok(layout),
        }
    }
}

fn misplaced(name: &str) -> Message {
    message!(
        "`{name}` is not allowed inside the `terraform` block",
        help = "move it to the top level of the file"
    )
}

/// Whether a file name has one of the extensions of OpenTofu's language.
pub fn is_module_file(name: &str) -> bool {
    split_module_file(name).is_some()
}

/// Returns a module file's stem, and the extension of the file that would replace it, if any. For
/// `a.tf`, these are `a` and `.tofu`.
pub(crate) fn split_module_file(name: &str) -> Option<(&str, Option<&'static str>)> {
    EXTENSIONS
        .iter()
        .find_map(|(ending, replacement)| Some((name.strip_suffix(ending)?, *replacement)))
}
