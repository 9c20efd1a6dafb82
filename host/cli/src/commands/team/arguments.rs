//! Interprets the arguments that stand for members of a team key.
//!
//! No option says whether an argument is a file, a public key, a key provider or a name, so its
//! form decides.

use std::path::{Path, PathBuf};

use keyhost_config::reference::Address;
use keyhost_keys::team::file::MAXIMUM_SIZE;
use keyhost_policy::kind::PluginKind;
use keyhost_tofu::team_commands::{NewMember, Who};

use crate::cli::team::TeamAdd;
use crate::error::UsageError;
use crate::files;

/// The members that `team add` is given, with the name from `--name`, if any.
pub(super) fn named_members(command: &TeamAdd) -> anyhow::Result<Vec<NewMember>> {
    // In `team init`, the same arguments would add a member and a recovery key.
    let paths = match (&command.members[..], command.recovery.as_deref()) {
        ([], Some([])) => return Err(UsageError::new("--recovery needs a key".to_owned()).into()),
        ([], Some(paths)) | (paths, None | Some([])) => paths,
        _ => {
            let error = "add members and recovery keys in separate commands";
            return Err(UsageError::new(error.to_owned()).into());
        }
    };

    let members = members(paths)?;
    let Some(name) = &command.name else {
        return Ok(members);
    };
    Ok(members
        .into_iter()
        .map(|member| member.named(name))
        .collect::<Result<_, _>>()?)
}

/// Converts arguments to members. Each is a file of public keys, a public key or the address of a
/// key provider.
pub(super) fn members(arguments: &[PathBuf]) -> anyhow::Result<Vec<NewMember>> {
    let mut members = Vec::new();
    for path in arguments {
        // An existing file takes precedence over a key or an address.
        let text = if path.exists() {
            ""
        } else {
            path.to_str().unwrap_or_default()
        };

        if text.starts_with("key_provider.") {
            let address = Address::parse(PluginKind::KeyProvider, text)
                .map_err(|error| UsageError::new(error.to_string()))?;
            members.push(NewMember::provider(address));
        } else if let Some(key) = public_key(text) {
            members.push(NewMember::key(key)?);
        } else {
            let bytes = files::read_up_to(path, MAXIMUM_SIZE)?;
            members.extend(NewMember::keys(&bytes, path)?);
            for reason in NewMember::skipped_keys(&bytes, path) {
                crate::stderr::note(&format!("note: skipping {reason}"));
            }
        }
    }
    Ok(members)
}

/// The key in an argument, without the label that `age-keygen` or a plugin prints before it.
fn public_key(text: &str) -> Option<&str> {
    let key = ["Public key:", "# public key:", "Recipient:"]
        .iter()
        .find_map(|label| text.trim_start().strip_prefix(label))
        .unwrap_or(text);
    is_key(key).then_some(key)
}

fn is_key(text: &str) -> bool {
    // The Base64 part of an SSH key starts with the zero bytes of a length.
    let is_ssh = text.contains(" AAAA");

    // An age recipient has no dot, unlike a file name such as `age1.pub`.
    let first_word = text.split_whitespace().next().unwrap_or_default();
    let is_age = first_word.starts_with("age1") && !first_word.contains('.');
    is_ssh || is_age
}

/// Converts the arguments that refer to existing or former members. Each is a public key, a `.pub`
/// file, or else a name.
pub(crate) fn identify(arguments: &[String]) -> anyhow::Result<Vec<Who>> {
    let mut names = Vec::new();
    for text in arguments {
        let is_file = text.ends_with(".pub") && Path::new(text).is_file();
        if is_file || public_key(text).is_some() {
            for member in members(&[text.into()])? {
                names.push(Who::Key(member.id()));
            }
        } else {
            names.push(Who::Name(text.clone()));
        }
    }
    Ok(names)
}
