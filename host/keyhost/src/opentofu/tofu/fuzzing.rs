//! Entry points for fuzzing.

use super::snapshot::find_state;
use crate::keys::state::fields::Fields;
use crate::opentofu::unit::data_sources::DataSources;

/// Parses the output of `tofu state pull`. Returns whether the state would lose a field if it were
/// rewritten unchanged.
pub fn loses_own_fields(output: &[u8]) -> bool {
    let fields = find_state(output).and_then(|state| Fields::of(&output[state]));
    fields.is_some_and(|it| !it.dropped_in(&it).is_empty() || !it.are_among(&it))
}

/// Whether a module file has a `terraform_remote_state` that `label` names.
pub fn has_data_source(file: &[u8], label: &str) -> bool {
    DataSources::in_text(file).contains(label)
}
