//! Compares the keys that both releases make for new data, with the operator's blocks and limits.

use super::Releases;
use crate::context::{Context, Previous};
use crate::generator::{KeySource, Recipe, TrialBlock};

/// Adds a note for each block whose new keys the new release cannot make, or derives differently.
pub(super) fn note_changes(
    previous: &Previous<'_>,
    context: &Context<'_>,
    releases: &Releases<'_>,
) {
    for (address, block) in &previous.blocks {
        if let Ok(block) = block
            && let Some(note) = change(releases, address, block)
        {
            context.note(&note);
        }
    }
}

fn change(releases: &Releases<'_>, address: &str, block: &TrialBlock) -> Option<String> {
    let cannot_encrypt =
        |reason: String| format!("the new release cannot make a new key for {address}: {reason}");

    let old = releases.old.run(block).ok()?;
    let new = match releases.new.run(block) {
        Ok(new) => new,
        Err(refusal) => return Some(cannot_encrypt(refusal.to_string())),
    };

    let (KeySource::Recipe(old), KeySource::Recipe(new)) = (old.written?.key, new.written?.key)
    else {
        return None;
    };
    if let (None, Some(weakness)) = (old.weakness(), new.weakness()) {
        return Some(cannot_encrypt(weakness));
    }

    (!has_same_steps(&old, &new)).then(|| {
        let difference = old.difference(&new);
        format!("the new release changes the new keys of {address}: {difference}")
    })
}

/// Whether two recipes are the same, apart from the random bytes of their salts.
fn has_same_steps(old: &Recipe, new: &Recipe) -> bool {
    let steps = |recipe: &Recipe| -> Vec<_> {
        let derivations = recipe.outline().derivations.iter();
        derivations
            .map(|kdf| (kdf.algorithm.clone(), kdf.length, kdf.salt.len()))
            .collect()
    };
    old.outline().length == new.outline().length && steps(old) == steps(new)
}
