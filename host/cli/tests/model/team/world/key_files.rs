//! Compares the key files of all checkouts with the model.

use std::fs;

use super::World;
use crate::failure::{Checked, ensure};
use crate::model::Readers;
use crate::team::case::listed_name;
use crate::team::files::{self, KEY_FILE};
use crate::team::key_file::{Generation, KeyFile, Names};
use crate::team::model::Model;
use crate::team::oracle::Contents;

impl World {
    /// Checks each new key file version against the model, and archives it. Every other key file
    /// must be unchanged.
    pub(super) fn check_key_files(&mut self, model: &Model) -> Checked {
        for (checkout, versions) in model.checkouts.iter().enumerate() {
            for (directory, &version) in model.repository.teams().iter().zip(versions) {
                let name = format!("{}/{directory}/{KEY_FILE}", files::checkout_name(checkout));
                let text = fs::read_to_string(self.sandbox.root.join(&name)).unwrap_or_default();
                if version == self.versions.len() {
                    self.check_new_version(&model.versions[version], &name, &text)?;
                    let archived = self.sandbox.root.join(format!("versions/{version}"));
                    fs::write(archived, &text).expect("archive a key file");
                    self.transcript
                        .comment(&format!("{name} is now version {version}"));
                    self.versions.push(text);
                } else {
                    ensure!(
                        text == self.versions[version],
                        SideEffect,
                        "{name} differs from version {version}"
                    );
                }
            }
        }
        Ok(())
    }

    fn check_new_version(&mut self, file: &KeyFile, name: &str, text: &str) -> Checked {
        let actual = self.oracle.read_key_file(text);
        // If the model started a new generation, the file must have an ID that was not seen before.
        // If it has none, the placeholder "a new ID" makes the comparison below fail.
        let mut ids = actual.generations.keys();
        let new = ids.find(|id| self.generation_ids.values().all(|known| known != *id));
        let new = new.map_or("a new ID", String::as_str);
        self.generation_ids
            .entry(file.current)
            .or_insert(new.to_owned());
        let generation = |generation: &Generation| {
            let status = if file.retired.contains(generation) {
                "retired"
            } else if *generation == file.current {
                "current"
            } else {
                "accepted"
            };
            (self.generation_ids[generation].clone(), status.to_owned())
        };
        let expected = Contents {
            members: owned(&file.members.iter().copied().map(listed_name).collect()),
            recovery: owned(&file.recovery),
            generations: file.generations.iter().map(generation).collect(),
            unlocked_by: owned(&file.members),
        };
        ensure!(
            actual == expected,
            WrongKeyFile,
            "{name} has\n  {actual:?}\ninstead of\n  {expected:?}"
        );
        Ok(())
    }
}

pub(super) fn owned(names: &Names) -> Readers {
    names.iter().map(|name| (*name).to_owned()).collect()
}
