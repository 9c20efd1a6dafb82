use age::secrecy::ExposeSecret;

use super::SopsFile;
use crate::fuzzing::describe_sops_file;
use crate::team_commands::new_member::Candidate;

const NAMES: [&str; 4] = ["alice", "bob", "carol", "dave"];

/// A xorshift generator, so that a seed always gives the same choices.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % limit as u64) as usize
    }
}

#[expect(deprecated, reason = "most users of sops have classical keys")]
fn identity() -> age::x25519::Identity {
    age::x25519::Identity::generate()
}

fn people() -> Vec<(&'static str, String)> {
    let key = |name| (name, identity().to_public().to_string());
    NAMES.map(key).into()
}

/// The name and key of each member, or the error.
fn members(text: &str, rule: Option<&str>) -> Result<Vec<(String, String)>, String> {
    let found = SopsFile::parse(text.as_bytes(), ".sops.yaml".as_ref())
        .and_then(|file| file.members(rule))
        .map_err(|error| error.to_string())?;

    let mut members = Vec::new();
    for member in found.members {
        if let Candidate::Key(key) = member.candidate {
            members.push((key.name().to_owned(), key.0.encoded().to_owned()));
        }
    }
    Ok(members)
}

/// The fields of a rule that has these people, in one of the ways to write and name them. Anchors
/// and comments that must come first are added to `header`.
fn fields(people: &[&(&str, String)], style: usize, header: &mut String) -> String {
    let each = |write: &dyn Fn(&str, &str) -> String| -> String {
        people.iter().map(|(name, key)| write(name, key)).collect()
    };
    match style {
        0 => "    age:\n".to_owned() + &each(&|name, key| format!("      - {key} # {name}\n")),
        1 => "    age:\n".to_owned() + &each(&|name, key| format!("    # {name}\n    - '{key}'\n")),
        2 => {
            *header += &each(&|name, key| format!("  # {name}: {key}\n"));
            "    age: >-\n".to_owned() + &each(&|_, key| format!("      {key},\n"))
        }
        3 => {
            let lines = each(&|name, key| format!("      \"{key}\", # {name}\n"));
            format!("    age: [\n{lines}      ]\n")
        }
        4 => {
            *header += &each(&|name, key| format!("  - &{name} {key} # not the name\n"));
            let aliases = each(&|name, _| format!("        - *{name}\n"));
            format!("    key_groups:\n      - age:\n{aliases}")
        }
        _ => {
            let groups = each(&|name, key| format!("        - age: [{key}] # {name}\n"));
            format!("    key_groups:\n      - merge:\n{groups}")
        }
    }
}

/// A file with up to three rules, and the people in each.
fn generate<'a>(
    random: &mut Random,
    people: &'a [(&'static str, String)],
) -> (String, Vec<Vec<&'a (&'static str, String)>>) {
    let style = random.below(6);
    let mut header = "# Schlüssel\nkeys:\n".to_owned();
    let mut body = "creation_rules:\n".to_owned();
    let mut rules = Vec::new();
    for number in 0..=random.below(3) {
        let start = random.below(people.len());
        let chosen: Vec<_> = people[start..]
            .iter()
            .step_by(1 + random.below(2))
            .collect();
        body += &format!("  - path_regex: env{number}/.*\n");
        body += &fields(&chosen, style, &mut header);
        rules.push(chosen);
    }

    let line_break = ["\n", "\r\n"][random.below(2)];
    ((header + &body).replace('\n', line_break), rules)
}

#[test]
fn the_members_are_those_of_one_rule_however_it_is_written() {
    let people = people();
    for seed in 1..=200 {
        let (text, rules) = generate(&mut Random(seed * 0x9e37_79b9), &people);
        for (index, rule) in rules.iter().enumerate() {
            let expected: Vec<_> = rule
                .iter()
                .map(|(name, key)| ((*name).to_owned(), key.clone()))
                .collect();
            for chosen in [format!("env{index}/.*"), (index + 1).to_string()] {
                assert_eq!(
                    members(&text, Some(&chosen)),
                    Ok(expected.clone()),
                    "{text}"
                );
            }
        }

        let are_same = rules.iter().all(|rule| *rule == rules[0]);
        assert_eq!(members(&text, None).is_ok(), are_same, "{text}");
    }
}

#[test]
fn a_damaged_file_causes_no_panic_and_no_control_character() {
    let people = people();
    for seed in 1..=1000 {
        let mut random = Random(seed * 0x9e37_79b9);
        let (text, _) = generate(&mut random, &people);
        let mut bytes = text.into_bytes();
        for _ in 0..=random.below(3) {
            let damage = b"\n\r\t -:,#&*[]{}'\"|>!<\x1b\xc3";
            let position = random.below(bytes.len());
            bytes[position] = damage[random.below(damage.len())];
        }
        assert!(!describe_sops_file(&bytes).contains('\u{1b}'), "{seed}");
    }
}

#[test]
fn a_comment_that_is_not_about_one_key_names_none() {
    let people = people();
    let [a, b, former] = [0, 1, 2].map(|index| &people[index].1);
    for rule in [
        format!("age:\n  # admins\n  - {a}\n  - {b}"),
        format!("age:\n  # - {former} # carol\n  - {a}"),
        format!("age: [{a}, {b}] # admins"),
        format!("age: &admins {a},{b} # admins"),
        format!("age: |\n    {a}\n  # the next rule"),
    ] {
        let found = members(&format!("creation_rules:\n- {rule}\n"), None).expect(&rule);
        assert!(!found.is_empty());
        for (name, key) in found {
            assert!(
                name.starts_with("key-") && key != *former,
                "{name} in {rule}"
            );
        }
    }
}

#[test]
fn groups_that_merge_one_another_are_read_once() {
    let key = identity().to_public().to_string();
    let doubled =
        |level: usize| format!("a{0}: &a{0} {{merge: [*a{level}, *a{level}]}}\n", level + 1);
    let groups: String = (0..100).map(doubled).collect();
    let text = format!(
        "a0: &a0 {{age: [{key}], merge: [*a0]}}\n{groups}creation_rules: [{{key_groups: [*a100]}}]"
    );
    assert_eq!(members(&text, None).map(|found| found.len()), Ok(1));
}

#[test]
fn aliases_cannot_multiply_a_rule_without_limit() {
    let keys = "age1,".repeat(10_000);
    let aliases = "*keys,".repeat(10_000);
    let text = format!("keys: &keys {keys}\ncreation_rules: [{{age: [{aliases}]}}]");
    let error = members(&text, None).expect_err("refused");
    assert!(error.contains("have too many keys"), "{error}");
}

#[test]
fn all_rules_share_one_limit() {
    let key = identity().to_public().to_string();
    let others = "a,".repeat(10_000);
    let with_rules = |count: usize| {
        let rules = format!("- {{age: {key}, pgp: *others}}\n").repeat(count);
        members(
            &format!("others: &others \"{others}\"\ncreation_rules:\n{rules}"),
            None,
        )
    };

    assert_eq!(with_rules(2).map(|found| found.len()), Ok(1));
    let error = with_rules(100).expect_err("refused");
    assert!(error.contains("have too many keys"), "{error}");
}

#[test]
fn a_long_chain_of_merges_is_not_searched_without_limit() {
    let key = identity().to_public().to_string();
    let with_chain = |length: usize| {
        let link = |level: usize| format!("a{0}: &a{0} {{<<: *a{level}}}\n", level + 1);
        let chain: String = (0..length).map(link).collect();
        let groups: String = (0..length).map(|level| format!("*a{level},")).collect();
        let rules = format!("creation_rules: [{{key_groups: [{{merge: [{groups}]}}]}}]");
        members(&format!("a0: &a0 {{age: {key}}}\n{chain}{rules}"), None)
    };

    assert_eq!(with_chain(20).map(|found| found.len()), Ok(1));
    let error = with_chain(1000).expect_err("refused");
    assert!(error.contains("aliases or merges"), "{error}");
}

#[test]
fn no_message_quotes_a_private_key() {
    let private = identity().to_string();
    let private = private.expose_secret();
    let text = format!("creation_rules:\n- age: {private}\n- age: []\n");
    for rule in [None, Some("1")] {
        let error = members(&text, rule).expect_err("refused");
        assert!(!error.contains("AGE-SECRET"), "{error}");
    }
}
