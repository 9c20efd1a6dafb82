//! Bindings for the languages whose toolchains cannot read WIT.

mod c;
mod go;

use clap::ValueEnum;
use wit_bindgen_core::Files;

use crate::contract::Kind;

/// A language that keyhost generates bindings for.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Language {
    C,
    Go,
}

pub(crate) fn generate(language: Language, kind: Kind) -> anyhow::Result<Files> {
    match language {
        Language::C => c::generate(kind),
        Language::Go => go::generate(kind),
    }
}
