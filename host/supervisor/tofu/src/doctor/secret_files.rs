//! Checks that the files from which variables get their secrets stay out of Git.

use std::path::Path;

use keyhost_config::paths::shown;
use keyhost_git::{is_git_unavailable, is_listed_by_git};
use keyhost_secrets::message::{Message, message};

use super::{Doctor, Report};
use crate::checkout::Checkout;
use crate::findings::{Finding, Kind, secret_files};

impl Doctor<'_> {
    pub(super) fn check_secret_files(&self, checkout: &Checkout, report: &mut Report) {
        for finding in secret_files::of_config(checkout, self.config) {
            report.add(finding);
        }
        for path in secret_files::paths_of(self.config) {
            if let Some(problem) = problem(&path) {
                report.add(Finding::new(Kind::Trial, "git", problem));
            }
        }
    }
}

/// Says so if Git would add the file, because it is not ignored.
fn problem(file: &Path) -> Option<Message> {
    let name = shown(file);
    if file.exists() && is_git_unavailable(file) {
        return Some(message!(
            "cannot check whether {name} stays out of the repository",
            cause = "Git is not installed, or refuses the repository"
        ));
    }
    if !is_listed_by_git(file, &["--others", "--exclude-standard"]) {
        return None;
    }

    let summary = message!("{name} is not ignored by git");
    let gitignore = file.with_file_name(".gitignore");
    if gitignore.is_symlink() {
        let cause = format!(
            "{} is a symbolic link, so Git does not read it",
            shown(&gitignore)
        );
        return Some(
            summary
                .cause(&cause)
                .help("replace it with a copy of its target"),
        );
    }
    Some(summary.help("add it to .gitignore"))
}
