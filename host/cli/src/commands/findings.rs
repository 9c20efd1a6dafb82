//! Words the library's [findings](keyhost_tofu::findings), with commands that the user can paste.

use std::mem;
use std::path::Path;

use keyhost_keys::key_provider::KeyProviders;
use keyhost_secrets::message::Message;
use keyhost_tofu::findings::{Detail, Finding};
use keyhost_tofu::guard::Unguarded;

use super::init::guard;
use crate::advice::{self, CommandContext};
use crate::cli::Global;

/// The messages for the findings of one command.
pub(super) struct Wording<'a> {
    global: &'a Global,
    /// The keys of the working directory, if it is known whether a `rekey` would be right there.
    providers: Option<&'a KeyProviders<'a>>,
    advice: CommandContext,
    /// The modules without a guard that have no message yet.
    unguarded: Vec<Unguarded>,
}

impl<'a> Wording<'a> {
    pub(super) fn new<'f>(
        global: &'a Global,
        providers: Option<&'a KeyProviders<'a>>,
        findings: impl IntoIterator<Item = &'f Finding>,
    ) -> Self {
        let mut files = 0;
        let mut unguarded = Vec::new();
        for finding in findings {
            match &finding.detail {
                Detail::File(..) => files += 1,
                Detail::Unguarded(module) => unguarded.push(module.clone()),
                Detail::Message(_) | Detail::UnlistedUnit(..) => {}
            }
        }

        Self {
            global,
            providers,
            // If several commands are suggested, each must leave the shell in its directory.
            advice: advice::current().among_commands(files),
            unguarded,
        }
    }

    /// One `keyhost init` guards many modules, so the first of them gets the messages for all.
    pub(super) fn messages(&mut self, finding: &Finding) -> Vec<Message> {
        match &finding.detail {
            Detail::Message(message) | Detail::UnlistedUnit(_, message) => vec![message.clone()],
            Detail::File(file, help) => {
                let advice = self.advice.clone();
                let message = match self.providers {
                    Some(providers) => advice.describe_in(file, providers, Path::new("")),
                    None => advice.describe(file),
                };
                vec![help.iter().fold(message, Message::help)]
            }
            Detail::Unguarded(_) => {
                guard::describe(self.global, &mem::take(&mut self.unguarded), &[])
            }
        }
    }
}
