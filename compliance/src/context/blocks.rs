//! The valid blocks of a case file, and the blocks that are generated from them.

use std::collections::BTreeSet;

use super::Context;
use crate::case::Declaration;
use crate::generated::{Block, Exploration, Probe};
use crate::subject::{Kind, Settings, Syntax};
use crate::suites::generated::Generated;

/// The maximum number of valid cases from which blocks and metadata are generated.
const MAXIMUM_CASES: usize = 256;

/// The maximum size of the text in which the values of attributes are looked for, in bytes.
const MAXIMUM_TEXT: usize = 16 << 10;

impl<'a> Context<'a> {
    /// The decoded block of each valid case in a list, with its metadata if it has any.
    pub(crate) fn valid_cases(&self) -> impl Iterator<Item = (Settings, Option<String>)> {
        let cases = self.cases.into_iter().flat_map(move |cases| {
            let stored = cases
                .metadata
                .iter()
                .filter(|case| case.valid || case.metadata.is_none());
            let stored =
                stored.map(|case| (self.settings(&case.attributes), case.metadata.clone()));
            let configured = cases.config.iter().filter(|case| case.valid_build);
            let configured = configured.map(|case| self.settings(&case.attributes));
            let hcl = cases.hcl.iter().map(|case| (Syntax::Hcl, case));
            let written = hcl.chain(cases.json.iter().map(|case| (Syntax::Json, case)));
            let written = written.filter(|(_, case)| case.valid && case.valid_build);
            let written = written.map(|(syntax, case)| self.decode(syntax, &case.text));
            stored.chain(configured.chain(written).map(|settings| (settings, None)))
        });
        let cases = self.until_timeout(cases);
        cases.filter_map(|(settings, metadata)| Some((settings.ok()?, metadata)))
    }

    /// Metadata that the component must read, with its block: new metadata, then the case file's.
    pub(crate) fn stored_metadata(&self) -> Vec<(Settings, String)> {
        let first = self.provide_case().ok().and_then(|(_, settings)| {
            let metadata = self.subject.decide(&settings, None).ok()?.metadata;
            Some((settings, metadata))
        });
        let all = first
            .into_iter()
            .chain(self.valid_cases().take(MAXIMUM_CASES));
        all.filter_map(|(settings, metadata)| Some((settings, metadata?)))
            .collect()
    }

    /// The block of `[provide]`, `[helper]` or `[ephemeral]`.
    pub(crate) fn main_block(&self) -> Result<Settings, String> {
        Ok(match self.subject.kind() {
            Kind::KeyProvider => self.provide_case()?.1,
            Kind::CredentialsHelper => self.helper_case()?.1,
            Kind::EphemeralResource => self.ephemeral_case()?.1,
        })
    }

    /// The blocks of the valid cases, starting with the main block.
    pub(crate) fn valid_blocks(&self) -> Vec<Block> {
        let main = self.main_block();
        let others = self
            .valid_cases()
            .take(MAXIMUM_CASES)
            .map(|(settings, _)| settings);
        let blocks = main.into_iter().chain(others);
        blocks
            .filter_map(|settings| Some(Block::of(&settings, self.probe()?.descriptor)))
            .collect()
    }

    pub(crate) fn is_hosted(&self) -> bool {
        self.is_hosted
    }

    pub(crate) fn probe(&self) -> Option<&Probe<'a>> {
        self.probe.as_ref()
    }

    /// Generates blocks on the first call. Returns `None` if no block of the case file works.
    pub(crate) fn generated(&self) -> Option<Generated<'_>> {
        let probe = self.probe()?;
        let explore = || Exploration::new(probe, self.valid_blocks(), &self.text());
        let blocks = self.exploration.get_or_init(explore);
        blocks.bases().next()?;
        Some(Generated {
            context: self,
            probe,
            blocks,
        })
    }

    /// The parts of the case file that may hold a value which no valid block has.
    fn text(&self) -> String {
        let mut text = String::new();
        for cases in self.cases.iter() {
            let stored = cases
                .metadata
                .iter()
                .filter_map(|case| case.metadata.clone());
            let configured = cases
                .config
                .iter()
                .flat_map(|case| case.attributes.values());
            let written = cases
                .hcl
                .iter()
                .chain(&cases.json)
                .map(|case| case.text.clone());
            for part in stored
                .chain(configured.map(ToString::to_string))
                .chain(written)
            {
                text += &part.replace("\":", "\" ");
                text.push(' ');
            }
        }
        text.truncate(text.floor_char_boundary(MAXIMUM_TEXT));
        text
    }

    /// The attributes that the checks saw select the key, and those that the case file declares.
    pub(crate) fn attributes_that_select_the_key(&self) -> Vec<String> {
        let seen = self
            .changes
            .get()
            .into_iter()
            .flat_map(|changes| changes.unreadable_after());
        let declared = self
            .declared
            .into_iter()
            .flat_map(|it| it.list(Declaration::SelectsKey));
        let names: BTreeSet<_> = seen.chain(declared).collect();
        let attributes = self.probe().into_iter().flat_map(|probe| &probe.attributes);
        attributes
            .map(|it| it.name.clone())
            .filter(|name| names.contains(name))
            .collect()
    }
}
