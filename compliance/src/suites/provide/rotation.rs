//! Reminds the author of a network key provider to test a rotation, which the suite cannot cause.

use crate::context::{Context, with_decryption_keys};
use crate::subject::Settings;

const NOTE: &str = "not covered: a rotation of the service's key; add a case with the known key of an older version, as in docs/guide/secret-store-provider.md#test-a-rotation";

/// `main` is the block of `[provide]`, and `metadata` that of its new key.
pub(super) fn note_if_untested(context: &Context<'_>, main: &Settings, metadata: Option<&str>) {
    if context.uses_network() && !has_older_key(context, main, metadata) {
        context.note(NOTE);
    }
}

/// Whether a case of the main block has a known key from another secret than a new key's.
fn has_older_key(context: &Context<'_>, main: &Settings, metadata: Option<&str>) -> bool {
    let main = with_decryption_keys(main);
    let secrets_for = |metadata: Option<&str>| {
        context.subject.decide(&main, metadata).ok()?;
        Some(context.subject.visible_secrets())
    };

    // A session's token differs in each call.
    let mut current = secrets_for(metadata).unwrap_or_default();
    let repeated = secrets_for(metadata).unwrap_or_default();
    current.retain(|secret| repeated.contains(secret));

    let cases = context
        .cases()
        .into_iter()
        .flat_map(|cases| &cases.metadata);
    context
        .until_timeout(cases)
        .filter(|case| case.valid && case.metadata.is_some() && case.decryption_key.is_some())
        .filter(|case| {
            context
                .settings(&case.attributes)
                .is_ok_and(|settings| settings.attributes == main.attributes)
        })
        .filter_map(|case| secrets_for(case.metadata.as_deref()))
        .any(|secrets| current.iter().any(|secret| !secrets.contains(secret)))
}
