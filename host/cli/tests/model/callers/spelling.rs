//! Spells a `tofu` command in the ways that OpenTofu 1.11 accepts.

/// The default is the spelling of OpenTofu's manual.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Spelling {
    pub(crate) uses_alias: bool,
    /// `-option value` instead of `-option=value`.
    pub(crate) splits_values: bool,
    pub(crate) doubles_dashes: bool,
    /// Puts `--` before the operand.
    pub(crate) ends_options: bool,
    /// Adds options that have no effect, including a `-no-color` after the operand.
    pub(crate) is_padded: bool,
    /// Also sets a `TF_CLI_ARGS_…` variable that `tofu` does not read for this command.
    pub(crate) has_decoy: bool,
    /// How many of the subcommand's words come from the environment, counted from the last one.
    pub(crate) inherited_subcommand: usize,
    /// How many more words come from `TF_CLI_ARGS_<subcommand>`, and then from `TF_CLI_ARGS`.
    pub(crate) inherited: [usize; 2],
}

/// A command, apart from its spelling.
pub(crate) struct Command {
    pub(crate) subcommand: &'static [&'static str],
    /// `name` or `name=value`.
    pub(crate) options: Vec<String>,
    /// Further options that have no effect.
    pub(crate) padding: &'static [&'static str],
    pub(crate) operand: Option<String>,
}

pub(crate) struct Spelled {
    /// The `TF_CLI_ARGS…` variables, with their words.
    pub(crate) variables: Vec<(String, Vec<String>)>,
    pub(crate) arguments: Vec<String>,
}

impl Spelling {
    pub(crate) fn spell(self, command: &Command) -> Spelled {
        let subcommand = self.subcommand(command.subcommand);
        let typed = subcommand.len().saturating_sub(self.inherited_subcommand);
        let (typed, inherited) = subcommand.split_at(typed);
        let mut words: Vec<_> = inherited.iter().map(|word| (*word).to_owned()).collect();
        words.extend(self.arguments(command));
        // `tofu` inserts both variables after the typed subcommand, the specific one first. If
        // none was typed, it would take any other word for it.
        let [specific, general] = match typed {
            [] => [0, words.len()],
            _ if self.inherited == [0, 0] => [inherited.len(), 0],
            _ => self.inherited,
        };
        let mut words = words.into_iter();
        let mut variables = vec![
            (variable(typed), words.by_ref().take(specific).collect()),
            (variable(&[]), words.by_ref().take(general).collect()),
        ];
        variables.retain(|(_, words): &(_, Vec<_>)| !words.is_empty());
        if self.has_decoy && typed.len() == 2 {
            let unread = match typed == command.subcommand {
                true => &typed[..1],
                false => command.subcommand,
            };
            variables.push((
                variable(unread),
                vec!["-state=decoy".into(), "decoy".into()],
            ));
        }
        let typed = typed.iter().map(|word| (*word).to_owned());
        Spelled {
            variables,
            arguments: typed.chain(words).collect(),
        }
    }

    fn subcommand(self, words: &[&'static str]) -> Vec<&'static str> {
        match words {
            ["workspace", verb] if self.uses_alias => vec!["env", verb],
            ["state", "rm"] if self.uses_alias => vec!["state", "remove"],
            _ => words.to_vec(),
        }
    }

    fn arguments(self, command: &Command) -> Vec<String> {
        let dashes = if self.doubles_dashes { "--" } else { "-" };
        let padding = command.padding.iter().copied().filter(|_| self.is_padded);
        let mut words = Vec::new();
        for option in command.options.iter().map(String::as_str).chain(padding) {
            match option.split_once('=').filter(|_| self.splits_values) {
                Some((name, value)) => words.extend([format!("{dashes}{name}"), value.to_owned()]),
                None => words.push(format!("{dashes}{option}")),
            }
        }
        if let Some(operand) = &command.operand {
            words.extend(self.ends_options.then(|| "--".to_owned()));
            words.push(operand.clone());
        }
        // `tofu` removes this option before it parses the others, but not from behind `--`.
        words.extend((self.is_padded && !self.ends_options).then(|| "-no-color".to_owned()));
        words
    }
}

impl Spelled {
    /// Whether a variable supplies a word that contains `text`.
    pub(crate) fn inherits(&self, text: &str) -> bool {
        let has_text = |words: &[String]| words.iter().any(|word| word.contains(text));
        !has_text(&self.arguments) && self.variables.iter().any(|(_, words)| has_text(words))
    }
}

fn variable(subcommand: &[&str]) -> String {
    [&["TF_CLI_ARGS"], subcommand].concat().join("_")
}
