//! The embedded copy of `guest-providers/templates`.

use include_dir::{Dir, include_dir};

use crate::embedded;

static TEMPLATES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/templates");

/// The relative path and text of every file under a template directory.
pub(crate) fn layer(directory: &str) -> Vec<(String, &'static str)> {
    TEMPLATES
        .get_dir(directory)
        .map(embedded::files)
        .unwrap_or_default()
}
