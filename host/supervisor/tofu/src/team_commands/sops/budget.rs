//! Limits the time and memory that all rules of a file may take.
//!
//! Through aliases, each rule of a small file can refer to all of its keys, many times. Merges can
//! also make each lookup of a field search the whole file. Both are counted in bytes of text.

use super::rule::Invalid;
use crate::yaml::Document;

/// It fits 1,000 rules with 100 age keys each, or 10 rules with 1,000 post-quantum keys.
const MAXIMUM: usize = 32 << 20;

/// What each key in a string costs, besides its text.
const KEY_COST: usize = 100;

/// The cost of each of the [`Document::steps`].
const STEP_COST: usize = 16;

pub(super) struct Budget<'a> {
    document: &'a Document,
    earlier_steps: usize,
    spent_on_text: usize,
}

impl<'a> Budget<'a> {
    pub(super) fn new(document: &'a Document) -> Self {
        Self {
            document,
            earlier_steps: document.steps(),
            spent_on_text: 0,
        }
    }

    /// Pays for a string, in which commas separate the keys.
    pub(super) fn spend(&mut self, text: &str) -> Result<(), Invalid<'static>> {
        self.spent_on_text += text.len() + KEY_COST * text.split(',').count();
        self.check()
    }

    pub(super) fn check(&self) -> Result<(), Invalid<'static>> {
        let steps = self.document.steps() - self.earlier_steps;
        if self.spent_on_text + STEP_COST * steps > MAXIMUM {
            return Err(Invalid::TooLarge);
        }
        Ok(())
    }
}
