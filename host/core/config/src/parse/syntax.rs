//! Selects between HCL's native and JSON syntax.

use std::path::Path;

use super::document::Body;
use super::layout::Layout;
use super::{json, native};
use crate::source::{ConfigError, Source};

/// The syntax of a configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// HCL's native syntax.
    Hcl,
    /// HCL's JSON syntax.
    Json,
}

impl Syntax {
    /// JSON if the file name ends in `.json`, and otherwise HCL.
    pub fn of(path: &Path) -> Self {
        match path.extension() {
            Some(extension) if extension == "json" => Self::Json,
            _ => Self::Hcl,
        }
    }

    /// The syntax of a variables file. As in OpenTofu, the text decides if the name does not, as
    /// for a pipe.
    pub(crate) fn of_variables(path: &Path, source: &Source) -> Self {
        let is_tfvars = path.as_os_str().as_encoded_bytes().ends_with(b".tfvars");
        if !is_tfvars && source.text().trim_start().starts_with('{') {
            return Self::Json;
        }
        Self::of(path)
    }

    /// Parses a source, and validates it against `layout`.
    pub(crate) fn parse(self, source: &Source, layout: &Layout) -> Result<Body, ConfigError> {
        self.parse_selected(source, layout, &|_| true)
    }

    /// Parses another program's file, which may have more blocks than `layout`.
    pub(crate) fn parse_unchecked(self, source: &Source, layout: &Layout) -> Option<Body> {
        match self {
            Self::Hcl => native::parse(source, Layout::unknown()).ok(),
            Self::Json => json::parse(source, layout, &|_| true).ok(),
        }
    }

    /// Like [`Self::parse`], but only the attributes that are wanted get their values. The parser
    /// takes quadratic time for an object, and a variables file may have a large one for the module.
    pub(crate) fn parse_selected(
        self,
        source: &Source,
        layout: &Layout,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Body, ConfigError> {
        let body = match self {
            Self::Hcl => native::parse_selected(source, layout, is_wanted)?,
            Self::Json => json::parse(source, layout, is_wanted)?,
        };
        layout.check(source, &body)?;
        Ok(body)
    }
}
