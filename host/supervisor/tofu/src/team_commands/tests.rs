//! Tests of the key file's parser, and of the rules that only a writer who knows a secret can
//! break. They write the file directly, because `keyhost team` refuses such changes.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests get keys as an embedder does"
)]

mod checkout;
mod configuration;
mod histories;
mod membership;

use std::path::Path;
use std::sync::Arc;
use std::{fs, iter};

use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_policy::log::NoLog;
use keyhost_sandbox::component::cache::Cache;
use keyhost_secrets::crypto::random::Random;
use keyhost_team::contents::{Generation, MAXIMUM_GENERATIONS};
use keyhost_team::file::{KeyFile, format};
use keyhost_team::member::Member;
use keyhost_team::metadata::GenerationRef;
use keyhost_team::notes::Notes;
use keyhost_team::secrets;
use tempfile::TempDir;

use super::draft::Draft;
use super::{NewMember, TeamKey};

const CONFIG: &str = r#"encryption {
  key_provider "team" "main" { identity_file = "absent" }
  key_provider "static" "ci" { key = "00112233445566778899aabbccddeeff" }
}"#;

const BOB: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICoxvvdxaIcYqXzJfeNT2NgNbG6sWJLaEZ3vX8WtK9zF bob";
const SAFE: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIINdBMjLok3eQ+aAQqF5cm1OEZxZqn6a/GDg1CtyahJ7 safe";

/// Runs a test on the providers of a configuration in `directory`.
fn with_providers<T>(
    directory: &TempDir,
    config: &str,
    test: impl FnOnce(&KeyProviders<'_>) -> T,
) -> T {
    let source = Source::new("test".to_owned(), config.to_owned());
    let config = Config::parse(source, Syntax::Hcl, directory.path(), &Inputs::default());
    let config = config.expect("configuration");
    test(&KeyProviders::new(&config, Cache::none(), Arc::new(NoLog)))
}

/// Runs a test on a file in its second generation, with a provider and a key as members.
fn with_team(test: impl FnOnce(&TeamKey<'_>, Draft)) {
    with_providers(&TempDir::new().expect("directory"), CONFIG, |providers| {
        let key = TeamKey::find(providers, None).expect("a team key");
        let provider = NewMember::provider("key_provider.static.ci".parse().expect("address"));
        let members = [provider, NewMember::key(BOB).expect("key")];
        key.create(&members, &[]).expect("created");
        key.rotate().expect("rotated");
        let draft = key.draft(&KeyFile::read(key.path()).expect("file"));
        test(&key, draft.expect("unlocked"));
    });
}

/// Writes a draft without any check, and returns the previous file.
fn overwrite(path: &Path, draft: &Draft) -> Vec<u8> {
    let old = fs::read(path).expect("read");
    let text = format(&draft.contents, &draft.secrets).expect("formatted");
    fs::write(path, text).expect("write");
    old
}

fn verification_error(key: &TeamKey<'_>, base: &[u8]) -> String {
    let result = key.verify(Some((base, "base")));
    result.expect_err("refused").to_string()
}

#[test]
fn an_outsider_cannot_append_a_generation() {
    with_team(|key, mut draft| {
        key.start_generation(&mut draft, Vec::new())
            .expect("started");
        draft.secrets[1] = secrets::generate().expect("a guess");
        let base = overwrite(key.path(), &draft);
        assert!(verification_error(key, &base).contains("damaged"));
    });
}

#[test]
fn adding_a_recovery_key_needs_a_new_generation() {
    with_team(|key, mut draft| {
        key.add_recovery(&[NewMember::key(SAFE).expect("key")])
            .expect("added");
        let with_key = KeyFile::read(key.path()).expect("file").contents;
        overwrite(key.path(), &draft);
        draft.contents.recovery = with_key.recovery;
        let base = overwrite(key.path(), &draft);
        assert!(verification_error(key, &base).contains("adds the recovery key safe"));
    });
}

#[test]
fn changing_the_key_of_a_provider_member_needs_a_new_generation() {
    with_team(|key, mut draft| {
        let address = "key_provider.static.ci".parse().expect("address");
        let member = Member::for_provider(key.providers, &address, &draft.secrets[1]);
        draft.contents.members[0] = member.expect("wrapped");
        let base = overwrite(key.path(), &draft);
        assert!(verification_error(key, &base).contains("changes the key of"));
    });
}

#[test]
fn the_record_of_a_removal_cannot_be_dropped() {
    with_team(|key, _| {
        key.remove(&["bob".to_owned()], &|_| true).expect("removed");
        let file = KeyFile::read(key.path()).expect("file");
        let mut draft = key.draft(&file).expect("unlocked");
        draft.contents.generations[2].removed.clear();
        let base = overwrite(key.path(), &draft);
        assert!(verification_error(key, &base).contains("removals of generation 3"));
    });
}

#[test]
fn a_change_by_another_program_is_not_overwritten() {
    with_team(|key, mut draft| {
        let lock = key.lock().expect("lock");
        let old = draft.contents.clone();
        key.start_generation(&mut draft, Vec::new())
            .expect("started");
        fs::write(key.path(), "from git pull").expect("write");
        assert!(key.commit(&lock, &old, &draft).is_err());
        assert_eq!(fs::read(key.path()).expect("read"), b"from git pull");
    });
}

#[test]
fn a_file_is_limited_to_a_thousand_generations() {
    with_team(|key, mut draft| {
        let pad = |draft: &mut Draft| {
            let secret = secrets::generate().expect("secret");
            let id = secrets::id(&secret).expect("ID");
            let generation = Generation {
                reference: GenerationRef { number: 1, id },
                is_retired: false,
                removed: Vec::new(),
                notes: Notes::default(),
            };
            draft.contents.generations.insert(1, generation);
            draft.secrets.insert(1, secret);
        };
        (2..MAXIMUM_GENERATIONS - 1).for_each(|_| pad(&mut draft));
        let base = overwrite(key.path(), &draft);
        let error = key.rotate().err().expect("refused").to_string();
        assert!(error.contains("keeps its last 100 generations for removals"));
        let add_recovery_key = || {
            let public = age::pq::Identity::generate().to_public().to_string();
            key.add_recovery(&[NewMember::key(&public).expect("a key")])
        };
        add_recovery_key().expect("the last one");
        let changes = key.verify(Some((&base, "base"))).expect("verified");
        assert_eq!(changes.len(), 999);
        let error = add_recovery_key().err().expect("refused").to_string();
        assert!(error.contains("would have more than 1000 generations"));
        (0..2).for_each(|_| pad(&mut draft));
        overwrite(key.path(), &draft);
        assert!(verification_error(key, &base).contains("it has more than 1000 generations"));
    });
}

/// Strips the whitespace that the key file format treats as insignificant.
fn normalized(bytes: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(bytes);
    let lines = text
        .split('\n')
        .map(|it| it.trim_matches([' ', '\t', '\r']));
    lines
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect()
}

#[test]
fn a_modified_file_authenticates_only_if_the_change_is_whitespace() {
    with_team(|key, draft| {
        let original = fs::read(key.path()).expect("read");
        let mut random = Random::new(Some(1));
        let mut random_below = |limit: usize| {
            let bytes = random.bytes(2).expect("random");
            usize::from(u16::from_le_bytes([bytes[0], bytes[1]])) % limit
        };
        let mut opened = 0;
        for position in (0..original.len()).flat_map(|it| iter::repeat_n(it, 4)) {
            let mut bytes = original.clone();
            let byte = b" \t\r\n#0aA="[random_below(9)];
            match random_below(3) {
                0 => bytes.insert(position, byte),
                1 => bytes[position] = byte,
                _ => drop(bytes.remove(position)),
            }
            let file = KeyFile::parse(&bytes, "test");
            let opens = file.is_ok_and(|file| file.open(&draft.secrets[1]).is_ok());
            let text = String::from_utf8_lossy(&bytes);
            assert_eq!(opens, normalized(&bytes) == normalized(&original), "{text}");
            opened += usize::from(opens);
        }
        assert!(opened > 20, "{opened}");
    });
}
