use std::fs;
use std::path::Path;

use super::CheckingCommand::{Doctor, Hook, Rekey, Retire, Status, Without};
use super::Kind;

/// In the order of the manual's rows.
const KINDS: [Kind; 13] = [
    Kind::Configuration,
    Kind::UnexaminedState,
    Kind::OutdatedState,
    Kind::OutdatedBackup,
    Kind::Forgeable,
    Kind::List,
    Kind::MemberVersion,
    Kind::Exposure,
    Kind::UnretiredRemoval,
    Kind::SecretInGit,
    Kind::File,
    Kind::Guard,
    Kind::Trial,
];

#[test]
fn the_manual_says_which_findings_fail_which_command() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/rules.md");
    let page = fs::read_to_string(page).expect("the page of rules");
    let rows: Vec<_> = page
        .lines()
        .skip_while(|line| !line.starts_with("| Finding |"))
        .skip(2)
        .take_while(|line| line.starts_with('|'))
        .collect();
    assert_eq!(rows.len(), KINDS.len());

    let commands = [Status, Without, Doctor, Hook, Rekey, Retire];
    for (kind, row) in KINDS.into_iter().zip(rows) {
        let cells = row.split('|').skip(2).take(commands.len());
        let documented = Vec::from_iter(cells.map(|cell| cell.trim() == "fails"));
        assert_eq!(documented, commands.map(|check| kind.fails(check)), "{row}");
    }
}
