//! Finds the team that an encrypted file belongs to.

use std::path::Path;

use keyhost_config::lookup::FILE_NAME;
use keyhost_config::paths::{argument, canonical, identity, shown};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_secrets::message::Message;
use keyhost_team::file::KeyFile;
use keyhost_team::metadata::GenerationRef;

use crate::checkout::key_files::top_of;
use crate::state_resolution::resolver::file_metadata;
use crate::state_resolution::state_list::key_files_in;
use crate::state_resolution::tree::Tree;

/// Names the key file that an encrypted `file` needs, if the states of `providers` have another key.
pub(crate) fn other_owner(providers: &KeyProviders<'_>, file: &Path) -> Option<Message> {
    let generation = GenerationRef::of(&file_metadata(file)?)?;
    let has_generation = |path: &Path| {
        let contents = KeyFile::read(path).ok()?.contents;
        contents.has(&generation).then_some(contents)
    };
    if providers
        .teams()
        .key_file_of_states()
        .is_some_and(|own| has_generation(&own).is_some())
    {
        return None;
    }

    let tree = Tree::read(&top_of(&canonical(providers.config().directory())));
    let (path, contents) = key_files_in(&tree)
        .into_iter()
        .find_map(|path| Some((path.clone(), has_generation(&path)?)))?;

    let config = path.with_file_name(FILE_NAME);
    let is_own_config = providers.config().file_path().map(identity).as_ref() == Some(&config);
    let advice = if config.is_file() && !is_own_config {
        format!("repeat the command with `--config {}`", argument(&config))
    } else {
        "repeat the command with the configuration, workspace or variables that select that key file".to_owned()
    };
    Some(contents.name_as_owner(&shown(&path)).help(advice))
}
