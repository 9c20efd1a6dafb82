//! The command lines of this process's parent and its parents.

use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, iter};

/// The most spaces in a path that [`join_paths`] restores.
const MAXIMUM_SPACES: usize = 8;

/// The program and the arguments of each ancestor, nearest first. A process that cannot be read is
/// `None`, and ends the list.
pub(super) fn ancestors() -> impl Iterator<Item = Option<(String, Vec<String>)>> {
    // The parent's ID is 0, and unreadable, if it is outside this process's namespace.
    let mut next = Some(parent_id());
    iter::from_fn(move || {
        let process = next.take()?;
        match from_proc(process).or_else(|| from_ps(process)) {
            Some((parent, mut words)) if !words.is_empty() => {
                next = (parent != 0).then_some(parent);
                let program = words.remove(0);
                Some(Some((program, words)))
            }
            _ => Some(None),
        }
    })
}

/// The parent's ID and the command line.
fn from_proc(process: u32) -> Option<(u32, Vec<String>)> {
    let read = |name: &str| {
        let bytes = fs::read(format!("/proc/{process}/{name}")).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    };
    let status = read("status")?;
    let line = read("cmdline")?;

    let parent = status
        .lines()
        .find_map(|field| field.strip_prefix("PPid:"))?;
    let words = line.split_terminator('\0').map(str::to_owned);
    Some((parent.trim().parse().ok()?, words.collect()))
}

/// Like [`from_proc`], for systems without `/proc`. An argument that contains spaces is split into
/// several, unless it is a path.
fn from_ps(process: u32) -> Option<(u32, Vec<String>)> {
    let output = Command::new("ps")
        .args(["-ww", "-o", "ppid=", "-o", "args=", "-p"])
        .arg(process.to_string())
        .stdin(Stdio::null())
        .output()
        .ok()?;

    let text = String::from_utf8_lossy(&output.stdout);
    let mut words = text.split_whitespace();
    let parent = words.next()?.parse().ok()?;
    Some((parent, join_paths(&Vec::from_iter(words))))
}

/// Joins the words that together name an existing file, or a new file in an existing directory.
fn join_paths(mut words: &[&str]) -> Vec<String> {
    let mut joined = Vec::new();
    while !words.is_empty() {
        let (word, rest) = words.split_at(path_length(words).unwrap_or(1));
        joined.push(word.join(" "));
        words = rest;
    }
    joined
}

/// How many of the first words make up a path with spaces, which may be an option's value.
fn path_length(words: &[&str]) -> Option<usize> {
    let is_option = words[0].starts_with('-') && words[0].contains('=');
    let path = |count: usize| {
        let text = words[..count].join(" ");
        match text.split_once('=') {
            Some((_, value)) if is_option => PathBuf::from(value),
            _ => PathBuf::from(&text),
        }
    };

    let mut counts = 2..=words.len().min(MAXIMUM_SPACES + 1);
    if let Some(existing) = counts.clone().rfind(|&count| path(count).exists()) {
        return Some(existing);
    }
    counts.find(|&count| {
        words[count - 1].contains('/') && path(count).parent().is_some_and(Path::is_dir)
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::join_paths;

    #[test]
    fn paths_with_spaces_survive_the_output_of_ps() {
        let temporary = tempfile::tempdir().expect("directory");
        let directory = format!("{}/Application Support", temporary.path().display());
        fs::create_dir(&directory).expect("directory");
        for name in ["tofu", "a b.tfvars", "my plan"] {
            fs::write(format!("{directory}/{name}"), "").expect("file");
        }

        let words = [
            "@/tofu",
            "-chdir=@",
            "apply",
            "-var-file=@/a b.tfvars",
            "-state=@/new",
            "-var",
            "a=b",
            "@/my plan",
        ];
        let words = words.map(|word| word.replace('@', &directory));

        let line = words.join(" ");
        assert_eq!(join_paths(&Vec::from_iter(line.split(' '))), words);
    }
}
